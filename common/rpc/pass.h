// Passes: the capabilities that a client with a client key (client_key.h) presents to chunkservers.
//
// The metaserver issues a pass with each chunk's location. It lets the holder of one client key read the chunk at this
// version, or write it through this chain of replicas. It is a keyed hash under a secret derived from the cluster key,
// so a chunkserver verifies it without asking anybody. It is valid for ten to twenty minutes, counted in epochs
// (kPassEpoch) of the metaserver's clock. Heartbeats tell chunkservers the current epoch, and which client keys are no
// longer valid (PassRules).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/proto/chunk.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {

inline constexpr Duration kPassEpoch = 600s;

// The client key and the chunk for which a pass (a capability for chunk access) is valid.
struct PassSubject {
  uint32_t serial = 0;  // serial number of the client's key
  ChunkId chunk;
  ChunkVersion version;
};
// The contents of a pass (a capability for chunk access): when it was issued, and what it allows.
struct PassTerms {
  uint32_t epoch = 0;  // when the pass was issued, in units of kPassEpoch
  bool reads = false;  // allows reading; without it, the chunk may only be synced and verified
};

// Returns the secrets that sign chunk access capabilities: one derived from each secret that `key` accepts.
std::vector<ClusterKey::Secret> PassSecrets(const ClusterKey& key);

std::string MakePass(const ClusterKey::Secret& secret, const PassSubject& subject, const PassTerms& terms);
// Returns a capability to write the chunk. `extent` must hold the write grant, and the replicas exactly as the client
// will get them.
std::string MakeWritePass(const ClusterKey::Secret& secret, const PassSubject& subject, const PassTerms& terms,
                          const pb::Extent& extent);

// Verifies the capability `pass` for `subject`, and fills in `terms`. Returns false unless it was signed with one of
// `secrets`.
bool OpenPass(const std::vector<ClusterKey::Secret>& secrets, const PassSubject& subject, std::string_view pass,
              PassTerms* terms);
// Verifies the write capability in `request`, which must be as the client sent it to the first replica of the chain.
bool OpenWritePass(const std::vector<ClusterKey::Secret>& secrets, const PassSubject& subject,
                   const pb::WriteChunkRequest& request, PassTerms* terms);

// Returns a signed statement that a chunkserver is at `address`. A client presents it when it asks another chunkserver
// to copy from there (WriteSource), because that server will connect to the address with the cluster key.
std::string MakePlaceProof(const ClusterKey::Secret& secret, uint32_t epoch, std::string_view address);
bool OpenPlaceProof(const std::vector<ClusterKey::Secret>& secrets, std::string_view address, std::string_view proof,
                    uint32_t* epoch);

}  // namespace shoal
