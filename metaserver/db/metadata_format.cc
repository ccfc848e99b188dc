#include "metaserver/db/metadata_format.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "common/base/printable.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kAlone = 1, kWithStandbys = 2, kAloneWithFeatures = 3, kWithStandbysAndFeatures = 4;
static_assert(MetadataFormat::kNewest == kWithStandbysAndFeatures);

}  // namespace

std::set<std::string>& KnownFeatures() {
  static std::set<std::string> known{kTrashFeature,     kQuotasFeature,   kClonesFeature,
                                     kSnapshotsFeature, kKeyRootsFeature, kPoliciesFeature,
                                     kFeedsFeature,     kOwnersFeature,   kRetentionFeature};
  return known;
}

Result<MetadataFormat> MetadataFormat::Of(const pb::ClusterRecord& record, std::string_view what) {
  TRY(CheckNumber(record.format(), what));
  MetadataFormat format{.has_standbys = !IsAlone(record.format()),
                        .features = {record.features().begin(), record.features().end()}};
  std::vector<std::string> lacking;
  for (const std::string& name : format.features) {
    if (!KnownFeatures().contains(name)) lacking.push_back("'" + Printable(name) + "'");
  }
  if (!lacking.empty()) {
    return Fail(ErrorCode::kNotSupported,
                fmt::format("{} uses the feature{} {}, which this version lacks: use a newer version", what,
                            lacking.size() == 1 ? "" : "s", fmt::join(lacking, ", ")));
  }
  if (format.number() == record.format()) return format;
  return Fail(ErrorCode::kCorrupt,
              fmt::format("{} is damaged: its format {} does not match its features; restore a backup that is whole",
                          what, record.format()));
}

Result<MetadataFormat> MetadataFormat::Parse(std::string_view record, std::string_view what) {
  pb::ClusterRecord parsed;
  if (parsed.ParseFromArray(record.data(), static_cast<int>(record.size()))) return Of(parsed, what);
  return Fail(ErrorCode::kCorrupt, fmt::format("the cluster record of {} can't be parsed", what));
}

Status MetadataFormat::CheckNumber(uint32_t number, std::string_view what) {
  if (number <= kNewest) return {};
  return Fail(ErrorCode::kNotSupported,
              fmt::format("{} has format {}, but this version supports formats up to {}: use a newer version", what,
                          number, kNewest));
}

bool MetadataFormat::IsAlone(uint32_t number) { return number == kAlone || number == kAloneWithFeatures; }

uint32_t MetadataFormat::number() const {
  if (features.empty()) return has_standbys ? kWithStandbys : kAlone;
  return has_standbys ? kWithStandbysAndFeatures : kAloneWithFeatures;
}

void MetadataFormat::WriteTo(pb::ClusterRecord* record) const {
  record->set_format(number());
  record->mutable_features()->Assign(features.begin(), features.end());
}

}  // namespace shoal::meta
