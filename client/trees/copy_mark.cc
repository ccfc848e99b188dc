#include "client/trees/copy_mark.h"

#include <fmt/format.h>

#include "client/trees/temporary_name.h"
#include "common/base/checksum.h"

namespace shoal::trees {
namespace {
constexpr size_t kMaxEpoch = 4096;
}  // namespace

CopyMark::CopyMark(FileTree& tree, Node directory, const std::string& what)
    : tree_(tree), directory_(std::move(directory)), name_(NameFor(what)) {}

std::string CopyMark::NameFor(const std::string& what) {
  return client::TemporaryName(client::TemporaryPrefix(client::Purpose::kCp), Checksum(what));
}

Status CopyMark::Take(const std::function<void()>& waits) {
  for (;;) {
    TRY_ASSIGN(FileTree::Created mark, tree_.Create(directory_, name_));
    Result<bool> locked = mark.file->Lock(false);
    if (locked && !*locked) {
      waits();
      locked = mark.file->Lock(true);
    }
    if (!locked) {
      if (mark.made) (void)tree_.Remove(directory_, name_, false);
      return Fail(std::move(locked).error());
    }
    // The previous holder of the lock removes the marker file when it finishes. If it has, start over with a new file.
    const Result<Node> there = tree_.Child(directory_, name_);
    if (!there || !there->IsSame(mark.node)) continue;
    resumed_ = !mark.made;
    since_ = there->attr.mtime_ns;
    file_ = std::move(mark.file);
    const std::string epoch = tree_.Epoch(resumed_);
    if (resumed_) {
      const Result<Buffer> before = file_->Read(0, kMaxEpoch);
      doubtful_ = epoch.empty() || !before || before->view() != epoch;
    } else if (Status kept = file_->Write(0, Buffer::CopyOf(epoch)); kept) {
      (void)file_->Flush();  // a failure is harmless: a later run then compares all copied data with the source
    }
    return {};
  }
}

void CopyMark::Remove() {
  if (!file_) return;
  (void)tree_.Remove(directory_, name_, false);
  file_.reset();
}

bool CopyMark::IsDone(const client::Attr& source, const client::Attr& there) const {
  return resumed_ && S_ISREG(there.mode) && there.size == source.size && there.mtime_ns == source.mtime_ns &&
         there.ctime_ns >= since_;
}

std::string CopyMark::PartName(const std::string& name, const client::Attr& source) const {
  return client::TemporaryName(name_ + "-", Checksum(fmt::format("{}/{}/{}", name, source.size, source.mtime_ns)));
}

}  // namespace shoal::trees
