// Adopter: after a restore, takes what the servers have into records that are older.
#pragma once

#include <map>
#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

class UnknownReplicas;

// Only while nothing was written under a record since the restore, which would have raised it: two histories are never
// mixed. Nothing is deleted by this; what leaves a record is kept aside.
//
//  - The newest version that can be read counts, in either form. Whoever has a replica of it is a member, and a
//    recovery makes them equal before anybody reads or writes.
//  - Parts count from k different ones on: fewer may be left over from a conversion that failed.
//  - Moves and repairs raise no version, so a replica with the record's version joins it, and a part with its version
//    and coding can replace one of its number.
//
// Namespace thread; owner: ChunkService.
class Adopter : ChunkContext {
 public:
  Adopter(const ChunkContext& context, UnknownReplicas& unknown) : ChunkContext(context), unknown_(unknown) {}

  enum class Outcome {
    kRefused,
    kTooFew,  // a newer part. It counts with later ones as long as it is kept aside as KeptBecause::kNewer
    kAdopted,
  };
  // Part of an operation, for each replica and part of an inventory. Only kAdopted changes anything.
  Result<Outcome> Offer(View& view, ServerId server, const pb::ReplicaReport& report, const pb::ChunkRecord& record);

 private:
  using Parts = std::vector<pb::ReplicaRecord>;
  struct Gathered {
    uint32_t version = 0;
    pb::Coding coding;
    Parts parts;
  };

  bool WantsReplica(const View& view, ServerId server, const pb::ReplicaReport& report,
                    const pb::ChunkRecord& record) const;
  Status AdoptReplica(View& view, const pb::ReplicaRecord& replica, const pb::ReplicaReport& report);
  Result<Outcome> OfferNewerPart(View& view, const pb::ReplicaRecord& part, const pb::ReplicaReport& report,
                                 const pb::ChunkRecord& record);
  // Those of the same version and coding that were offered before, and are still kept.
  Result<Parts> FellowsOf(View& view, const pb::ReplicaReport& report) const;
  void Remember(const pb::ReplicaReport& report, Parts parts);
  // False: a better one has its number or its server.
  bool Join(pb::ReplicaRecord part, Parts* parts) const;
  Status AdoptParts(View& view, const pb::ReplicaReport& report, const Parts& parts);
  // Empties the record without ordering any drop.
  void Disband(View& view, ChunkId chunk, pb::ChunkRecord* record, const Parts& staying);

  UnknownReplicas& unknown_;

  std::multimap<ChunkId, Gathered> gathered_;  // after a restart all servers offer them again
};

}  // namespace shoal::meta
