// The index by server: what stands there is a replica of its chunk's record.
#include "metaserver/check/invariants.h"

namespace shoal::meta {

Status CheckByServer(CheckRun& whole) {
  const auto check = [](CheckRun& run, const Key& key, const pb::ByServerRecord&) -> Status {
    TRY_ASSIGN(auto chunk, run.Get<pb::ChunkRecord>(ChunkKey(ChunkId(key.number(1)))));
    bool found = chunk && HasPiece(*chunk, [&](const pb::ReplicaRecord& r) { return r.server() == key.number(0); });
    if (found) return {};  // CheckChunks compares the rest
    run.Deletable("by_server", key, chunk ? "the chunk has no replica there" : "there is no such chunk");
    return {};
  };
  return ForEachInParts<pb::ByServerRecord>(whole, KeyKind::kByServer, check);
}

}  // namespace shoal::meta
