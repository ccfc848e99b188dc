#include "fuse/fs/kernel_files.h"

#include <fcntl.h>

#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

KernelFiles::KernelFiles(MountFs& fs) : fs_(fs) {
  const auto file_of = [this](const Record& record) -> KernelFile& { return *Of(InodeId(record.body<uint64_t>())); };
  for (Record& record : fs.ledger().Inherit(RecordKind::kPaged)) {
    KernelFile& file = file_of(record);
    file.pages.used = true;
    file.pages.cached = kAllPages;
    file.saved.paged = std::move(record);
  }
  for (Record& record : fs.ledger().Inherit(RecordKind::kShared)) {
    KernelFile& file = file_of(record);
    file.shared = file.pages.may_be_zeroed = true;
    file.saved.shared = std::move(record);
  }
  for (Record& record : fs.ledger().Inherit(RecordKind::kFollowed)) {
    KernelFile& file = file_of(record);
    file.saved.followed = std::move(record);
  }
}

KernelFilePtr KernelFiles::Find(InodeId inode) const {
  const auto found = files_.find(inode);
  return found == files_.end() ? nullptr : found->second;
}

KernelFilePtr KernelFiles::FindOrBlank(InodeId inode) const {
  KernelFilePtr file = Find(inode);
  return file ? file : std::make_shared<KernelFile>(inode);
}

const KernelFilePtr& KernelFiles::Of(InodeId inode) {
  KernelFilePtr& file = files_[inode];
  if (!file) file = std::make_shared<KernelFile>(inode);
  return file;
}

std::vector<InodeId> KernelFiles::Mappable() const {
  std::vector<InodeId> found;
  for (const auto& [inode, file] : files_) {
    if (file->MayBeMapped() && file->pages.cached.length() > 0) found.push_back(inode);
  }
  return found;
}

KernelFilePtr KernelFiles::Open(InodeId inode, int flags) {
  const KernelFilePtr& file = Of(inode);
  ++file->handles.all;
  if ((flags & O_ACCMODE) == O_RDWR) ++file->handles.read_write;
  return file;
}

void KernelFiles::Close(KernelFile& file, int flags) {
  if ((flags & O_ACCMODE) == O_RDWR) --file.handles.read_write;
  if (!file.MayBeMapped()) file.locked = {};
  if (--file.handles.all > 0) return;
  file.pages.swept = false;
  if (!fs_.nodes().Knows(file.inode)) Forgotten(file.inode);
}

void KernelFiles::Forgotten(InodeId inode) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return;
  found->second->Forget();
  if (found->second->handles.all == 0) files_.erase(found);
}

void KernelFiles::UsesPages(KernelFile& file) {
  if (!std::exchange(file.pages.used, true)) file.saved.paged = fs_.ledger().Put(RecordKind::kPaged, file.inode.value);
  file.pages.copied = false;
}

void KernelFiles::Share(KernelFile& file) {
  if (!std::exchange(file.shared, true)) file.saved.shared = fs_.ledger().Put(RecordKind::kShared, file.inode.value);
}

// Sets `may_be_zeroed` if the kernel's cached file size may be stale. Opening the file again does not correct that
// size. So once other mounts may have changed the file (`shared`), this applies even to a handle that was opened under
// the current lease.
void KernelFiles::GivesPages(KernelFile& file, uint64_t opened) {
  if (!file.shared && fs_.engine().HeldSince(file.inode, opened)) return;
  Share(file);
  const uint64_t safe = file.pages.safe_since;
  if (safe == 0 || !fs_.engine().HeldSince(file.inode, safe)) file.pages.may_be_zeroed = true;
}

}  // namespace shoal::fuse
