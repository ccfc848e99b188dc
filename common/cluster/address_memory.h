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
  // What the metaserver that serves has said; none if it has no standbys. Does not wait.
  void Learn(const ClusterKey& key, const std::vector<Address>& members);

 private:
  const std::vector<Address> given_;
  std::vector<Address> members_;
  ClusterKey::Secret secret_;  // for which they were read or written
  std::optional<DetachedCall> writing_;
};

}  // namespace shoal
