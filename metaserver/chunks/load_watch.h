// LoadWatch: tells the TransferScheduler what hardware there is, and how much of it clients use.
#pragma once

#include "common/rpc/rpc.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

// Namespace thread; owner: ChunkService.
class LoadWatch : ChunkContext {
 public:
  explicit LoadWatch(const ChunkContext& context) : ChunkContext(context) {}
  void Tick();  // ten times a second

 private:
  SteadyTime looked_{};
  std::vector<ServerId> known_;  // at the last look
};

}  // namespace shoal::meta
