// What each RPC method is, for whoever treats some methods differently. The table is methods.cc.
#pragma once

#include <cstdint>

#include "common/proto/methods.pb.h"

namespace shoal {

// What a method can be; most are several. A new method gets its row in the table, or it does not compile.
enum MethodTrait : uint32_t {
  // Begins a change of names, attributes or files: refused while the file system is read-only. What ends a change that
  // was begun before that (a grant, a commit of a size) is not.
  kChanges = 1 << 0,
  // Gives space back: allowed while the file system is read-only only because the metadata's disk is nearly full.
  kFreesSpace = 1 << 1,
  // Changes the metadata in one transaction, which a power cut of the metaserver may take. The client keeps the request
  // and its answer until they are durable, and hands them in (HAND_IN) when they were lost.
  kHandedIn = 1 << 2,
  // Served while requests are handed in: does not depend on what is still missing.
  kDuringHandIn = 1 << 3,
  // Done a second time, in a new session, it gives the same result.
  kRepeatable = 1 << 4,
  // Some requests discard data (O_TRUNC, a smaller size, a hole). Look at the request before it is repeated: another
  // client may have written meanwhile.
  kMayDiscard = 1 << 5,
  // Part of writing out what a lease covers. Others may wait for that, so it never waits for their requests.
  kWritesOut = 1 << 6,
  // Opens a file: its answer is an OpenResponse.
  kOpens = 1 << 7,
  // An order to a chunkserver: only the metaserver may give it.
  kOrder = 1 << 8,
  // Who may call it. Neither: only who has the cluster's key. kForClients: also clients with a key of their own
  // (common/rpc/client_key.h). kForWriters: those, too, unless their key is read-only.
  kForClients = 1 << 9,
  kForWriters = 1 << 10,
  // May be asked of a snapshot (Caller.snapshot).
  kReadsSnapshots = 1 << 11,
  // In place of kForClients and kForWriters: for client keys with ClientRights.manage.
  kForManagers = 1 << 12,
  // For client keys with ClientRights.monitor, which may call no others.
  kForMonitors = 1 << 13,
};

// Its traits, ORed; none for a number that this version does not know. Any thread; as cheap as a look into an array.
uint32_t TraitsOf(pb::Method method);

inline bool HasTrait(pb::Method method, MethodTrait trait) { return (TraitsOf(method) & trait) != 0; }
// Whether any kind of client key for files may call it.
inline bool IsForClientKeys(pb::Method method) {
  return (TraitsOf(method) & (kForClients | kForWriters | kForManagers)) != 0;
}

}  // namespace shoal
