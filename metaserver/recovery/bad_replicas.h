// BadReplicas: tracks the replicas and erasure-coded parts known to be bad, until they are repaired or replaced.
#pragma once

#include <map>
#include <optional>

#include "metaserver/chunks/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Builder;
class Recovery;

// Runs a recovery for the chunk of each bad replica, a limited number at a time. A replica with only some damaged
// blocks is repaired in place. Any other is removed from the chunk, and repair then makes a new one. If no good replica
// is reachable or a block is lost, the recovery is retried after a pause, and when a server registers. The list is in
// memory only; chunkservers report their bad replicas again when they register.
//
// A bad erasure-coded part is passed to the repairer, and stays listed until it is replaced. Namespace thread; owner:
// ChunkService.
class BadReplicas : ChunkContext {
 public:
  BadReplicas(const ChunkContext& context, const Builder& builder, Recovery& recovery)
      : ChunkContext(context), builder_(builder), recovery_(recovery) {}
  // Reports a replica or part that was found bad while the chunk's version was at most `version`. `damaged` means that
  // only some of its blocks are bad. Repeating a report is harmless.
  void Add(ChunkId chunk, InstanceId instance, uint32_t version, bool damaged = false);
  // Reports a replica that `server` does not have, or has on a failed disk. Otherwise like Add.
  void AddAbsent(ChunkId chunk, InstanceId instance, uint32_t version, ServerId server);
  // Reports a replica whose version is older than its chunk's record requires. Otherwise like Add.
  void AddStale(ChunkId chunk, InstanceId instance, uint32_t version);
  // Loads the lost blocks listed in `record`, unless they are known already, and marks its up-to-date replicas as
  // damaged. Needed after a restart, and for a new copy of a chunk.
  void AddRecorded(ChunkId chunk, const pb::ChunkRecord& record);
  // Marks a replica or part as damaged because its chunk has lost blocks. A rebuilt part would lack them too, so Rests
  // returns true for the time `rest`, unless the whole part turns bad.
  void AddIncurable(ChunkId chunk, InstanceId instance, Duration rest);
  bool Rests(InstanceId instance) const;
  // Forgets a bad erasure-coded part, because it has left its chunk's record or has proved to be good.
  void Clear(InstanceId instance);
  // Forgets the replicas reported missing or outdated on `server`. Call when it has restarted, since the right disk may
  // be back; its next reports show which are still so.
  void ForgetAbsent(ServerId server);

  // Starts the recoveries that are due. Call often.
  void Tick();
  void ServersChanged();

 private:
  struct Replica {
    uint32_t version = 0;
    bool again = false;      // the replica was reported again since its recovery began
    bool forgotten = false;  // the replica no longer counts as bad; this entry awaits removal
    Duration pause{};        // the current delay between attempts
    SteadyTime rests_until{};
    // Set while the replica's only fault is blocks that are lost everywhere: the time of its retry, its key in `due_`.
    std::optional<SteadyTime> sleeps_until{};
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

  std::map<InstanceId, Replica> replicas_;     // an entry for each of KnownDamage::bad, plus those marked `forgotten`
  std::multimap<SteadyTime, InstanceId> due_;  // replicas that wait for a recovery, by when it is due
  size_t running_ = 0;                         // the number of replicas being worked on
};

}  // namespace shoal::meta
