// Faults that hit a chunkserver's whole disk, for the random fault test `storm`.
#pragma once

#include <string>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// Mounts a new ext4 file system on a loop device at `directory`, so that a test can make that disk fail. Create it
// before the cluster. Needs root; otherwise mounted() is false.
class FailingDisk {
 public:
  explicit FailingDisk(std::string directory);
  ~FailingDisk();
  bool mounted() const { return mounted_; }

 private:
  std::string directory_;
  bool mounted_ = false;
};

// The functions below come in pairs. The first of a pair waits until every chunk has all its replicas, and injects a
// fault; it returns "", or else why it could not. The second heals the fault, and waits until the cluster is healthy
// again, since the test's other faults rely on full redundancy. Its errors fail the test.

// BlankDisk kills the chunkserver and empties its data directory. ReplaceBlankDisk starts it again, as a new server,
// and removes its old, dead entry from the cluster.
std::string BlankDisk(Cluster& cluster, const std::string& server);
void ReplaceBlankDisk(Cluster& cluster, const std::string& server);

// CopyDisk copies the chunkserver's data directory, with the server frozen (if `running`) or cleanly stopped, and then
// lets the server go on. PutBackCopy replaces the directory with that outdated copy, and restarts the server.
std::string CopyDisk(Cluster& cluster, const std::string& server, bool running);
void PutBackCopy(Cluster& cluster, const std::string& server, bool running);

// FailDisk makes the chunkserver's ext4, which must be a FailingDisk, read-only, as after a journal error. RepairDisk
// runs e2fsck on it, mounts it again, and restarts the server.
std::string FailDisk(Cluster& cluster, const std::string& server);
void RepairDisk(Cluster& cluster, const std::string& server);

}  // namespace shoal::test
