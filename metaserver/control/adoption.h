// Adopter: after a metadata restore, updates outdated chunk records from what the chunkservers hold.
#pragma once

#include <map>
#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

class UnknownReplicas;

// Adds the replicas and parts that chunkservers report to chunk records restored from a backup. It does so only if the
// chunk has not been written since the restore (a write would have raised its version), so two histories are never
// mixed. It deletes nothing: replicas removed from a record stay on disk.
//
// The newest readable version wins, whether replicated or erasure-coded. Every replica of that version joins the chunk,
// and a recovery makes them equal before any read or write. Parts of a newer version count only once k different ones
// are found, as fewer may be left over from a failed conversion. A repair, or the move of a part, need not raise the
// version. So a replica with the record's version can join the chunk, and a part with its version and coding can
// replace the part of the same number.
//
// Namespace thread; owner: ChunkService.
class Adopter : ChunkContext {
 public:
  Adopter(const ChunkContext& context, UnknownReplicas& unknown) : ChunkContext(context), unknown_(unknown) {}

  enum class Outcome {
    kRefused,
    // The erasure-coded part is newer than the record, but too few parts of its version are known to read the chunk. If
    // the caller keeps it (KeptBecause::kNewer), it is counted when more parts are offered.
    kTooFew,
    kAdopted,
  };
  // Considers adding a replica or part that `server` reported to `record`. Call inside a metadata operation. Changes
  // the metadata only if it returns kAdopted.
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
  // Returns the erasure-coded parts from earlier Offer calls that have the version and coding of `report`, and are
  // still listed as kept on their servers (KeptBecause::kNewer).
  Result<Parts> FellowsOf(View& view, const pb::ReplicaReport& report) const;
  void Remember(const pb::ReplicaReport& report, Parts parts);
  // Adds `part` to `parts`, replacing any entry with the same part number or server. Returns false, without a change,
  // if `part` is unusable, or such an entry is still usable and at least as new.
  bool Join(pb::ReplicaRecord part, Parts* parts) const;
  Status AdoptParts(View& view, const pb::ReplicaReport& report, const Parts& parts);
  // Removes all replicas and parts from the record, without ordering their deletion.
  void Disband(View& view, ChunkId chunk, pb::ChunkRecord* record, const Parts& staying);

  UnknownReplicas& unknown_;

  // Erasure-coded parts that are newer than their chunk's record, but still too few to read the chunk. In memory only,
  // as servers report them again after a restart.
  std::multimap<ChunkId, Gathered> gathered_;
};

}  // namespace shoal::meta
