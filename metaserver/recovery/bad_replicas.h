// BadReplicas: replicas and parts that are known to be bad, until no record has them.
#pragma once

#include <map>
#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Builder;
class Recovery;

// Recovers the chunk of each. One that is only damaged in places takes part and is healed; any other is left out, and
// the repairer then makes a new one. What can't be recovered yet (no other good replica is in reach, a block is good
// nowhere) is tried again after a while, and when servers have changed. Bounded: a few at a time. In memory only:
// servers report again when they register.
//
// A part is left to the repairer, and stays known here until it is replaced. Namespace thread; owner: ChunkService.
class BadReplicas : ChunkContext {
 public:
  BadReplicas(const ChunkContext& context, const Builder& builder, Recovery& recovery)
      : ChunkContext(context), builder_(builder), recovery_(recovery) {}
  // Found bad while the chunk's record had at most `version`. Harmless when repeated.
  void Add(ChunkId chunk, InstanceId instance, uint32_t version, bool damaged = false);
  // The same where its server does not have it, or on a disk that has failed.
  void AddAbsent(ChunkId chunk, InstanceId instance, uint32_t version, ServerId server);
  // The same where it is of an older version than its record.
  void AddStale(ChunkId chunk, InstanceId instance, uint32_t version);
  // The lost blocks of a record, where they are news: after a restart, or in a copy of the chunk.
  void AddRecorded(ChunkId chunk, const pb::ChunkRecord& record);
  // A new part with lost blocks. It rests for that long, unless it turns bad: another would be no better.
  void AddIncurable(ChunkId chunk, InstanceId instance, Duration rest);
  bool Rests(InstanceId instance) const;
  // A part has left its record, or has proved good.
  void Clear(InstanceId instance);
  // The server was started again, perhaps with a disk that it lacked: its next inventory tells.
  void ForgetAbsent(ServerId server);

  // Called often: starts what is due.
  void Tick();
  void ServersChanged();

 private:
  struct Replica {
    uint32_t version = 0;
    bool again = false;      // reported since its recovery began
    bool forgotten = false;  // while it was being worked on
    Duration pause{};        // after its last failure
    SteadyTime rests_until{};
    std::optional<SteadyTime> sleeps_until{};  // its key in `due_`, while its lost blocks are all that is wrong
  };
  Task<void> RunInTurn(InstanceId instance);
  Task<void> Run(InstanceId instance);
  enum class Place { kNowhere, kAmongParts, kAmongReplicas };
  Status HandOverPart(View& view, ChunkId chunk, InstanceId instance, bool news, Place* place);
  void Wake(InstanceId instance);
  void Postpone(InstanceId instance);
  void Forget(InstanceId instance);

  const Builder& builder_;
  Recovery& recovery_;

  std::map<InstanceId, Replica> replicas_;     // those of KnownDamage::bad, and some forgotten ones
  std::multimap<SteadyTime, InstanceId> due_;  // those not being worked on
  size_t running_ = 0;                         // the others
};

}  // namespace shoal::meta
