// Quotas: the usage of each is that of the inodes that it counts.
#include <fmt/format.h>

#include <set>
#include <unordered_map>

#include "metaserver/check/invariants.h"
#include "metaserver/namespace/usage.h"

namespace shoal::meta {
namespace {

constexpr size_t kDirectoriesCached = 1'000'000;

std::string UsageText(const Usage& usage) {
  return fmt::format("{} inodes ({} directories) with {} bytes ({} allocated, {} outside files)", usage.files,
                     usage.directories, usage.bytes, usage.allocated_bytes, usage.other_bytes);
}

// One pass over the inodes. Quotas are known by their directories here.
class UsageRecount {
 public:
  explicit UsageRecount(CheckRun& run) : run_(run) {}

  Status Run() {
    for (const auto& [directory, area] : run_.areas) {
      if (!area.has_quota()) continue;
      usage_[directory] = {};
      if (area.quota().id() == 0 || !by_id_.emplace(area.quota().id(), directory).second)
        run_.Problem("ids", AreaKey(InodeId(directory)), "its quota has no number of its own", kNext);
    }
    if (usage_.empty()) return {};
    TRY(ForEach<pb::InodeRecord>(run_, KeyKind::kInode, [this](const Key& key, const pb::InodeRecord& inode) {
      return key.number(0) == kRootInode.value ? Status() : Add(key.number(0), inode);
    }));
    for (const auto& [nearest, usage] : placed_) {
      std::set<uint64_t> passed;
      for (uint64_t at = nearest; at && passed.insert(at).second; at = above_[at]) usage_[at].Add(usage);
    }
    for (const auto& [directory, usage] : usage_) Compare(directory, usage);
    return {};
  }

 private:
  Status Add(uint64_t id, const pb::InodeRecord& inode) {
    if (!IsPlaced(inode)) {
      for (uint64_t quota : inode.quotas()) {
        if (const auto found = by_id_.find(quota); found != by_id_.end()) usage_[found->second].Add(Usage::Of(&inode));
      }
      return {};
    }
    TRY_ASSIGN(const uint64_t quota, Nearest(inode.parent()));
    placed_[quota].Add(Usage::Of(&inode));
    if (usage_.contains(id)) above_[id] = quota;
    return {};
  }

  // 0: none. The way up ends at a directory that was met before, and so at the root or in a cycle.
  Result<uint64_t> Nearest(uint64_t directory) {
    if (nearest_.size() > kDirectoriesCached) nearest_.clear();
    std::vector<uint64_t> way;
    while (!usage_.contains(directory) && nearest_.try_emplace(directory, 0).second) {
      way.push_back(directory);
      TRY_ASSIGN(const auto inode, run_.Get<pb::InodeRecord>(InodeKey(InodeId(directory))));
      if (inode) directory = inode->parent();
    }
    const uint64_t quota = usage_.contains(directory) ? directory : nearest_[directory];
    for (uint64_t passed : way) nearest_[passed] = quota;
    return quota;
  }

  void Compare(uint64_t directory, const Usage& found) {
    const pb::QuotaRecord& quota = run_.areas.at(directory).quota();
    if (quota.counting() || Usage::Of(quota.usage()) == found) return;
    run_.Recount<pb::AreaRecord>(
        "quotas", AreaKey(InodeId(directory)),
        fmt::format("its quota counts {}, but there are {}", UsageText(Usage::Of(quota.usage())), UsageText(found)),
        [found](auto& r) {
          r.mutable_quota()->clear_usage();
          found.AddTo(r.mutable_quota()->mutable_usage());
        });
  }

  CheckRun& run_;
  std::map<uint64_t, Usage> usage_;
  std::map<uint64_t, Usage> placed_;  // by the nearest quota only
  std::unordered_map<uint64_t, uint64_t> by_id_, above_, nearest_;
};

}  // namespace

Status CheckQuotas(CheckRun& run) { return UsageRecount(run).Run(); }

}  // namespace shoal::meta
