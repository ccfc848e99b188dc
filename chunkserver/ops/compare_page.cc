// COMPARE_REPLICAS: compares one range of this server's replicas with the metaserver's records.
#include "chunkserver/ops/service.h"
#include "common/cluster/compare_replicas.h"

namespace shoal {

Task<void> Service::ComparePage(Request request) {
  pb::CompareReplicasRequest message;
  Status ok = request.Parse(message);
  const ReplicaStore& store = *node_.store;
  if (ok && !store.inventory_ready()) ok = Fail(ErrorCode::kNotReady, "the list of replicas is still being read");
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  OnQueue compare(loop_, listings_, [&] {
    return CompareReplicas(message, [&store](ChunkId from, size_t max) { return store.ListFrom(from, max); });
  });
  const Result<pb::CompareReplicasResponse> response = co_await compare;
  if (response) {
    request.Answer(*response);
  } else {
    request.AnswerError(response.error());
  }
}

}  // namespace shoal
