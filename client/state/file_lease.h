// FileLease: tracks what a recall or the loss of a file's lease means for the client's cached and buffered data.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journaled.h"
#include "client/journal/records.h"
#include "common/base/result.h"

namespace shoal::client {

// The per-file bookkeeping around a lease. The lease's state itself (lease_state.h) is in LeaseBook or EndingLeases.
//
// - A recall lasts until all data written under the lease is flushed and the kernel's caches are invalidated.
//   Meanwhile, mapped pages are still written under the old lease. Reads continue under it until the last invalidation,
//   which may wait for them; later reads wait for the next lease.
// - A lease may be lost with the session while data written under it is still buffered. That data may be stored only if
//   no other client has changed the file since, which Attr::foreign_change shows. Where that is not known (0), the
//   counter of all changes is compared, and the client must allow for its own.
// - Data written under a file lock that is lost must never be stored. To discard it, the client sends the write with an
//   expected change counter that no file has, so that the metaserver refuses it.
// - A running program may be overwritten while the client has no session. It must not get pages of the new file.
// - Writes that wait for the exclusive lease are registered here.
//
// Owned by the file's InodeState, and used only on the engine's event loop. Errors: kStale, kIo.
class FileLease {
 public:
  using Range = std::pair<uint64_t, uint64_t>;  // offset, length

  void Attach(FileRecord& record);

  // ---- recall ----
  // Ends the write-back phase of a lease recall, which the caller started with BeginDrop.
  void EndRecall();
  // Returns a counter that rises whenever the lease is returned or lost.
  uint64_t epoch() const { return epoch_; }
  // Returns whether a read that finished during a lease recall may be answered: true if epoch() still equals `epoch`,
  // its value when the read began. If so, counts the read, so that the recall invalidates the kernel's pages once more.
  // `end` is the end offset of the read. Requires that the recalled lease still permits reads.
  bool AnswerRead(uint64_t epoch, uint64_t end = UINT64_MAX);
  // Declares that the lease recall leaves the kernel's pages below offset `end` cached. Reads that lie wholly below it
  // then don't make the recall repeat its invalidation.
  void KeepBelow(uint64_t end) { kept_below_ = end; }
  // Returns a count of the reads answered during lease recalls. If it rises while the kernel's cache is being
  // invalidated, the cache may have been refilled, and the caller must invalidate it again.
  uint64_t reads_answered() const { return reads_answered_; }
  // What the client does with mapped pages that the kernel writes back during a lease recall.
  enum class Pages {
    kWritten,  // write the whole pages
    kHeld,     // keep the pages in InodeState::held, so that MappedStores can write only the changed bytes
    kDelayed,  // delay writing the pages until the client has the exclusive lease again
  };
  void TreatPages(Pages pages) { pages_ = pages; }
  bool HoldsPages() const { return pages_ == Pages::kHeld; }
  bool DelaysPages() const { return pages_ == Pages::kDelayed; }
  // Stops keeping back the mmap pages that the kernel writes during a lease recall. Later pages are written whole.
  void EndHolding() { pages_ = HoldsPages() ? Pages::kWritten : pages_; }
  // Call this when the client keeps an mmap page back during a lease recall, in order to write only its changed bytes.
  // If this process crashed, its successor would write the whole page, over other clients' changes. So until the recall
  // ends, the crash journal holds the file's change counter, which makes that write fail if the file has changed.
  void GuardSuccessor(const Attr& file);

  // ---- loss ----
  // Records the loss of the lease, and remembers the change counters in `file`, the last known attributes, for checking
  // later writes. `unwritten`: the client has buffered data. `cached`: the kernel may have mapped pages, which it can
  // write back until they are invalidated.
  void Lose(const Attr& file, bool unwritten, bool cached);
  void BeginDrop() { ++drops_; }
  void EndDrop();
  // Returns the change counter that the next write request must carry, so that the metaserver refuses the write if
  // another client has changed the file. Returns 0 if no check is needed.
  uint64_t expected_change() const { return IsDiscarding() ? UINT64_MAX : for_successor_ ? 0 : expected_change_.get(); }
  // Fills in the expected change counters of a GrantWriteRequest or CommitWriteRequest.
  template <typename Write>
  void SetExpected(Write& write) const {
    write.set_expected_change(expected_change());
    // A nonzero counter means that the data dates from a lost lease. It may overwrite existing bytes even if the
    // client's current lease is only for appending, so tell the metaserver.
    if (expected_change() != 0) write.set_overwrites(true);
    write.set_expected_foreign_change(IsDiscarding() || expected_change() == 0 ? 0 : expected_foreign_);
    write.set_ranged(ranged_ && !IsDiscarding());
  }
  // Stops making writes conditional on the file's change counter. Call it once the metaserver has checked the counter,
  // or when no data from a lost lease is left.
  void ForgetExpectedChange() {
    if (!for_successor_ && !keeps_expecting_) expected_change_ = 0;
  }
  // While `keep` is set, ForgetExpectedChange does nothing, so the metaserver checks every grant and commit. That is
  // for writes that must not outlive a lease which the client is returning, and would not claim after a restart.
  void KeepExpecting(bool keep) { keeps_expecting_ = keep; }
  bool KeepsExpecting() const { return keeps_expecting_; }
  // Records that this client's own change has raised the file's change counter to `change`, so that the rise is not
  // taken for another client's change.
  void OwnChange(uint64_t change);
  // Checks whether a mapped page may be written to the file. Fails if the page may date from a lost lease, and the file
  // has changed since or a file lock was lost. `exclusive`: the client has the exclusive lease, so `file` is current.
  Status CheckMappedWrite(const Attr& file, bool exclusive);

