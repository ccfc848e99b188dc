// Questions to one member's etcd: the record of who leads, and who belongs to etcd's own cluster.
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

// One of etcd's own members. A learner gets everything, and has no vote. A plain value.
struct EtcdMember {
  uint64_t id = 0;
  std::string peer_url;
  bool learner = false;
};

// Asks through etcd's JSON gateway (https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/), at that member's socket in
// the directory. Each call connects anew, and blocks for at most `limit`: call it on a thread that may wait. Any
// thread. kUnavailable, kTimeout: no answer, or a refusal; a change may be executed now or later.
class EtcdClient {
 public:
  // Gives a connected, non-blocking socket to a member's etcd, in place of the one in the directory. Any thread.
  using Dial = std::function<Result<Descriptor>(Member)>;

  EtcdClient(EtcdDirectory directory, Member member, std::chrono::milliseconds limit, Dial dial = {})
      : directory_(std::move(directory)), member_(member), limit_(limit), dial_(std::move(dial)) {}

  // The record of that epoch as it is now, as the majority of etcd has it. kNotFound: there is none.
  Result<Record> Read(uint64_t epoch) const;
  // Puts `next` there if the record still has the revision `next.revision` (0: if there is none). Gives what is there
  // now, whether that is `next` or what somebody else has put.
  Result<Record> Swap(const Record& next) const;

  // These two: as far as this one has heard. A learner refuses them.
  Result<EtcdMember> Self() const;
  Result<std::vector<EtcdMember>> Members() const;
  // Gives all members. etcd allows one learner at a time.
  Result<std::vector<EtcdMember>> AddLearner(const std::string& peer_url) const;
  // Refused until the learner has caught up.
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
