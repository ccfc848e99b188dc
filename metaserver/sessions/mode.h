// Mode: whether the file system may be changed, and what clients are told of it.
#pragma once

#include <memory>
#include <string>
#include <unordered_set>
#include <vector>

#include "common/base/work_queue.h"
#include "common/os/files.h"
#include "common/proto/mode.pb.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/environment.h"

namespace shoal::meta {

class Commit;
class Journal;
class Primacy;
class Sessions;
struct Session;

// With less free space than this the metadata's disk is nearly full.
uint64_t ReservedBytes(const MetaServerOptions& options, const FileSystemSpace& space);

// The file system is read-only because the operator says so (SET_MODE; kept), or because the metadata's disk is nearly
// full: that is looked at every second, and ends when there is space again. A primary hands over instead, if it can.
// A lone metaserver is also read-only, until it restarts, once a write of the metadata has failed.
//
// What was acknowledged is never lost by it. Whatever begins a change is refused at once: names, attributes,
// truncation, an open for writing. All clients are told; from then on they refuse to write, also to files that they
// have open, write out what they have gathered, and answer when that is done. So grants, commits of sizes and fsync go
// on, and so does the metaserver's own work (copies, recoveries, sessions), which changes no file. While only the disk
// is nearly full, files can be deleted until half of the reserve is used; below a quarter nothing at all is written, so
// that LevelDB never meets a full disk: it would take no more writes until a restart. Owner: Core. Namespace thread.
class Mode final : public Component {
 public:
  // `pool` looks at the disk.
  Mode(const Environment& env, Primacy* primacy, Driver& driver, const Commit& commit, Journal& journal,
       Sessions& sessions, WorkQueue& pool);
  ~Mode() override;
  void Register() override;
  // Reads what is kept, and begins to look at the disk.
  Task<Status> Start() override;
  void Interrupt() override;

  bool read_only() const { return record_.read_only() || disk_full_ || failed_; }
  // Whether a request of this method may change anything; the error says why not, and what ends it.
  Status Allows(pb::Method method) const;
  // Whether the store may be written at all.
  Status MayWrite() const;
  // An error while it is read-only, for whichever reason.
  Status Writable() const;
  // An error when the disk is nearly full: for /healthz. (What the operator has said is no illness.)
  Status Health() const;

  // Its client knows how things are, and has told all that it did before it heard of that.
  bool HasSettled(SessionId id) const { return settled_.contains(id); }
  // Its client is told.
  void SessionOpened(const Session& session);
  // There is room for all that clients can write before they hear otherwise.
  bool spacious() const { return spacious_; }
  // These tell all clients, if that is news.
  void SetSpacious(bool spacious);
  void SetSharesChunks();
  void SetHasCodes();
  // What a look at the metadata's disk has found.
  void SpaceIs(const FileSystemSpace& space);
  uint64_t disk_bytes() const { return disk_bytes_; }  // its size; 0: not known

 private:
  Task<Result<TxnId>> Set(CallInfo info, const pb::SetModeRequest& request, pb::SetModeResponse& response);
  Task<Result<TxnId>> Keep(const CallInfo* info, const pb::SetModeRequest* request);
  Task<void> Tell(SessionId id, std::shared_ptr<Connection> connection);
  // Tells all clients how things are now.
  void Changed();
  void SessionGone(SessionId id);
  void Look();
  std::string Why() const;
  std::vector<std::string> WritingOut() const;

  const Environment& env_;
  Primacy* primacy_;
  Driver& driver_;
  const Commit& commit_;
  Journal& journal_;
  Sessions& sessions_;
  WorkQueue& pool_;
  pb::ModeRecord record_;
  bool spacious_ = false, shares_chunks_ = false, has_codes_ = false;
  bool failed_ = false;  // see Commit::health
  bool disk_full_ = false;
  std::string disk_reason_;
  int64_t disk_since_ns_ = 0;
  uint64_t free_bytes_ = 0, reserved_bytes_ = 0, disk_bytes_ = 0;
  uint64_t change_ = 0;                    // counts what clients were told
  std::unordered_set<SessionId> settled_;  // they have answered to the last change
  WaitList progress_;
  bool looking_ = false, stopping_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
  Gauge& read_only_gauge_;
  Gauge& free_gauge_;
};

}  // namespace shoal::meta
