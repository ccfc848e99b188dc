// Salvage: copies replicas that the metadata does not know into local files.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/proto/admin.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::cli {

// Each chunk becomes one file, named by its id. A chunk does not know its file's size, so zeros at its end are left
// out. On a command's stack; the calls block.
class Salvage {
 public:
  // `addresses`: of the chunkservers, by their numbers.
  Salvage(const ClusterKey& key, std::map<uint32_t, std::string> addresses);
  ~Salvage();

  // Copies the newest of one chunk's replicas that can be read, and returns the file's path. Never overwrites a file,
  // and returns one that is there as it is.
  Result<std::string> Copy(std::vector<pb::UnknownReplica> replicas, const std::string& directory);

 private:
  Task<Result<std::string>> Read(pb::UnknownReplica replica);

  EventLoop loop_{"salvage"};
  RpcContext context_;
  std::map<uint32_t, std::string> addresses_;
  std::map<uint32_t, Channel> channels_;
};

}  // namespace shoal::cli
