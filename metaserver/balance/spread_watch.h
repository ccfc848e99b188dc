// SpreadWatch: notices chunks that are placed on fewer racks or hosts than they could be.
#pragma once

#include <algorithm>
#include <functional>

#include "common/base/backoff.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/applier.h"

namespace shoal::meta {

// Asks for a balancing plan when a chunk is placed on too few racks or hosts. That happens when a server is briefly
// down or a client can't reach it, and the balancer would notice neither. A plan may read all chunks, so the delay
// between plans grows while they find nothing to move. Namespace thread; owner: Balancer.
class SpreadWatch : public RecordWatcher {
 public:
  explicit SpreadWatch(const Chunkservers& servers) : servers_(servers) {}

  void Changed(const RecordChange& change) override {
    const auto* before = static_cast<const pb::ChunkRecord*>(change.before);
    const auto* after = static_cast<const pb::ChunkRecord*>(change.record.get());
    if (noticed_ || !after || !after->written()) return;
    constexpr auto kServer = &pb::ReplicaRecord::server;
    if (before && before->written() && std::ranges::equal(before->replicas(), after->replicas(), {}, kServer, kServer))
      return;
    const size_t copies = std::min<size_t>(after->copies(), after->replicas().size());
    noticed_ = CountDistinct(*after, &ServerEntry::rack) < std::min(copies, expected_.racks) ||
               CountDistinct(*after, &ServerEntry::Domain) < std::min(copies, expected_.hosts);
  }

  // Sets the numbers of racks and hosts that accept replicas or are expected to return.
  void Expect(Chunkservers::Domains domains) { expected_ = domains; }
  bool IsDue(SteadyTime now) const { return noticed_ && now >= not_before_; }
  // Call when the balancer starts a plan that this object has asked for (IsDue). Clears the request, and lengthens the
  // delay before this object may request another plan.
  void Take(SteadyTime now) {
    noticed_ = false;
    pause_ = kPauses.After(pause_);
    not_before_ = now + pause_;
  }
  // Removes the delay before the next plan. Call when a plan has found moves, or the servers have changed.
  void Reset() {
    pause_ = {};
    not_before_ = {};
  }

 private:
  static constexpr Backoff kPauses{5s, 600s};

  template <typename Place>
  size_t CountDistinct(const pb::ChunkRecord& record, Place place) const {
    const auto entry_of = [this](const pb::ReplicaRecord& r) { return servers_.registry().Find(ServerId(r.server())); };
    size_t count = 0;
    for (auto it = record.replicas().begin(); it != record.replicas().end(); ++it) {
      const ServerEntry* entry = entry_of(*it);
      count += entry && std::none_of(record.replicas().begin(), it, [&](const pb::ReplicaRecord& earlier) {
                 const ServerEntry* other = entry_of(earlier);
                 return other && std::invoke(place, *other) == std::invoke(place, *entry);
               });
    }
    return count;
  }

  const Chunkservers& servers_;
  Chunkservers::Domains expected_{};
  bool noticed_ = false;
  Duration pause_{};
  SteadyTime not_before_{};
};

}  // namespace shoal::meta
