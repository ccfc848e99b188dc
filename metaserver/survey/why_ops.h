// The WHY request, for `shoal why`: explains what has happened to a file, a chunk or a chunkserver, and why.
#pragma once

#include <set>

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/health.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Choices;

// Answers WHY from the event journal, the remembered reasons for placing chunks, and the metadata records. Namespace
// thread; owner: ChunkService.
class WhyOps : ChunkContext {
 public:
  WhyOps(const ChunkContext& context, const Choices& choices) : ChunkContext(context), choices_(choices) {}
  void Register();

 private:
  Task<Result<TxnId>> Why(CallInfo info, const pb::WhyRequest& request, pb::WhyResponse& response);
  Task<Status> OfServer(std::string server, pb::WhyResponse* response) const;
  Status OfFile(View& view, const pb::WhyRequest& request, pb::WhyResponse* response, std::set<uint64_t>* chunks) const;
  // Adds to `response` why the chunk was placed where it was, where its replicas or parts are now, and how safe it is.
  void AddChunk(const PolicyTable& policies, const ClusterHealth& health, const PartSites& sites, ChunkId chunk,
                const pb::ChunkRecord& record, pb::WhyResponse* response) const;
  std::string WhyNotCopied(ChunkId chunk, const pb::ChunkRecord& record) const;
  Task<void> AddEvents(FunctionRef<bool(const pb::Event&)> about, pb::WhyResponse* response) const;

  const Choices& choices_;
};

}  // namespace shoal::meta
