// The state flags of a replica, and which uses of the replica each flag forbids. No I/O.
#pragma once

namespace shoal {

// Bit flags that describe a replica's state.
struct Standing {
  using Bits = unsigned;
  static constexpr Bits kUnwritten = 1;  // the replica has no file yet; its first write or a finished copy creates it
  static constexpr Bits kDropped = 2;
  // The metaserver has removed the replica from its chunk. The file is kept, but clients can't read or write it unless
  // a recovery, or a restore of the metadata, brings it back.
  static constexpr Bits kSetAside = 4;
  static constexpr Bits kBad = 8;  // the whole replica is unreliable, for example after a failed sync
  // Some blocks or metadata pages don't match their checksums. The rest is good, and the next recovery tries to repair
  // the replica.
  static constexpr Bits kDamaged = 16;
  static constexpr Bits kSuspect = 32;  // the file may have been replaced by an older copy of itself
  static constexpr Bits kPart = 64;     // it is a part of an erasure-coded chunk
};

enum class ReplicaUse {
  kOpen,     // open the file, or read it for a recovery
  kRead,     // read blocks with their checksums; whether the file is outdated is checked separately
  kAdmit,    // accept a new write
  kApply,    // carry out a write that was already accepted
  kSync,     // sync the file, for any reason
  kConfirm,  // tell a client that its writes are durable
  kScrub,
  kRecover,  // stop writes and raise the version, in a recovery
  kRecall,   // tell the metaserver that a replica removed from its chunk could be used again
};

// Returns the state flags that forbid `use`. Any one of them is enough.
constexpr Standing::Bits Obstacles(ReplicaUse use) {
  using S = Standing;
  switch (use) {
    case ReplicaUse::kOpen: return S::kDropped | S::kUnwritten;
    case ReplicaUse::kRead: return S::kDropped | S::kUnwritten | S::kSetAside;
    case ReplicaUse::kAdmit: return S::kDropped | S::kSetAside | S::kBad | S::kSuspect | S::kPart;
    case ReplicaUse::kApply: return S::kDropped | S::kSetAside;
    case ReplicaUse::kSync: return S::kDropped | S::kBad;
    case ReplicaUse::kConfirm: return S::kDropped | S::kUnwritten | S::kBad | S::kPart;
    case ReplicaUse::kScrub: return S::kDropped | S::kUnwritten | S::kSetAside | S::kBad;
    case ReplicaUse::kRecover: return S::kDropped | S::kBad | S::kPart;
    case ReplicaUse::kRecall: return S::kDropped | S::kUnwritten | S::kBad;
  }
  return ~0u;
}

}  // namespace shoal
