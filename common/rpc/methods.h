// Properties of RPC methods, for code that treats some methods differently. The table is in methods.cc.
#pragma once

#include <cstdint>

#include "common/proto/methods.pb.h"

namespace shoal {

// Flags that describe an RPC method; most methods have several. A new method needs a row in the table in methods.cc, or
// the build fails.
enum MethodTrait : uint32_t {
  // Begins a change of names, attributes or files, and is refused while the file system is read-only (except for an
  // OPEN that changes nothing). Methods that finish a change begun earlier (a write grant, a commit of a size) are not
  // refused.
  kChanges = 1 << 0,
  // Frees space, and so is still allowed if the file system is read-only merely because the metadata's disk is nearly
  // full, as long as half of that disk's reserved space is left.
  kFreesSpace = 1 << 1,
  // Changes the metadata in one transaction, which the metaserver may lose in a power cut. The client keeps the request
  // and its answer until the change is durable, and replays them (HAND_IN) if it was lost.
  kHandedIn = 1 << 2,
  // Served even while clients replay changes that the metaserver has lost, since it does not depend on those changes.
  kDuringHandIn = 1 << 3,
  // Gives the same result if it is executed a second time, in a new session.
  kRepeatable = 1 << 4,
  // Some requests of this method discard data (O_TRUNC, a smaller size, a hole). Check the request before repeating it:
  // another client may have written meanwhile.
  kMayDiscard = 1 << 5,
  // Used to flush the writes that a client has buffered. The client reserves some of its request slots for these
  // methods, since its other requests may be waiting for that flush and could occupy all slots.
  kWritesOut = 1 << 6,
  // Opens a file: its answer is an OpenResponse.
  kOpens = 1 << 7,
  // An order to a chunkserver: only the metaserver may give it.
  kOrder = 1 << 8,
  // Who may call the method, besides holders of the cluster key. kForClients: holders of a client key
  // (common/rpc/client_key.h) that is not just for monitoring. kForWriters: those of them whose key is not read-only.
  kForClients = 1 << 9,
  kForWriters = 1 << 10,
  // May be called on a snapshot (Caller.snapshot).
  kReadsSnapshots = 1 << 11,
  // Among client keys, only those with ClientRights.manage may call it. Set instead of kForClients and kForWriters.
  kForManagers = 1 << 12,
  // May be called with a monitoring key (ClientRights.monitor). Such keys may call no other methods.
  kForMonitors = 1 << 13,
};

// Returns the method's MethodTrait flags, or 0 for a method that this version does not know. Thread-safe, and as cheap
// as an array lookup.
uint32_t TraitsOf(pb::Method method);

inline bool HasTrait(pb::Method method, MethodTrait trait) { return (TraitsOf(method) & trait) != 0; }
// Returns whether some client key other than a monitoring key may call the method.
inline bool IsForClientKeys(pb::Method method) {
  return (TraitsOf(method) & (kForClients | kForWriters | kForManagers)) != 0;
}

}  // namespace shoal
