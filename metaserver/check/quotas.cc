// Checks that the stored usage of each quota, and of each user and group in it, equals the sum over the inodes that are
// charged to it.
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

// Recounts the usage of all quotas in one scan of the inodes, and compares it with the stored usage. This class
// identifies a quota by the inode number of its directory.
class UsageRecount {
 public:
  explicit UsageRecount(CheckRun& run) : run_(run) {}

  Status Run() {
    for (const auto& [directory, area] : run_.areas) {
      if (!area.has_quota()) continue;
      usage_[directory] = {};
      by_owner_ |= area.quota().has_owners();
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
    return by_owner_ ? CompareOwners() : Status();
  }

 private:
  Status Add(uint64_t id, const pb::InodeRecord& inode) {
    if (!IsPlaced(inode)) {
      for (uint64_t quota : inode.quotas()) {
        const auto found = by_id_.find(quota);
        if (found == by_id_.end()) continue;
        usage_[found->second].Add(Usage::Of(&inode));
        if (IsCountedByOwner(found->second)) AddToOwners(quota, inode, &owners_);
      }
      return {};
    }
    TRY_ASSIGN(const uint64_t quota, Nearest(inode.parent()));
    placed_[quota].Add(Usage::Of(&inode));
    if (by_owner_ && quota) AddToOwners(quota, inode, &placed_owners_);
    if (usage_.contains(id)) above_[id] = quota;
    return {};
  }

  // Returns the nearest directory at or above `directory` that has a quota, or 0 if there is none. The walk up stops at
  // any directory that was visited before, so it also ends at the root and in a cycle.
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

  bool IsCountedByOwner(uint64_t directory) const {
    const pb::QuotaRecord& quota = run_.areas.at(directory).quota();
    return quota.has_owners() && !quota.owners().counting();
  }

  Status CompareOwners() {
    for (const auto& [nearest, usage] : placed_owners_) {
      std::set<uint64_t> passed;
      for (uint64_t at = nearest.quota; at && passed.insert(at).second; at = above_[at]) {
        if (IsCountedByOwner(at)) owners_[{run_.areas.at(at).quota().id(), nearest.kind, nearest.owner}].Add(usage);
      }
    }
    // The number of owners that have their own limits, by quota and kind (user or group). Account::owner is 0 in the
    // keys.
    std::map<Account, uint64_t> exceptions;
    TRY(ForEach<pb::OwnerRecord>(run_, KeyKind::kOwner, [&](const Key& key, const pb::OwnerRecord& record) {
      const Account account = Account::Of(key);
      const auto directory = by_id_.find(account.quota);
      // Skip the owner records of a removed quota, which are being deleted in the background.
      if (directory == by_id_.end()) return Status();
      exceptions[{account.quota, account.kind}] += record.has_limits();
      if (IsCountedByOwner(directory->second)) CompareOwner(account, Usage::Of(record), owners_[account]);
      owners_.erase(account);
      return Status();
    }));
    for (const auto& [account, usage] : owners_) CompareOwner(account, {}, usage);
    for (const auto& [quota, directory] : by_id_) {
      for (const Account& kind : OwnersIn(quota, 0, 0)) CompareExceptions(directory, kind.kind, exceptions[kind]);
    }
    return {};
  }

  void CompareOwner(const Account& account, const Usage& stored, const Usage& found) {
    if (stored == found) return;
    run_.Recount<pb::OwnerRecord>("quotas", account.key(),
                                  fmt::format("it counts {} inodes with {} bytes, but there are {} with {}",
                                              stored.files, stored.bytes, found.files, found.bytes),
                                  [found](auto& r) {
                                    r.set_bytes(found.bytes);
                                    r.set_files(found.files);
                                  });
  }

  void CompareExceptions(uint64_t directory, pb::OwnerKind kind, uint64_t found) {
    const uint64_t stored = RulesFor(run_.areas.at(directory).quota(), kind).exceptions();
    if (stored == found) return;
    run_.Recount<pb::AreaRecord>(
        "quotas", AreaKey(InodeId(directory)),
        fmt::format("its quota counts {} owners with limits of their own, but there are {}", stored, found),
        [kind, found](auto& r) {
          pb::OwnerQuotas* owners = r.mutable_quota()->mutable_owners();
          (kind == pb::OWNER_USER ? owners->mutable_users() : owners->mutable_groups())->set_exceptions(found);
        });
  }

  CheckRun& run_;
  bool by_owner_ = false;  // whether any quota counts usage per user and group
  OwnerSums owners_;
  // Usage per user and group, with each inode added only to its nearest quota and not to the enclosing ones. In these
  // keys, Account::quota is the inode number of that quota's directory.
  OwnerSums placed_owners_;
  std::map<uint64_t, Usage> usage_;
  // Usage by quota directory, with each inode added only to its nearest quota and not to the enclosing ones.
  std::map<uint64_t, Usage> placed_;
  std::unordered_map<uint64_t, uint64_t> by_id_, above_, nearest_;
};

}  // namespace

Status CheckQuotas(CheckRun& run) { return UsageRecount(run).Run(); }

}  // namespace shoal::meta
