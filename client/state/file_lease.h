// FileLease: what a file's lease, its recall and its loss mean for the data that is cached and written here.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "client/base/attr.h"
#include "client/journal/journaled.h"
#include "client/journal/records.h"
#include "common/base/result.h"

namespace shoal::client {

// The lease's state (lease_state.h) stands in the LeaseBook or in EndingLeases. This is what happens around it:
//
//  - A recall is under way until everything written under the lease is written out and the caches above are dropped.
//    Pages of mappings are written under the old lease meanwhile. Reads go on under it until the last drop, which may
//    wait for them; later ones wait for the next lease.
//  - A lease may also be lost with the session, while there is data that was written under it. That data may reach the
//    file only if nobody else has changed it since: the file's foreign change counter says so. Without one, as
//    from an older metaserver, the change counter does, and this client has to count its own changes.
//  - What was written under a lock that is lost must not reach the file at all. It is discarded by naming a change
//    counter that no file has.
//  - Writes wait here for the exclusive lease.
//
// Owner: the file's InodeState; lives on the engine's loop. Errors: kStale, kIo (CheckMappedWrite).
class FileLease {
 public:
  using Range = std::pair<uint64_t, uint64_t>;  // offset, length

  void Attach(FileRecord& record);

  // ---- recall ----
  // Ends a recall's write-back, which has begun with BeginDrop.
  void EndRecall();
  // Changes whenever the lease was given up or lost.
  uint64_t epoch() const { return epoch_; }
  // Counts a read that began in `epoch` and has its bytes, while the recalled lease permits reads. Returns whether the
  // engine may answer it: the recall then drops what the kernel caches of it. `end`: of what was asked for.
  bool AnswerRead(uint64_t epoch, uint64_t end = UINT64_MAX);
  // The recall drops nothing below this offset, so reads that end there are not counted.
  void KeepBelow(uint64_t end) { kept_below_ = end; }
  // How many were answered so: whoever drops caches must do it again when there were more meanwhile.
  uint64_t reads_answered() const { return reads_answered_; }
  // What becomes of the pages that a kernel writes back during the recall.
  enum class Pages {
    kWritten,  // whole
    kHeld,     // in InodeState::held (MappedStores)
    kDelayed,  // until the next exclusive lease
  };
  void TreatPages(Pages pages) { pages_ = pages; }
  bool HoldsPages() const { return pages_ == Pages::kHeld; }
  bool DelaysPages() const { return pages_ == Pages::kDelayed; }
  // From now on none is held.
  void EndHolding() { pages_ = HoldsPages() ? Pages::kWritten : pages_; }
  // One is held. A successor would write all of it, so until the recall ends it finds an expected change.
  void GuardSuccessor(const Attr& file);

  // ---- loss ----
  // `file`: as it was known. `unwritten`: there is data to write out. `cached`: a kernel may have pages that
  // are written through a mapping, until they are dropped.
  void Lose(const Attr& file, bool unwritten, bool cached);
  void BeginDrop() { ++drops_; }
  void EndDrop();
  // What the next request that writes must name, so that the metaserver refuses it if others have changed the file; 0:
  // nothing.
  uint64_t expected_change() const { return IsDiscarding() ? UINT64_MAX : for_successor_ ? 0 : expected_change_.get(); }
  // Puts that into a GrantWriteRequest or CommitWriteRequest.
  template <typename Write>
  void SetExpected(Write& write) const {
    write.set_expected_change(expected_change());
    if (expected_change() != 0) write.set_overwrites(true);  // nobody knows under which lease it was written
    write.set_expected_foreign_change(IsDiscarding() || expected_change() == 0 ? 0 : expected_foreign_);
  }
  // The metaserver has compared it, or nothing is left of what was written under a lost lease.
  void ForgetExpectedChange() {
    if (!for_successor_) expected_change_ = 0;
  }
  // This client has changed the file itself, which now has this change counter.
  void OwnChange(uint64_t change);
  // Whether a mapping's page may be written to this file. `exclusive`: that lease is held, so `file` is current.
  Status CheckMappedWrite(const Attr& file, bool exclusive);

  // ---- loss of a lock, after Lose ----
  // Meanwhile nothing is read or written.
  void BeginDiscard() { discards_ = discards_ + 1; }
  void EndDiscard() { discards_ = discards_ - 1; }
  bool IsDiscarding() const { return discards_ > 0; }
  int discards() const { return discards_; }
  // The pages that are being dropped are not written.
  void DiscardPages() { pages_void_ = pages_change_ != 0; }

  // ---- requests for the exclusive lease ----
  // The kernel may hold locks on the pages of writes that wait.
  void AddWaiting(const Range& write) { waiting_.push_back(write); }
  void RemoveWaiting(const Range& write);
  const std::vector<Range>& waiting() const { return waiting_; }
  // One request serves all mappings. False: it is under way.
  bool BeginMappingRequest() { return !std::exchange(mapping_request_, true); }
  // `refused`: there will be no lease for them.
  void EndMappingRequest(Status refused);
  const Status& mapping_refused() const { return mapping_refused_; }
  void ForgetRefusal() { mapping_refused_ = {}; }

 private:
  void UnguardSuccessor();

  Pages pages_ = Pages::kWritten;
  bool for_successor_ = false;  // expected_change_ counts only in the journal
  uint64_t epoch_ = 0;
  uint64_t reads_answered_ = 0, kept_below_ = 0;
  Journaled<uint64_t> expected_change_;                // for data that is written out here; 0: none
  Journaled<uint64_t> pages_change_;                   // for pages that a kernel may still write; 0: none
  int drops_ = 0;                                      // of such pages, under way
  uint64_t expected_foreign_ = 0, pages_foreign_ = 0;  // the foreign change counters beside those two
  Journaled<bool> pages_void_;
  Journaled<int> discards_;
  std::vector<Range> waiting_;
  bool mapping_request_ = false;
  Status mapping_refused_;
};

}  // namespace shoal::client
