// EtcdKeeper: makes a metaserver's blocking calls to etcd on background threads.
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

// Reads and swaps the record of who is primary, at this metaserver's etcd or, failing that, at another's. Every few
// seconds it also reads the record unprompted, and makes sure that the local etcd has a vote. Owner: the node. All
// methods except Stop run on the event loop.
class EtcdKeeper {
 public:
  // `learn` is called on the event loop with each leadership record received from etcd. `dial` connects to the other
  // members' etcds, and works even if `directory` is missing, full or read-only.
  EtcdKeeper(EventLoop& loop, EtcdDirectory directory, Member self, EtcdClient::Dial dial,
             std::function<void(const Record&)> learn);
  // Waits for the background threads; call it off the loop. The callbacks that they have posted to the loop must run
  // before the owner destroys this object there.
  void Stop();

  // Starts reading the record. `known`: the newest record so far, which gives the epoch and the members. If etcd does
  // not answer, `learn` is not called.
  void Read(const Record& known) { Ask(known, false); }
  void Swap(const Record& next) { Ask(next, true); }
  // Starts the periodic check of etcd when it is due. Set `enters` once this metaserver has the metadata; until then
  // its etcd does not join the etcd cluster.
  void Tick(const Record& known, bool enters);

  // Return why the leadership record can't be read from etcd, and why this metaserver's own etcd has no vote. Each is
  // empty if there is no such problem.
  const std::string& record_problem() const { return record_problem_; }
  const std::string& own_problem() const { return own_problem_; }

 private:
  void Ask(const Record& record, bool swap);
  Result<Record> AskAnybody(const Record& record, bool swap) const;  // runs on a background thread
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
  int failures_ = 0;  // consecutive failed checks of the local etcd with the same problem
  std::chrono::steady_clock::time_point tend_at_{};
  std::optional<SteadyTime> stale_since_;  // since when the local etcd has not worked although the others do
  std::atomic<bool> stopping_{false};
  WorkQueue askers_, tender_;
};

}  // namespace shoal::meta::standby
