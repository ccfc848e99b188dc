// AddressMemory: saves the metaserver addresses that a program has learned, for later programs on the same machine.
#pragma once

#include <optional>
#include <vector>

#include "common/os/detached_call.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Caches the metaservers' addresses in a file beside the cluster's key file, or else in a home directory
// (docs/internals/formats.md). The file also lists the configured addresses (`given`) from which they were learned. A
// program uses it only if it has the same key, and one of its own configured addresses is in either list. The file is
// only a hint: failures are ignored, and no call blocks for more than a second. Not thread-safe.
class AddressMemory {
 public:
  AddressMemory(const ClusterKey& key, std::vector<Address> given);
  ~AddressMemory();

  const std::vector<Address>& members() const { return members_; }
  // Saves the metaserver addresses that the primary has reported (just its own if it has no standbys). No file is
  // created if all of them are configured anyway. The file is written in the background.
  void Learn(const ClusterKey& key, const std::vector<Address>& members);

 private:
  const std::vector<Address> given_;
  std::vector<Address> members_;
  // The cluster key when `members_` was last read or saved; a new key requires saving again.
  ClusterKey::Secret secret_;
  std::optional<DetachedCall> writing_;
};

// Remembers the newest incarnation of the metadata that clients on this machine have seen. The incarnation is a number
// that rises with each restore from a backup. It is saved, only once the cluster has been restored, in a file beside
// the key file or else in a home directory.
class IncarnationMemory {
 public:
  explicit IncarnationMemory(const ClusterKey& key);
  ~IncarnationMemory();

  // Returns the newest incarnation saved for the cluster with this UUID, or 0 if none is known.
  uint32_t Of(const std::string& cluster) const { return cluster == known_.cluster ? known_.incarnation : 0; }
  // Returns the path of the file from which the incarnation was read.
  const std::string& path() const { return known_.path; }
  void Learn(const std::string& cluster, uint32_t incarnation);

 private:
  struct Known {
    std::string path, cluster;
    uint32_t incarnation = 0;
  };
  const std::string key_file_;
  Known known_;
  std::optional<DetachedCall> writing_;
};

}  // namespace shoal
