// A client for one metaserver's etcd: reads and swaps the record of who is primary, and manages etcd's own membership.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// A member of the etcd cluster. A learner receives all data but has no vote.
struct EtcdMember {
  uint64_t id = 0;
  std::string peer_url;
  bool learner = false;
};

// Talks to one metaserver's etcd through its JSON gateway (https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/), over
// a Unix socket in the etcd directory. Each call connects anew and blocks for at most `limit`, so call it on a thread
// that may block. Any thread. kUnavailable and kTimeout mean no answer or a refusal; a change may still take effect,
// even later.
class EtcdClient {
 public:
  // Returns a connected, non-blocking socket to a member's etcd, used instead of the socket in the directory. Any
  // thread.
  using Dial = std::function<Result<Descriptor>(Member)>;

  EtcdClient(EtcdDirectory directory, Member member, std::chrono::milliseconds limit, Dial dial = {})
      : directory_(std::move(directory)), member_(member), limit_(limit), dial_(std::move(dial)) {}

  // Returns the current leadership record of `epoch`, as confirmed by a majority of etcd. kNotFound if there is none.
  Result<Record> Read(uint64_t epoch) const;
  // Compare-and-swap: stores `next` if the record still has the revision `next.revision` (0: if there is none). Returns
  // the record that is stored now, whether that is `next` or another writer's.
  Result<Record> Swap(const Record& next) const;

  // Self and Members return this etcd's local view, which may be stale. An etcd that is a learner refuses both.
  Result<EtcdMember> Self() const;
  Result<std::vector<EtcdMember>> Members() const;
  // Adds a non-voting member, and returns all members. etcd allows one learner at a time.
  Result<std::vector<EtcdMember>> AddLearner(const std::string& peer_url) const;
  // Gives a learner a vote. etcd refuses until the learner has caught up.
  Status Promote(uint64_t id) const;
  Status Remove(uint64_t id) const;

 private:
  Result<Descriptor> Connect() const;
  Result<nlohmann::json> Ask(const std::string& method, const nlohmann::json& question) const;

  EtcdDirectory directory_;
  Member member_;
  std::chrono::milliseconds limit_;
  Dial dial_;
};

}  // namespace shoal::meta::standby
