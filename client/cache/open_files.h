// OpenFiles: tracks the files that this client has open, and reports opens and closes to the metaserver.
#pragma once

#include <set>

#include "client/state/core.h"
#include "client/state/locator.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Creates and closes handles, and reports to the metaserver the opens that the client has answered by itself under a
// lease (see Opens). Returns no errors: if the metaserver refuses such an open, the refusal is logged and the file
// stays open. Owned by EngineImpl, and used only on its event loop.
class OpenFiles {
 public:
  OpenFiles(Core& core, Locator& locator) : core_(core), locator_(locator), answered_(core.loop) {}

  // Numbers an open that waits for the metaserver's answer (OpenRequest.open_id). Keep it until the handle is made: the
  // metaserver's question whether the file is open can overtake that answer.
  class Opening {
   public:
    explicit Opening(OpenFiles& files) : files_(files), id_(files.last_open_id_++ % UINT32_MAX + 1) {
      files_.opening_.insert(id_);
    }
    ~Opening() { files_.opening_.erase(id_); }
    Opening(const Opening&) = delete;
    Opening& operator=(const Opening&) = delete;
    uint32_t id() const { return id_; }

   private:
    OpenFiles& files_;
    uint32_t id_;
  };
  bool IsOpening(uint32_t open_id) const { return opening_.contains(open_id); }

  HandlePtr MakeHandle(const StatePtr& state, const Cred& cred, int flags);
  HandlePtr InheritHandle(JournalEntry entry);
  // Ends one open of the file, and tells the metaserver in the background if it knows of the open. `writes` says that
  // the open had a handle for writing.
  void End(StatePtr state, bool writes);
  // Caches two things from the metaserver's answer to an open: the locations of the file's first chunks, and whether
  // the cluster has enough free space for writes to be buffered.
  void TakeAnswer(InodeState& state, const pb::OpenResponse& response);
  // Caches the chunk locations from the answer to a lookup, for an open that is expected to follow.
  void Expect(const pb::AttrResponse& found);

  void TakeLocation(InodeState& state, const pb::Extent& extent) { locator_.Put(state, extent); }

  // ---- opens that the client has answered by itself under a lease ----
  // Returns whether another open may be reported to the metaserver in the background now.
  bool MayReport() const { return unanswered_ < kMaxUnanswered && core_.session.MayCallEarly(); }
  void Report(const StatePtr& state, const Cred& cred, int flags);
  // Notes a read-only open without telling the metaserver yet; ReportLate or ReportAllLate does that. If the file is
  // closed first, the metaserver is never told.
  void ReportLater(const StatePtr& state, const Cred& cred);
  void ReportLate(const StatePtr& state);  // Tells the metaserver of the file's opens that ReportLater has deferred.
  void ReportAllLate();
  // Tells the metaserver of the file's unreported opens before its name is removed, and waits for the answers. An open
  // file survives the loss of its last name only if the metaserver knows that it is open. `*inode` is read before the
  // first co_await. If `inode` is null, the file is unknown, so the opens of all files are reported.
  Task<void> ReportBeforeRemoval(const InodeId* inode);

  // ---- predicting whether new files will be written; if so, a create also asks for the first chunk ----
  bool ExpectsData() const { return expect_data_ > 0; }
  void GotData(InodeState& state);
  // Call when a file is closed unwritten. If this client created it, that counts against predicting writes to new
  // files.
  void GotNone(InodeState& state);

 private:
  static constexpr int kMaxUnanswered = 64;
  template <typename Answer>
  void TakeExtents(InodeState& state, const Answer& answer);
  HandlePtr NewHandle(const StatePtr& state, const Cred& cred, int flags);
  Task<void> SendReport(StatePtr state, Cred cred, int flags);
  Task<void> EndOpen(StatePtr state, bool last_writer);

  Core& core_;
  Locator& locator_;
  int unanswered_ = 0;  // reports of opens in flight, over all files
  WaitList answered_;   // woken when unanswered_ falls to 0
  std::vector<InodeId> report_later_;
  int expect_data_ = 2;
  uint64_t last_open_id_ = 0;
  std::set<uint32_t> opening_;
};

}  // namespace shoal::client
