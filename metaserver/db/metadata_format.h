// MetadataFormat: the format number and the features that a program must support to use a file system's metadata.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace shoal::pb {
class ClusterRecord;
}

namespace shoal::meta {

// Returns the metadata features that this version supports. A feature is anything that a program without it would
// misread or destroy. The names are stored on disk, so they never change. A new one raises kWireVersion, since a
// standby that lacks it could not follow. Only tests add to the set, and only while no metaserver runs.
std::set<std::string>& KnownFeatures();
inline constexpr const char *kTrashFeature = "trash", *kQuotasFeature = "quotas", *kClonesFeature = "clones",
                            *kSnapshotsFeature = "snapshots", *kKeyRootsFeature = "key-roots",
                            *kPoliciesFeature = "policies", *kFeedsFeature = "change-feeds", *kOwnersFeature = "owners",
                            *kRetentionFeature = "snapshot-retention";

// The fields of the cluster record that stop an incompatible program from using the metadata. The format number, shown
// below, is for old programs that don't check feature names: they accept only 1 and 2.
//
//                   alone   with standbys
//   no features       1           2
//   some              3           4
//
// The parameter `what` names the metadata in error messages, as in "the metadata in DIR".
struct MetadataFormat {
  static constexpr uint32_t kNewest = 4;

  bool has_standbys = false;       // if true, a metaserver must not serve this metadata in standalone mode
  std::set<std::string> features;  // all features ever used; none is ever removed

  // Returns the format that `record` states. Fails with kNotSupported if the format number is too new or a feature is
  // unknown (the message names it), and with kCorrupt if number and features disagree.
  static Result<MetadataFormat> Of(const pb::ClusterRecord& record, std::string_view what);
  static Result<MetadataFormat> Parse(std::string_view record, std::string_view what);
  // CheckNumber fails if a format number is too new, and IsAlone returns whether it means "without standbys". Both
  // serve for a backup's header, which has the number but no feature names.
  static Status CheckNumber(uint32_t number, std::string_view what);
  static bool IsAlone(uint32_t number);

  uint32_t number() const;
  void WriteTo(pb::ClusterRecord* record) const;
};

}  // namespace shoal::meta
