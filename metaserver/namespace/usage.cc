#include "metaserver/namespace/usage.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/clock.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/quota_limits.h"

namespace shoal::meta {
namespace {

UsageChange& ChangeOf(std::vector<UsageChange>* changes, const Account& account) {
  const auto found = std::ranges::find(*changes, account, &UsageChange::account);
  return found != changes->end() ? *found : changes->emplace_back(UsageChange{.account = account});
}

// Calls `each` for every account in `quota` that the inode is charged to: the quota itself and, if it counts by owner,
// the inode's user and group.
template <typename Each>
void ForEachAccount(const View& view, uint64_t quota, const pb::InodeRecord& inode, Each each) {
  each(Account{quota});
  if (view.areas().QuotaOf(quota).has_owners()) std::ranges::for_each(OwnersIn(quota, inode.uid(), inode.gid()), each);
}

Status CountInode(View& view, const pb::InodeRecord* before, pb::InodeRecord* now, std::vector<UsageChange>* changes) {
  const Usage lost = Usage::Of(before), gained = Usage::Of(now);
  const bool stays = before && now && before->parent() == now->parent() && IsPlaced(*before) == IsPlaced(*now);
  const bool chowns = before && now && (before->uid() != now->uid() || before->gid() != now->gid());
  if (stays && lost == gained && !chowns) return {};
  Quotas from;
  if (before) {
    TRY_ASSIGN(from, QuotasOf(view, *before, When::kBefore));
  }
  for (uint64_t quota : from)
    ForEachAccount(view, quota, *before, [&](const Account& one) { ChangeOf(changes, one).usage.Add(lost, -1); });
  if (!now) return {};

  if (IsPlaced(*now)) now->clear_quotas();
  else if (before) now->mutable_quotas()->Assign(from.begin(), from.end());
  Quotas to = from;
  if (!stays) {
    TRY_ASSIGN(to, QuotasOf(view, *now));
  }
  if (S_ISDIR(now->mode()) && before && IsPlaced(*before) && from != to)
    return Fail(ErrorCode::kCrossDevice, "a directory can't be moved into or out of a quota: copy it, as mv does");
  const bool unlinks = before && now->nlink() < before->nlink();
  for (uint64_t quota : to) {
    ForEachAccount(view, quota, *now, [&](const Account& one) {
      UsageChange& change = ChangeOf(changes, one);
      change.usage.Add(gained);
      change.unlinks |= unlinks && std::ranges::count(from, quota) == 0;
      change.orphans |= unlinks && now->nlink() == 0 && gained.files > 0;
      change.chowns |= chowns && one.is_owner();
    });
  }
  return {};
}

}  // namespace

Usage Usage::Of(const pb::InodeRecord* inode) {
  if (!inode || inode->trash().dormant()) return {};
  Usage usage{.files = 1,
              .directories = S_ISDIR(inode->mode()),
              .allocated_bytes = static_cast<int64_t>(AllocatedBytes(*inode))};
  (S_ISREG(inode->mode()) ? usage.bytes : usage.other_bytes) = static_cast<int64_t>(inode->size());
  return usage;
}

Usage Usage::Of(const pb::Usage& stored) {
  return {stored.bytes(),           stored.files(),       stored.directories(),
          stored.allocated_bytes(), stored.other_bytes(), stored.excess()};
}

void Usage::Add(const Usage& other, int sign) {
  __extension__ using Wide = __int128;
  constexpr Wide kUnit = Wide{1} << 62;
  const Wide total = bytes + excess * kUnit + sign * (other.bytes + other.excess * kUnit);
  const auto units = static_cast<int64_t>(total / kUnit);
  excess = units - std::clamp<int64_t>(units, -1, 1);
  bytes = static_cast<int64_t>(total - excess * kUnit);
  for (const auto sum : {&Usage::files, &Usage::directories, &Usage::allocated_bytes, &Usage::other_bytes}) {
    const uint64_t term = static_cast<uint64_t>(sign) * static_cast<uint64_t>(other.*sum);
    this->*sum = static_cast<int64_t>(static_cast<uint64_t>(this->*sum) + term);
  }
}

void Usage::AddTo(pb::Usage* stored) const {
  Usage sum = Of(*stored);
  sum.Add(*this);
  stored->set_bytes(sum.bytes);
  stored->set_excess(sum.excess);
  stored->set_files(sum.files);
  stored->set_directories(sum.directories);
  stored->set_allocated_bytes(sum.allocated_bytes);
  stored->set_other_bytes(sum.other_bytes);
}

void Usage::AddTo(pb::OwnerRecord* stored) const {
  Usage sum = Of(*stored);
  sum.Add(*this);
  stored->set_bytes(sum.bytes);
  stored->set_excess(sum.excess);
  stored->set_files(sum.files);
}

void AddToOwners(uint64_t quota, const pb::InodeRecord& inode, OwnerSums* sums) {
  for (const Account& account : OwnersIn(quota, inode.uid(), inode.gid()))
    (*sums)[account].Add(Usage::Of(&inode).ForOwner());
}

Status AddUsage(View& view, const Account& account, const Usage& usage) {
  if ((account.is_owner() ? usage.ForOwner() : usage) == Usage()) return {};
  if (account.is_owner()) return ChangeOwner(view, account, [&](pb::OwnerRecord& record) { usage.AddTo(&record); });
  pb::AreaRecord* area = view.MutableArea(view.areas().quotas().at(account.quota));
  if (!area || !area->has_quota()) return {};
  RollSamples(area->mutable_quota(), WallClock());
  usage.AddTo(area->mutable_quota()->mutable_usage());
  return {};
}

Result<Quotas> QuotasIn(View& view, InodeId directory, When when) {
  Quotas quotas;
  if (view.areas().quotas().empty()) return quotas;
  TRY(WalkUp(view, when, directory, [&](InodeId id, const pb::InodeRecord& record) {
    const Area* area = record.is_area() ? view.areas().Find(id) : nullptr;
    if (area && area->record.has_quota()) quotas.push_back(area->record.quota().id());
    return true;
  }));
  return quotas;
}

Result<Quotas> QuotasOf(View& view, const pb::InodeRecord& inode, When when) {
  if (IsPlaced(inode)) return QuotasIn(view, InodeId(inode.parent()), when);
  Quotas quotas(inode.quotas().begin(), inode.quotas().end());
  std::erase_if(quotas, [&](uint64_t id) { return !view.areas().quotas().contains(id); });
  return quotas;
}

Result<Quotas> QuotasAt(View& view, InodeId id, const pb::InodeRecord& inode) {
  return S_ISDIR(inode.mode()) ? QuotasIn(view, id) : QuotasOf(view, inode);
}

Status CheckCounted(View& view, InodeId file, InodeId from, InodeId to) {
  if (view.areas().quotas().empty() || view.prepaid() || from == to) return {};
  TRY_ASSIGN(const pb::InodeRecord* now, view.GetInode(file));
  TRY_ASSIGN(const pb::InodeRecord* before, view.GetBefore<pb::InodeRecord>(InodeKey(file)));
  TRY_ASSIGN(const Quotas counting, QuotasOf(view, IsPlaced(*now) ? *now : *before));
  TRY_ASSIGN(const Quotas left, QuotasIn(view, from));
  TRY_ASSIGN(const Quotas entered, QuotasIn(view, to));
  for (uint64_t quota : entered) {
    if (std::ranges::count(counting, quota) + std::ranges::count(left, quota) == 0)
      return Fail(ErrorCode::kCrossDevice, "a hard link from outside would bypass the quota: copy the file");
  }
  return {};
}

Result<std::vector<UsageChange>> CountUsage(View& view) {
  std::vector<UsageChange> changes;
  if (view.areas().quotas().empty()) return changes;
  for (const RecordChange& change : view.changes()) {
    if (change.key.kind() != KeyKind::kInode) continue;
    TRY(CountInode(view, static_cast<const pb::InodeRecord*>(change.before),
                   static_cast<pb::InodeRecord*>(change.record.get()), &changes));
  }
  for (const UsageChange& change : changes) {
    TRY(AddUsage(view, change.account, change.usage));
  }
  return changes;
}

// Makes statfs report the usage and the limit of the nearest quota that limits bytes, and of the nearest that limits
// files. The free space and free inodes are the least that any enclosing quota leaves.
Status LimitToQuotas(View& view, InodeId id, pb::StatFsResponse* space) {
  const InodeId root(view.caller().root());
  if (!id) id = root;
  if (!id || view.areas().quotas().empty()) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  TRY_ASSIGN(Quotas quotas, QuotasAt(view, id, *inode));
  const auto is_of_root = [&](uint64_t quota) { return view.areas().quotas().at(quota) == root; };
  // A file with hard links may be charged to quotas outside the subtree `root`, to which this client is confined. Don't
  // reveal those: report the quotas of `root` instead.
  if (root && (!IsPlaced(*inode) || std::ranges::none_of(quotas, is_of_root))) {
    TRY_ASSIGN(quotas, QuotasIn(view, root));
  }
  uint64_t free_files = kNoLimit;
  for (auto at = quotas.rbegin(); at != quotas.rend(); ++at) {
    const pb::QuotaRecord& quota = view.areas().QuotaOf(*at);
    if (is_of_root(*at)) {  // hide usage outside the subtree that the client is confined to
      space->set_used_bytes(std::max<int64_t>(quota.usage().bytes(), 0));
      space->set_capacity_bytes(space->used_bytes() + space->free_bytes());
    }
    if (quota.has_max_bytes()) {
      space->set_capacity_bytes(quota.max_bytes());
      space->set_used_bytes(quota.max_bytes() - FreeBytes(quota));
      space->set_free_bytes(std::min(space->free_bytes(), FreeBytes(quota)));
    }
    if (quota.has_max_bytes() || is_of_root(*at))
      space->set_inodes(std::max<int64_t>(quota.usage().files(), 0) + space->free_inodes());
    if (quota.has_max_files()) {
      free_files = std::min(free_files, FreeFiles(quota));
      // statfs(2) has no field for used inodes, so report a total that makes total minus free equal the used count.
      space->set_inodes(quota.max_files() - FreeFiles(quota) + free_files);
      space->set_free_inodes(free_files);
    }
  }
  return {};
}

}  // namespace shoal::meta
