#include "metaserver/chunks/kept.h"

namespace shoal::meta {

void KeepForBackups(View& view, ChunkId chunk, const pb::ChunkRecord& record, const pb::ReplicaRecord& piece) {
  auto* kept = view.Put<pb::UnknownRecord>(UnknownKey(ServerId(piece.server()), chunk, InstanceId(piece.instance())));
  kept->set_version(record.version());
  kept->set_since_ns(view.now_ns());
  kept->set_until_ns(record.keep_until_ns());
  kept->set_why(static_cast<uint32_t>(KeptBecause::kForBackup));
}

Result<bool> IsKeptAs(View& view, ServerId server, ChunkId chunk, InstanceId instance, KeptBecause why) {
  TRY_ASSIGN(const pb::UnknownRecord* kept, view.Get<pb::UnknownRecord>(UnknownKey(server, chunk, instance)));
  return kept && kept->why() == static_cast<uint32_t>(why);
}

}  // namespace shoal::meta
