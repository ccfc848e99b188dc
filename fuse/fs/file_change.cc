#include "fuse/fs/file_change.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/state/inode_state.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

FileChange::FileChange(MountFs& fs, FileHandle& handle, const Change& change)
    : fs_(fs), handle_(handle), file_(*handle.kernel), change_(change) {
  SetAppend(change.append);
  if (change.kind == Change::Kind::kCached || change.kind == Change::Kind::kWriteBack)
    file_.FillsPages(change.extent());
}

FileChange::FileChange(FileChange&& other) noexcept
    : fs_(other.fs_),
      handle_(other.handle_),
      file_(other.file_),
      change_(other.change_),
      bypass_(std::exchange(other.bypass_, std::nullopt)) {}

void FileChange::SetAppend(bool append) {
  change_.append = append;
  change_.extends = append || change_.extent().end > handle_.handle->state()->size();
}

void FileChange::SetBypass(std::optional<Extent> extent) {
  if (bypass_) file_.in_flight.bypasses.erase(std::ranges::find(file_.in_flight.bypasses, *bypass_));
  bypass_ = extent;
  if (extent) file_.in_flight.bypasses.push_back(*extent);
}

bool FileChange::IsQuiet() const { return Before(file_, change_, fs_.kernel()).empty(); }

bool FileChange::IsFinished() const { return After(file_, change_, fs_.kernel()).empty(); }

Task<void> FileChange::Begin() {
  for (const Step step : kStepOrder) {
    if (step == Step::kAwaitWriteBacks) SetBypass(BypassOf(change_));
    if (Before(file_, change_, fs_.kernel()).Has(step)) co_await Run(step);
  }
}

void FileChange::Done(uint64_t offset, uint64_t length) {
  change_.outcome = {{offset, offset + length}, offset + length >= handle_.handle->state()->size()};
  RecordOutcome(file_, change_);
}

Task<void> FileChange::Finish() {
  SetBypass(BypassOf(change_));
  for (const Step step : kStepOrder) {
    if (After(file_, change_, fs_.kernel()).Has(step)) co_await Run(step);
  }
  SetBypass(std::nullopt);
}

Task<void> FileChange::Run(Step step) {
  switch (step) {
    case Step::kAwaitProbe:
      while (Before(file_, change_, fs_.kernel()).Has(step)) co_await fs_.sizes().probed().Wait();
      break;
    case Step::kAwaitStores: static_cast<void>(co_await fs_.sizes().AwaitStores(file_)); break;
    case Step::kUndoZeroing:
      if (file_.size) file_.size->lowered = false;
      co_await fs_.sizes().AwaitZeroing(file_);
      co_await fs_.caches().AwaitEndsGiven(file_.inode);
      co_await fs_.pages().DropAround(file_, change_.extent());
      break;
    case Step::kDropZeroed: co_await DropZeroed(); break;
    case Step::kDropMisplaced: co_await fs_.pages().DropAround(file_, change_.extent()); break;
    case Step::kDrop: co_await Drop(); break;
    case Step::kAwaitWriteBacks: co_await fs_.pages().AwaitWriteBacks(file_); break;
    case Step::kSpareBypasses: break;  // FileChange::WriteBack does this step
    case Step::kRaise:
      if (change_.outcome) fs_.sizes().BeginStore(file_, change_.outcome->extent.end);
      // After an append, don't wait: the writer may hold the lock of a page that the notification needs.
      if (change_.kind == Change::Kind::kCopy) static_cast<void>(co_await fs_.sizes().AwaitStores(file_));
      break;
  }
}

Task<void> FileChange::Drop() {
  const Extent range = RangeToDrop(file_, change_);
  const uint64_t fills = file_.pages.fills;
  co_await fs_.pages().DropRange(file_, range);
  RecordDrop(file_, range, fills);
}

Task<void> FileChange::DropZeroed() {
  file_.pages.may_be_zeroed = false;
  co_await fs_.pages().DropAround(file_, change_.extent());
  const uint64_t clock = fs_.engine().LeaseClock();
  const Result<client::Attr> attr = co_await fs_.engine().GetAttr(handle_.handle->cred(), file_.inode);
  if (!attr || fs_.follower().stopped()) co_return;
  // Send the kernel the file's true size if the file extends beyond this change. Otherwise the kernel learns the size
  // from the answer to the change.
  if (attr->size > (change_.outcome ? change_.extent().end : 0)) {
    const bool told = co_await fs_.sizes().Store(file_, attr->size);
    if (!told) co_return;
  }
  file_.pages.safe_since = clock;
}

Task<Result<uint64_t>> FileChange::Write(Buffer data, client::WriteHow how) {
  if (change_.kind == Change::Kind::kWriteBack) co_return co_await WriteBack(std::move(data), how);
  const uint64_t direct = change_.kind == Change::Kind::kDirect ? change_.length : 0;
  file_.in_flight.direct_bytes += direct;
  Result<uint64_t> written = co_await fs_.engine().Write(*handle_.handle, change_.offset, std::move(data), how);
  file_.in_flight.direct_bytes -= direct;
  co_return written;
}

Task<Result<uint64_t>> FileChange::WriteBack(Buffer pages, client::WriteHow how) {
  const Extent all = change_.extent();
  std::vector<Extent> gaps = {{all.end, all.end}};
  std::ranges::copy_if(file_.in_flight.bypasses, std::back_inserter(gaps),
                       [all](const Extent& one) { return one.begin < all.end; });
  std::ranges::sort(gaps, {}, &Extent::begin);
  const uint64_t number = KernelPages::BeginWriteBack(file_);
  Result<uint64_t> written = all.begin;
  uint64_t at = all.begin;
  for (const Extent gap : gaps) {
    if (written && at < gap.begin)
      written = co_await fs_.engine().Write(*handle_.handle, at, pages.Slice(at - all.begin, gap.begin - at), how);
    at = std::max(at, gap.end);
  }
  fs_.pages().EndWriteBack(file_, number);
  if (!written) ++file_.refused_write_backs;
  CO_TRY(written);
  co_return all.begin;
}

}  // namespace shoal::fuse
