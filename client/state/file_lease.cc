#include "client/state/file_lease.h"

#include <algorithm>

#include "client/session/lock_users.h"
#include "common/base/checksum.h"

namespace shoal::client {
namespace {

// Returns a hash, never 0, of the size and modification time. The change counter would also count a new name or mode,
// and a program that is replaced by rename(2) must keep running.
uint64_t ProgramVersionOf(const Attr& file) {
  const uint64_t version[] = {file.size, static_cast<uint64_t>(file.mtime_ns)};
  return BlockChecksum(version, sizeof version);
}

}  // namespace

void FileLease::Attach(FileRecord& record) {
  expected_change_.Attach(record.expected_change);
  pages_change_.Attach(record.pages_change);
  pages_void_.Attach(record.pages_void);
  discards_.Attach(record.discards);
  program_.Attach(record.program);
}

void FileLease::EndRecall() {
  ++epoch_;
  pages_ = Pages::kWritten;
  kept_below_ = 0;
  ranged_ = false;
  EndDrop();
  UnguardSuccessor();
}

void FileLease::GuardSuccessor(const Attr& file) {
  if (expected_change_ != 0) return;
  expected_change_ = file.change;
  for_successor_ = true;
}

void FileLease::UnguardSuccessor() {
  if (std::exchange(for_successor_, false)) expected_change_ = 0;
}

bool FileLease::AnswerRead(uint64_t epoch, uint64_t end) {
  if (epoch_ != epoch) return false;
  if (end > kept_below_) ++reads_answered_;
  return true;
}

void FileLease::Lose(const Attr& file, bool unwritten, bool cached) {
  ++epoch_;
  UnguardSuccessor();
  if (unwritten && expected_change_ == 0) {
    expected_change_ = file.change;
    expected_foreign_ = file.foreign_change;
  }
  if (cached && pages_change_ == 0) {
    pages_change_ = file.change;
    pages_foreign_ = file.foreign_change;
  }
}

void FileLease::EndDrop() {
  if (--drops_ > 0) return;
  pages_change_ = 0;
  pages_void_ = false;
}

void FileLease::OwnChange(uint64_t change) {
  for (Journaled<uint64_t>* before : {&expected_change_, &pages_change_}) {
    if (*before != 0 && *before + 1 == change) *before = change;
  }
}

Status FileLease::CheckMappedWrite(const Attr& file, bool exclusive) {
  if (pages_change_ == 0) return {};
  if (pages_void_) return LockLost();
  if (file.foreign_change && pages_foreign_ ? file.foreign_change != pages_foreign_ : file.change != pages_change_) {
    return Fail(
        ErrorCode::kStale,
        "another client changed the file after this client lost its lease: data written through mmap before that is discarded");
  }
  if (!exclusive && expected_change_ == 0) {  // `file` may be outdated, so have the metaserver check the counter
    expected_change_ = pages_change_.get();
    expected_foreign_ = pages_foreign_;
  }
  return {};
}

void FileLease::DoubtProgram(const Attr& file) {
  if (program_ == 0) program_ = ProgramVersionOf(file);
}

Status FileLease::CheckProgram(const Attr& file) {
  if (program_ != 0 && program_ == ProgramVersionOf(file)) program_ = 0;
  if (program_ == 0) return {};
  return Fail(
      ErrorCode::kIo,
      "another client has overwritten a program that runs here, while this one had no session: end its processes");
}

void FileLease::RemoveWaiting(const Range& write) { waiting_.erase(std::ranges::find(waiting_, write)); }

void FileLease::EndMappingRequest(Status refused) {
  mapping_refused_ = std::move(refused);
  mapping_request_ = false;
}

}  // namespace shoal::client
