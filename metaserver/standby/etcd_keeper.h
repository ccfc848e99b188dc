// EtcdKeeper: a member's dealings with etcd, on threads of their own.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>

#include "common/base/event_loop.h"
#include "common/base/work_queue.h"
#include "common/rpc/rpc.h"
#include "metaserver/standby/etcd_client.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Reads and swaps the record, at this member's etcd or else at another's. Every few seconds it does so unasked, and
// sees to it that this member's etcd has a vote. Owner: the node. On the loop, but for Stop.
class EtcdKeeper {
 public:
  // `learn` is called on the loop with each record that etcd has answered with. `dial` leads to the other members'
  // etcds, also when `directory` is missing, full or read-only.
  EtcdKeeper(EventLoop& loop, EtcdDirectory directory, Member self, EtcdClient::Dial dial,
             std::function<void(const Record&)> learn);
  // On a plain thread. What it has posted to the loop runs before the owner may destroy it there.
  void Stop();

  // `known`: the newest record, with the epoch and the members. Without an answer nothing happens.
  void Read(const Record& known) { Ask(known, false); }
  void Swap(const Record& next) { Ask(next, true); }
  // `enters`: the member is ready for its etcd to have a vote.
  void Tick(const Record& known, bool enters);

  // Empty while all is well: why the record can't be read, and why this member's etcd has no vote.
  const std::string& record_problem() const { return record_problem_; }
  const std::string& own_problem() const { return own_problem_; }

 private:
  void Ask(const Record& record, bool swap);
  Result<Record> AskAnybody(const Record& record, bool swap) const;  // on a thread
  void Answered(const Result<Record>& answer);
  void Tended(const Status& tended);

  EventLoop& loop_;
  const EtcdDirectory directory_;
  const Member self_;
  const EtcdClient::Dial dial_;
  const std::function<void(const Record&)> learn_;
  std::string record_problem_ = "etcd was not asked yet", own_problem_;
  uint64_t epoch_ = 0;
  int asking_ = 0;
  bool tending_ = false;
  int failures_ = 0;  // of tending, one after the other
  std::chrono::steady_clock::time_point tend_at_{};
  std::optional<SteadyTime> stale_since_;  // this member's etcd does not work, though the others do
  std::atomic<bool> stopping_{false};
  WorkQueue askers_, tender_;
};

}  // namespace shoal::meta::standby
