// StateCopy: a member fetches the metadata of the primary, which goes on serving.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "common/base/work_queue.h"
#include "common/proto/admin.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"
#include "metaserver/standby/group_log.h"

namespace shoal::meta {
class StateDb;
}

namespace shoal::meta::standby {

// The primary's side of a copy: see Primacy::AddLog.
Status ReadLog(const GroupLog& log, const pb::LogCursor& from, pb::MetaBackupReadResponse* piece);

// Reads the primary's records in the order of their keys into a database beside the member's own (PrepareState). By
// records and not by files: so every block is verified on the way. It reads at options.copy_rate plus the rate at which
// the log grows: else new records could move the end away faster than it comes nearer.
//
// Each piece is of the primary's newest state, and comes with the log since the piece before, which brings the records
// that were copied already to that state, too. So the copy is current when it ends, however long it takes, and the
// primary keeps neither a snapshot nor more log. A primary of an older release gives all pieces from one snapshot.
//
// One at a time, on a thread of its own. Owner: the node. On the loop, but for Stop.
class StateCopy {
 public:
  StateCopy(EventLoop& loop, RpcContext& context, const MetaServerOptions& options, uint32_t member)
      : loop_(loop), context_(context), options_(options), member_(member) {}
  // On a plain thread, after Cancel.
  void Stop() { thread_.Finish(); }

  // Cancels the one under way. `done` is called on the loop with where the copy ends, unless it is cancelled. A failure
  // is told after a pause, since the next try follows at once.
  void Begin(const Address& primary, std::function<void(Result<Position>)> done);
  void Cancel();
  // Of the one under way; 0: there is none.
  uint64_t copied_bytes() const { return job_ ? job_->bytes + 1 : 0; }

 private:
  struct Job {
    Job(EventLoop& loop, RpcContext& context, const Address& address) : channel(loop, context, address) {}
    Channel channel;
    std::atomic<bool> cancelled{false};
    std::atomic<uint64_t> bytes{0};
  };
  Result<Position> Copy(Job& job);
  Status Fill(Job& job, const std::shared_ptr<Connection>& connection, const pb::MetaBackupOpenResponse& opened,
              StateDb& state, Position* end);

  EventLoop& loop_;
  RpcContext& context_;
  const MetaServerOptions& options_;
  const uint32_t member_;
  std::shared_ptr<Job> job_;
  WorkQueue thread_{"state-copy"};
};

}  // namespace shoal::meta::standby
