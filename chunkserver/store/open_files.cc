#include "chunkserver/store/open_files.h"

#include <algorithm>

namespace shoal {
namespace {

// Files with unsynced writes are closed only once the limit on open files is exceeded by more than this.
constexpr size_t kUnsyncedMore = 512;
constexpr int kCloseAttempts = 16;  // most files that one Add tries to close

struct ClosingFile {
  std::shared_ptr<Replica> replica;
  Replica::File file;
  std::unique_lock<std::shared_mutex> io;
};

// Clears the file's on-disk flags for regions being written, and then closes it. Clearing them later would need another
// open and sync.
void CleanAndClose(ClosingFile one) {
  if (!one.file->Clean()) return;
  Disk& disk = one.replica->disk;
  const uint32_t sequence = one.file->sequence();
  disk.index().Update(one.replica->name(), [&](IndexEntry& entry) { entry.sequence = sequence; });
  if (one.file->dirty_regions().none()) disk.RemoveCleanable(*one.replica);
}

}  // namespace

void OpenFiles::Add(const std::shared_ptr<Replica>& replica) {
  std::vector<ClosingFile> closing;
  {
    const MutexLock lock(mutex_);
    open_.push_back(replica);
    const bool far_too_many = open_.size() > bound_ + kUnsyncedMore;
    for (int i = 0; open_.size() > bound_ && i < kCloseAttempts; ++i) {
      const std::shared_ptr<Replica> oldest = std::move(open_.front());
      open_.pop_front();
      std::unique_lock<std::shared_mutex> io;  // only try to lock: the caller may already hold its own replica's io
      if (oldest != replica) io = std::unique_lock(oldest->io, std::try_to_lock);
      Replica::Eviction evicted = oldest->Evict(io.owns_lock(), far_too_many);
      if (evicted.unsynced) syncer_.SyncSoon(oldest->disk);
      if (evicted.file) closing.push_back({oldest, std::move(evicted.file), std::move(io)});
      else if (evicted.was_open) open_.push_back(oldest);
    }
  }
  for (ClosingFile& one : closing) CleanAndClose(std::move(one));
}

void OpenFiles::RemoveIf(const std::shared_ptr<Replica>& replica, FunctionRef<bool(bool listed)> agrees) {
  const MutexLock lock(mutex_);
  const auto found = std::find(open_.rbegin(), open_.rend(), replica);
  const bool listed = found != open_.rend();
  if (agrees(listed) && listed) open_.erase(std::next(found).base());
}

}  // namespace shoal
