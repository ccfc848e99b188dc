// AddressMemory: the metaservers' addresses that this machine has learned, for programs that start later.
#pragma once

#include <optional>
#include <vector>

#include "common/os/detached_call.h"
#include "common/rpc/rpc.h"

namespace shoal {

// They are in a file beside the key, or else in a home directory (docs/internals/formats.md). They count only with the
// same key, for a program that was given one of them, or an address that has led to them. The file is a hint: failures
// are ignored, and no call waits for more than a second. One thread.
class AddressMemory {
 public:
  AddressMemory(const ClusterKey& key, std::vector<Address> given);
  ~AddressMemory();

  const std::vector<Address>& members() const { return members_; }
  // What the metaserver that serves has said; its own address if it has no standbys. Does not wait.
  void Learn(const ClusterKey& key, const std::vector<Address>& members);

 private:
  const std::vector<Address> given_;
  std::vector<Address> members_;
  ClusterKey::Secret secret_;  // for which they were read or written
  std::optional<DetachedCall> writing_;
};

// The newest incarnation of the metadata that this machine's clients have met, if the cluster was ever restored. It is
// kept like the addresses, in a file of its own.
class IncarnationMemory {
 public:
  explicit IncarnationMemory(const ClusterKey& key);
  ~IncarnationMemory();

  // Of that cluster; 0: none is known.
  uint32_t Of(const std::string& cluster) const { return cluster == known_.cluster ? known_.incarnation : 0; }
  // The file that says so.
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
