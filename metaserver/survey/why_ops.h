// WHY: what happened to a file, a chunk or a server, and because of what.
#pragma once

#include <set>

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/health.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Choices;

// Puts the story together from the journal, the choices of places, and the records. Namespace thread; owner:
// ChunkService.
class WhyOps : ChunkContext {
 public:
  WhyOps(const ChunkContext& context, const Choices& choices) : ChunkContext(context), choices_(choices) {}
  void Register();

 private:
  Task<Result<TxnId>> Why(CallInfo info, const pb::WhyRequest& request, pb::WhyResponse& response);
  Task<Status> OfServer(std::string server, pb::WhyResponse* response) const;
  Status OfFile(View& view, const pb::WhyRequest& request, pb::WhyResponse* response, std::set<uint64_t>* chunks) const;
  // Where it was placed, and how it is.
  void AddChunk(const PolicyTable& policies, const ClusterHealth& health, const PartSites& sites, ChunkId chunk,
                const pb::ChunkRecord& record, pb::WhyResponse* response) const;
  std::string WhyNotCopied(ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<void> AddEvents(FunctionRef<bool(const pb::Event&)> about, pb::WhyResponse* response) const;

  const Choices& choices_;
};

}  // namespace shoal::meta
