// No replica that a record has is ordered to be dropped, or kept aside as unknown.
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

// The keys of `kind` name a replica by server, chunk and instance.
template <typename T>
Status CheckNotInRecord(CheckRun& run, KeyKind kind, const char* check, const char* what) {
  return ForEach<T>(run, kind, [&](const Key& key, const T&) -> Status {
    TRY_ASSIGN(auto chunk, run.Get<pb::ChunkRecord>(ChunkKey(ChunkId(key.number(1)))));
    auto is_named = [&](const pb::ReplicaRecord& r) {
      return r.server() == key.number(0) && r.instance() == key.number(2);
    };
    if (chunk && HasPiece(*chunk, is_named)) run.Deletable(check, key, what);
    return {};
  });
}

}  // namespace

Status CheckOrders(CheckRun& run) {
  TRY(CheckNotInRecord<pb::DropRecord>(run, KeyKind::kDrop, "drops",
                                       "a replica that its chunk still uses is queued for deletion"));
  return CheckNotInRecord<pb::UnknownRecord>(run, KeyKind::kUnknown, "unknown",
                                             "it is listed as unknown, but its chunk uses it");
}

}  // namespace shoal::meta
