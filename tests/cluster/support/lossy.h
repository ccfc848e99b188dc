// Servers of a test's cluster on file systems that forget what was not synced (tests/fault/lossyfs).
#pragma once

#include <map>
#include <memory>
#include <string>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {

// Moves the directories of a cluster's servers onto such file systems, and cuts their power. Made while the cluster
// runs, it is stopped meanwhile; destroyed before the cluster, which it stops. Owner: the test; one thread. Failures
// fail the test.
class LossyDisks {
 public:
  LossyDisks(Cluster& cluster, const std::vector<std::string>& servers);
  ~LossyDisks();

  // kill -9 of these servers, as close together as can be; then their disks forget. `how`: "none", "random", "prefix".
  void Cut(const std::vector<std::string>& servers, const std::string& how, uint64_t seed);
  // No call to a server's disk returns, or all do again.
  void Hang(const std::string& server, bool hangs);
  // With this errno; 0: no more.
  void FailWrites(const std::string& server, int error);

 private:
  void PutOn(const std::string& server);
  Cluster& cluster_;
  std::map<std::string, std::unique_ptr<Process>> mounts_;
};

}  // namespace shoal::test
