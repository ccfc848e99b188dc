// What a policy wants done with one chunk. Pure.
#pragma once

#include "common/proto/policy.pb.h"
#include "metaserver/policy/fleet.h"

namespace shoal::meta {

using WaitReason = pb::PolicyWait::Reason;

// A plain value.
struct Verdict {
  enum State : uint8_t {
    kReached,
    kHot,      // as it should be, until it is cold
    kSmall,    // as it should be, but for the code
    kConvert,  // to `next`
    kMove,     // to another class, by the balancer
    kWait,     // for `reason`
  };
  State state = kReached;
  WaitReason reason = pb::PolicyWait::FAILED;
  bool urgent = false;     // the conversion restores safety, or an operator has asked for it
  bool leaving = false;    // a part is on a server that no longer counts
  bool less_safe = false;  // it must break the rule for racks
  Shape shape, next;       // now, and once nothing waits
  uint32_t copies = 0;     // that a thaw makes
  uint64_t bytes = 0;      // of data
  int64_t saved = 0;       // on the disks, by `shape`
  uint64_t traffic = 0;    // bytes that the work moves
  uint64_t load = 0;       // the same for each server that can take part
};

// What its record alone does not tell of a chunk. A plain value.
struct ChunkFacts {
  uint64_t bytes = 0;  // DataBytes
  bool cold = false;
  bool shared = false;   // HasOtherOwners
  bool evicted = false;  // PolicyTable::IsEvicted
};

// The chunk is written. Coded chunks are thawed for want of machines only once they lose one of their own: labelling
// racks or classes, one server after the other, must not double the space that they take. For the same
// reason a coded chunk that names no policy, as after a restore, keeps its code.
Verdict JudgeChunk(const Fleet& fleet, const pb::PolicyRecord& policy, const pb::ChunkRecord& chunk, ChunkFacts facts);

// Chunks that older versions wrote do not tell their blocks. Only for those `file_size` matters; 0: it is not known.
uint64_t DataBytes(const pb::ChunkRecord& chunk, uint64_t file_size);
// What a chunk with so much data takes on all disks in this form.
uint64_t DiskBytes(uint64_t bytes, Shape shape, uint32_t copies);
// How many machines may fail.
inline uint32_t FailuresSurvived(Shape shape, uint32_t copies) { return shape ? shape.m : std::max(1u, copies) - 1; }

}  // namespace shoal::meta
