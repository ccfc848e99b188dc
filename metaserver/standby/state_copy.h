// StateCopy: a standby copies the primary's database while the primary keeps serving.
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

// Runs on the primary while a standby copies its database. Adds to the response `piece` the log entries from `from` up
// to the position at which the response's database records were read. If those entries don't all fit, drops the records
// and sets `behind`, so that the standby fetches the rest of the log first.
Status ReadLog(const GroupLog& log, const pb::LogCursor& from, pb::MetaBackupReadResponse* piece);

// Copies the primary's records, in key order, into a new database beside the standby's own (PrepareState). Copying
// records rather than files verifies every block on the way. It reads at options.copy_rate plus the rate at which the
// log grows, since new records could otherwise be added faster than they are copied.
//
// Each response has records from the primary's newest state, and the log entries since the previous response, which
// update the records already copied. So the copy is current when it ends, however long it takes, and the primary needs
// neither a snapshot nor a longer log.
//
// One copy at a time, on its own thread. Owner: the node. All methods except Stop run on the event loop.
class StateCopy {
 public:
  StateCopy(EventLoop& loop, RpcContext& context, const MetaServerOptions& options, uint32_t member)
      : loop_(loop), context_(context), options_(options), member_(member) {}
  // Waits for the copying thread. Call it off the event loop, after Cancel.
  void Stop() { thread_.Finish(); }

  // Starts a copy, cancelling the one under way. Unless it is cancelled, calls `done` on the loop with the copy's log
  // position. A failure is reported after a delay, since the caller retries at once.
  void Begin(const Address& primary, std::function<void(Result<Position>)> done);
  void Cancel();
  // Returns 0 if no copy is under way. Otherwise returns the bytes copied so far plus one, so that the result is never
  // 0.
  uint64_t copied_bytes() const { return job_ ? job_->bytes + 1 : 0; }

 private:
  struct Job {
    Job(EventLoop& loop, RpcContext& context, const Address& address) : channel(loop, context, address) {}
    Channel channel;
    std::atomic<bool> cancelled{false};
    std::atomic<uint64_t> bytes{0};
  };
  Result<Position> Copy(Job& job);
  Status Fill(Job& job, const std::shared_ptr<Connection>& connection, StateDb& state, Position* end);

  EventLoop& loop_;
  RpcContext& context_;
  const MetaServerOptions& options_;
  const uint32_t member_;
  std::shared_ptr<Job> job_;
  WorkQueue thread_{"state-copy"};
};

}  // namespace shoal::meta::standby
