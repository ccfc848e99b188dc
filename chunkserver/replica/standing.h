// What may be done with a replica, by its state. Pure.
#pragma once

namespace shoal {

// Facts about a replica, as bits.
struct Standing {
  using Bits = unsigned;
  static constexpr Bits kUnwritten = 1;  // its first write, or the end of a copy, will make its file
  static constexpr Bits kDropped = 2;
  static constexpr Bits kSetAside = 4;  // it has left its chunk, until a recovery raises it
  static constexpr Bits kBad = 8;       // no longer to be trusted
  // In places it does not match its checksums. The rest is right, and the next recovery makes it whole.
  static constexpr Bits kDamaged = 16;
  static constexpr Bits kSuspect = 32;  // it may be an old copy
  static constexpr Bits kPart = 64;     // of a coded chunk
};

enum class ReplicaUse {
  kOpen,     // also a read by a recovery
  kRead,     // each block has its checksum; whether it is current, Trust says after the read
  kAdmit,    // a new write
  kApply,    // one that was admitted
  kSync,     // for any reason
  kConfirm,  // to a client, that its writes are durable
  kScrub,
  kRecover,  // freeze and raise
  kRecall,   // as a retired replica
};

// The facts of which each forbids that use.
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