  // ---- loss of a file lock; call Lose first ----
  // Between BeginDiscard and EndDiscard, the file's buffered data is being discarded, and nothing is read or written.
  void BeginDiscard() { discards_ = discards_ + 1; }
  void EndDiscard() { discards_ = discards_ - 1; }
  bool IsDiscarding() const { return discards_ > 0; }
  int discards() const { return discards_; }
  // Makes CheckMappedWrite refuse mmap pages that date from a lost lease, until the kernel's cache is invalidated.
  void DiscardPages() { pages_void_ = pages_change_ != 0; }

  // ---- a running program ----
  // Records that the metaserver may have let other clients write the file, of which `file` is the last known state.
  void DoubtProgram(const Attr& file);
  // Call before a read, with attributes under a new lease. Fails if the file was written since DoubtProgram. That
  // stops all readers here, because the program would get the pages that they put into the kernel's cache.
  Status CheckProgram(const Attr& file);
  // Call when nobody here executes the file any more.
  void EndProgram() { program_ = 0; }

  // ---- requests for the exclusive lease ----
  // Registers the byte range of a write that is blocked, for example waiting for the lease. The kernel may have locked
  // the range's pages for that write, so a lease recall must not wait for them.
  void AddWaiting(const Range& write) { waiting_.push_back(write); }
  void RemoveWaiting(const Range& write);
  const std::vector<Range>& waiting() const { return waiting_; }
  // Records that a write is requesting the lease. Returns false if another one is doing so.
  bool BeginWriteRequest() { return !std::exchange(write_request_, true); }
  void EndWriteRequest() { write_request_ = false; }
  // Whether the last lease for writes was a range lease, whose recall has not ended. Others may then be writing too.
  bool ranged() const { return ranged_; }
  void SetRanged(bool ranged) { ranged_ = ranged; }
  // Records that the client is requesting the lease for writes of mapped pages. Returns false if such a request is
  // already in flight; one request serves all mappings of the file.
  bool BeginMappingRequest() { return !std::exchange(mapping_request_, true); }
  // Records that the lease request for mapped pages has ended. `refused` is an error if no lease will ever be granted.
  void EndMappingRequest(Status refused);
  const Status& mapping_refused() const { return mapping_refused_; }
  void ForgetRefusal() { mapping_refused_ = {}; }

 private:
  void UnguardSuccessor();

  Pages pages_ = Pages::kWritten;
  // True if expected_change_ was set only so that the crash journal passes it to the process that takes over the mount
  // after a crash. This process then does not send it with its writes.
  bool for_successor_ = false;
  bool keeps_expecting_ = false;
  uint64_t epoch_ = 0;
  uint64_t reads_answered_ = 0, kept_below_ = 0;
  // The change counter that the file must still have, or the metaserver refuses the buffered writes; 0: no check.
  Journaled<uint64_t> expected_change_;
  // The file's change counter when its lease was lost, or 0. Dirty mapped pages from that lease may be written back
  // only if no other client has changed the file since.
  Journaled<uint64_t> pages_change_;
  int drops_ = 0;  // Number of invalidations of the kernel's pages that are under way.
  // Values of Attr::foreign_change, the change counter of the file's last change by another client. `expected_foreign_`
  // was recorded together with expected_change_, and `pages_foreign_` together with pages_change_.
  uint64_t expected_foreign_ = 0, pages_foreign_ = 0;
  Journaled<bool> pages_void_;
  Journaled<int> discards_;
  Journaled<uint64_t> program_;  // a hash of the version that runs here, while that is in doubt; otherwise 0
  std::vector<Range> waiting_;
  bool write_request_ = false, mapping_request_ = false;
  bool ranged_ = false;
  Status mapping_refused_;
};

}  // namespace shoal::client
