// Faults of the storm that take a chunkserver's whole disk.
#pragma once

#include <string>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// Gives a data directory an ext4 of its own on a loop device; to be made before the cluster is. Needs root.
class FailingDisk {
 public:
  explicit FailingDisk(std::string directory);
  ~FailingDisk();
  bool mounted() const { return mounted_; }

 private:
  std::string directory_;
  bool mounted_ = false;
};

// Each begins with a cluster that has all its copies, and its healing waits for them again: the storm's other faults
// count on that. The first of each pair gives "" when it has struck, else why it could not. Failures of the second fail
// the test.

// The server dies, and comes back with an empty directory. The one that it was is removed.
std::string BlankDisk(Cluster& cluster, const std::string& server);
void ReplaceBlankDisk(Cluster& cluster, const std::string& server);

// The directory is copied, `running` or after a clean stop, and the server goes on. Later the copy is put back.
std::string CopyDisk(Cluster& cluster, const std::string& server, bool running);
void PutBackCopy(Cluster& cluster, const std::string& server, bool running);

// The FailingDisk turns read-only, as after an error of its journal. Later it is checked, and mounted again.
std::string FailDisk(Cluster& cluster, const std::string& server);
void RepairDisk(Cluster& cluster, const std::string& server);

}  // namespace shoal::test
