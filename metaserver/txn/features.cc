#include "metaserver/txn/features.h"

#include <algorithm>

#include "metaserver/db/metadata_format.h"

namespace shoal::meta {

Status UseFeature(View& view, const std::string& name) {
  CHECK(KnownFeatures().contains(name));
  TRY_ASSIGN(const pb::ClusterRecord* cluster, view.Get<pb::ClusterRecord>(ClusterKeyOf()));
  if (!cluster) return Fail(ErrorCode::kCorrupt, "the metadata has no cluster record");
  if (std::ranges::count(cluster->features(), name) > 0) return {};
  TRY_ASSIGN(MetadataFormat format, MetadataFormat::Of(*cluster, "the metadata"));
  format.features.insert(name);
  format.WriteTo(view.Mutable<pb::ClusterRecord>(ClusterKeyOf()));
  view.AnswerWhenDurable();
  return {};
}

}  // namespace shoal::meta
