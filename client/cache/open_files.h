// OpenFiles: which files are open here, and how the metaserver hears of it.
#pragma once

#include "client/state/core.h"
#include "client/state/locator.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Makes and ends handles, and reports opens that were answered under a lease (see Opens). Owner: EngineImpl; lives on
// its loop. No errors: what was answered stays open here, and what the metaserver has against it is logged.
class OpenFiles {
 public:
  OpenFiles(Core& core, Locator& locator) : core_(core), locator_(locator), answered_(core.loop) {}

  HandlePtr MakeHandle(const StatePtr& state, const Cred& cred, int flags);
  HandlePtr InheritHandle(JournalEntry entry);
  // The handle is gone: the metaserver is told soon. `writes`: it was made here, for writing.
  void End(StatePtr state, bool writes);
  // What the answer to an open says of the first chunks and of free space.
  void TakeAnswer(InodeState& state, const pb::OpenResponse& response);
  // What the answer to a look-up says, for an open that follows.
  void Expect(const pb::AttrResponse& found);

  // ---- opens that were answered under a lease ----
  // Whether one more may be reported at the moment.
  bool MayReport() const { return unanswered_ < kMaxUnanswered && core_.session.MayCallEarly(); }
  void Report(const StatePtr& state, const Cred& cred, int flags);
  // Only if it stays open, or somebody needs it: see ReportLate. Only for opens to read.
  void ReportLater(const StatePtr& state, const Cred& cred);
  void ReportLate(const StatePtr& state);  // those of one file
  void ReportAllLate();
  // Before a name is removed: a file that is open when it loses its last name stays until it is closed, so the
  // metaserver must know that it is. `inode`: what the name is, looked at before the first suspension; null: not known.
  Task<void> ReportBeforeRemoval(const InodeId* inode);

  // ---- whether files that are made here get data, as a rule: then a chunk is asked for at once ----
  bool ExpectsData() const { return expect_data_ > 0; }
  void GotData(InodeState& state);
  void GotNone(InodeState& state);  // it is being closed

 private:
  static constexpr int kMaxUnanswered = 64;
  template <typename Answer>
  void TakeExtents(InodeState& state, const Answer& answer);
  HandlePtr NewHandle(const StatePtr& state, const Cred& cred, int flags);
  Task<void> SendReport(StatePtr state, Cred cred, int flags);
  Task<void> EndOpen(StatePtr state, bool last_writer);

  Core& core_;
  Locator& locator_;
  int unanswered_ = 0;  // reports, of all files
  WaitList answered_;   // woken when there is none
  std::vector<InodeId> report_later_;
  int expect_data_ = 2;
};

}  // namespace shoal::client
