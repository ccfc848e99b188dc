#include "metaserver/txn/features.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/proto/standby.pb.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

// Fails unless every standby is known to support the feature. A standby without it would exit, and one of release 0.1
// would take over without checking the metadata's format.
Status ExpectMembersHave(const std::string& name, const Primacy& primacy) {
  pb::StandbyStatusResponse status;
  primacy.Fill(&status);
  for (const pb::MemberStatus& one : status.members()) {
    if (FeatureLevelOf(one.condition()) >= KnownFeatures().at(name)) continue;
    return Fail(
        ErrorCode::kNotSupported,
        fmt::format(
            "standby {} is down, or of a version without the feature '{}': start it with the primary's release, or remove it",
            one.member().name(), name));
  }
  return {};
}

}  // namespace

Status UseFeature(View& view, const std::string& name, const Primacy* primacy) {
  CHECK(KnownFeatures().contains(name));
  TRY_ASSIGN(const pb::ClusterRecord* cluster, view.Get<pb::ClusterRecord>(ClusterKeyOf()));
  if (!cluster) return Fail(ErrorCode::kCorrupt, "the metadata has no cluster record");
  if (std::ranges::count(cluster->features(), name) > 0) return {};
  if (primacy) {
    TRY(ExpectMembersHave(name, *primacy));
  }
  TRY_ASSIGN(MetadataFormat format, MetadataFormat::Of(*cluster, "the metadata"));
  format.features.insert(name);
  format.WriteTo(view.Mutable<pb::ClusterRecord>(ClusterKeyOf()));
  view.AnswerWhenDurable();
  return {};
}

}  // namespace shoal::meta
