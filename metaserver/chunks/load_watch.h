// LoadWatch: tells the TransferScheduler what hardware there is, and how much of it clients use.
#pragma once

#include "common/rpc/rpc.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

// Reports the chunkservers' working disks and the clients' load to the TransferScheduler once a second. Namespace
// thread; owner: ChunkService.
class LoadWatch : ChunkContext {
 public:
  explicit LoadWatch(const ChunkContext& context) : ChunkContext(context) {}
  void Tick();  // call ten times a second

 private:
  SteadyTime looked_{};
  std::vector<ServerId> known_;  // the servers that were live at the last report
};

}  // namespace shoal::meta
