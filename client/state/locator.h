// Locator: where the chunks of a file are.
#pragma once

#include "client/state/core.h"

namespace shoal::client {

// The metaserver's calls that fill the files' caches of locations (InodeState::locations). Owner: EngineImpl; lives on
// its loop. Errors: the metaserver's.
class Locator {
 public:
  explicit Locator(Core& core) : core_(core) {}

  // Null: it is not known, or can't be relied on.
  LocationPtr Known(const InodeState& state, uint64_t index) const;
  // As it is known, or asked for.
  Task<Result<LocationPtr>> Find(StatePtr state, uint64_t index);
  // Asks anew.
  Task<Result<LocationPtr>> Refetch(StatePtr state, uint64_t index);
  // Asks for what is not known of `count` chunks from `first` on.
  Task<Status> Prefetch(StatePtr state, uint64_t first, uint64_t count);
  // A location with a write grant; the chunk is allocated if it was a hole. `count`: with those that follow.
  Task<Result<LocationPtr>> Grant(StatePtr state, uint64_t index, uint32_t count = 1);
  // A server did not do its work: answers when the metaserver has looked into it and the chunk can be used again.
  Task<Result<LocationPtr>> Report(StatePtr state, uint64_t index, LocationPtr location, ServerId server,
                                   ErrorCode reason, bool for_write);
  // Takes what an answer said of a chunk.
  LocationPtr Put(InodeState& state, const pb::Extent& extent);
  // Has the version of an `unfenced` chunk raised: that levels its replicas, and they refuse what is still on its way.
  Task<Status> Fence(StatePtr state, ChunkWriterPtr writer);

 private:
  Task<Status> Fetch(StatePtr state, uint64_t first, uint64_t count);
  Core& core_;
};

}  // namespace shoal::client
