// MetadataFormat: what a program must know to use a file system's metadata.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal::pb {
class ClusterRecord;
}

namespace shoal::meta {

// The features that this version has, each with the first feature level whose programs have it. A feature is whatever
// a program without it would misread or destroy. Names are stored, so they never change. Only tests add to it, while
// no metaserver runs.
std::map<std::string, uint32_t>& KnownFeatures();
inline constexpr uint32_t kFeatureLevel = 4;
// Of another metaserver, by its MemberCondition or JoinStandbyRequest. Up to 2, the level is the version of the
// standbys' protocol.
template <typename Member>
uint32_t FeatureLevelOf(const Member& member) {
  return member.feature_level() ? member.feature_level() : member.protocol();
}
inline constexpr const char *kTrashFeature = "trash", *kQuotasFeature = "quotas", *kClonesFeature = "clones",
                            *kSnapshotsFeature = "snapshots", *kKeyRootsFeature = "key-roots",
                            *kPoliciesFeature = "policies", *kFeedsFeature = "change-feeds", *kOwnersFeature = "owners",
                            *kRetentionFeature = "snapshot-retention";

// The part of the cluster record that keeps the wrong programs away. Its number is for those that know no features by
// name: they take 1 and 2 only.
//
//                   alone   with standbys
//   no features       1           2
//   some              3           4
//
// A plain value. In errors `what` is the subject: "the metadata in DIR".
struct MetadataFormat {
  static constexpr uint32_t kNewest = 4;

  bool has_standbys = false;       // so no program may serve it alone
  std::set<std::string> features;  // that were ever used; none is taken away

  // kNotSupported: a newer number, or features that this version lacks, which are named. kCorrupt.
  static Result<MetadataFormat> Of(const pb::ClusterRecord& record, std::string_view what);
  static Result<MetadataFormat> Parse(std::string_view record, std::string_view what);
  // These two for a backup's header, which has the number only.
  static Status CheckNumber(uint32_t number, std::string_view what);
  static bool IsAlone(uint32_t number);

  uint32_t number() const;
  // Members with a lower feature level lack one of the features.
  uint32_t least_level() const;
  void WriteTo(pb::ClusterRecord* record) const;
};

}  // namespace shoal::meta
