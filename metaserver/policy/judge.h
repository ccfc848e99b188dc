// Decides what a storage policy wants done with one chunk. These functions only compute, and do no I/O.
#pragma once

#include "common/proto/policy.pb.h"
#include "metaserver/policy/fleet.h"

namespace shoal::meta {

using WaitReason = pb::PolicyWait::Reason;

// What a storage policy wants done with one chunk, and what that would cost.
struct Verdict {
  enum State : uint8_t {
    kReached,
    kHot,      // placed correctly for now; the policy's rules for old (cold) data don't apply yet
    kSmall,    // in the right storage class, but too small to be erasure-coded
    kConvert,  // must be converted to `next`: a k+m erasure code, or replicas
    kMove,     // the balancer must move it to another storage class
    kWait,     // needs work that can't be done now, for `reason`
  };
  State state = kReached;
  WaitReason reason = pb::PolicyWait::FAILED;
  bool urgent = false;  // the conversion restores safety, or an operator has asked for it
  // The chunk's erasure code no longer suits its policy or servers, and a part is on a server that is being drained,
  // was replaced, or has been unusable for long.
  bool leaving = false;
  bool less_safe = false;  // the new parts can't be spread to survive the loss of a rack
  // The chunk's erasure code (k+m) now, and after the conversion. An empty Shape stands for replicas.
  Shape shape, next;
  uint32_t copies = 0;   // how many replicas a conversion from parts to replicas makes
  uint64_t bytes = 0;    // the amount of data in the chunk
  int64_t saved = 0;     // disk bytes that the present erasure code saves compared with replicas
  uint64_t traffic = 0;  // bytes that the conversion or move transfers
  uint64_t load = 0;     // bytes per server: `traffic` spread over the target storage class
};

// The facts about a chunk that JudgeChunk needs besides the chunk's record.
struct ChunkFacts {
  uint64_t bytes = 0;  // the amount of data in the chunk (DataBytes)
  bool cold = false;
  bool shared = false;   // a clone or snapshot may share the chunk (HasOtherOwners)
  bool evicted = false;  // sent to cold storage early, as the hot storage class was too full
};

// Returns what `policy` wants done with `chunk`, which must have been written.
//
// Converting an erasure-coded chunk back to replicas can double its space, so that is avoided in two cases:
// - Too few machines seem to be left for its code, but its own parts are still on separate, usable machines. That
//   happens while an operator relabels racks or classes one server at a time.
// - The chunk has no policy, as after a metadata restore. Its present code then serves as its policy.
Verdict JudgeChunk(const Fleet& fleet, const pb::PolicyRecord& policy, const pb::ChunkRecord& chunk, ChunkFacts facts);

// Returns the amount of data in the chunk. `file_size` (0 if unknown) is used only for chunks written by older
// versions, whose records have no block count.
uint64_t DataBytes(const pb::ChunkRecord& chunk, uint64_t file_size);
// Returns the total disk space of a chunk with `bytes` of data, if coded as `shape` or, for an empty shape, stored as
// `copies` replicas.
uint64_t DiskBytes(uint64_t bytes, Shape shape, uint32_t copies);
// Returns how many machines may fail without losing a chunk that is coded as `shape` or, for an empty shape, has
// `copies` replicas.
inline uint32_t FailuresSurvived(Shape shape, uint32_t copies) { return shape ? shape.m : std::max(1u, copies) - 1; }

}  // namespace shoal::meta
