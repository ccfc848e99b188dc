#include "metaserver/areas/first_count.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/fault_point.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/namespace/quota_limits.h"
#include "metaserver/namespace/usage.h"

namespace shoal::meta {
namespace {

// Limit on quotas that are counted in parallel. It is above 1 so that a small tree need not wait for a large one.
constexpr size_t kCountsAtOnce = 4;
constexpr size_t kAdoptedAtOnce = 64, kOwnersAtOnce = 64;

// The result of walking a quota's tree in a LevelDB snapshot: the usage found, minus what the quota's counters already
// included.
struct Uncounted {
  // Which initial counts were still unfinished in the LevelDB snapshot: the quota's total (`of_quota`), and its usage
  // per user and group (`of_owners`).
  bool of_quota = false, of_owners = false;
  Usage usage;
  OwnerSums owners;
  std::vector<InodeId> strays;  // files in the tree whose records name neither a parent directory nor this quota
};

// One walk that counts a quota's tree in a LevelDB snapshot. Runs on a background thread.
class TreeCount {
 public:
  TreeCount(leveldb::DB* db, const std::atomic<bool>& stop)
      : snapshot_(db), reader_{db, snapshot_.get(), true, &stop} {}

  Result<Uncounted> Run(InodeId top, uint64_t quota) {
    TRY_ASSIGN(const auto area, reader_.Read<pb::AreaRecord>(AreaKey(top)));
    if (area.quota().id() != quota) return found_;
    quota_ = quota;
    found_.of_quota = area.quota().counting();
    found_.of_owners = area.quota().owners().counting();
    found_.usage.Add(Usage::Of(area.quota().usage()), -1);
    for (left_.push_back(top); !left_.empty();) {
      const InodeId directory = left_.back();
      left_.pop_back();
      TRY(CountIn(directory));
    }
    TRY(CountUnplaced());
    if (!found_.of_quota && found_.usage != Usage()) {
      TRY(CountOutside());
    }
    auto subtract = [this](const Key& key, const pb::OwnerRecord& record) {
      found_.owners[Account::Of(key)].Add(Usage::Of(record), -1);
      return Status();
    };
    TRY(ForEachRecord<pb::OwnerRecord>(reader_, Key(KeyKind::kOwner, quota), subtract));
    return std::move(found_);
  }

 private:
  void Count(const pb::InodeRecord& inode) {
    found_.usage.Add(Usage::Of(&inode));
    if (found_.of_owners) AddToOwners(quota_, inode, &found_.owners);
  }

  Status CountIn(InodeId directory) {
    std::vector<uint64_t> inodes;
    auto list = [&](const Key&, const pb::DentryBucket& bucket) {
      for (const pb::DentryRecord& entry : bucket.entries()) inodes.push_back(entry.inode());
      return Status();
    };
    TRY(ForEachRecord<pb::DentryBucket>(reader_, Key(KeyKind::kDentry, directory.value), list));
    std::ranges::sort(inodes);  // read in key order, since adjacent inodes share a LevelDB block
    inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
    for (uint64_t id : inodes) {
      TRY_ASSIGN(const auto inode, reader_.Read<pb::InodeRecord>(InodeKey(InodeId(id))));
      if (!IsPlaced(inode)) unplaced_.emplace(id);
      if (!IsPlaced(inode) || inode.parent() != directory.value) continue;
      Count(inode);
      if (S_ISDIR(inode.mode())) left_.emplace_back(id);
    }
    return {};
  }

  // Counts the inodes that have no name or no recorded parent directory, if their records list this quota. Those that
  // have a name but don't list the quota yet are collected in `strays`.
  Status CountUnplaced() {
    Cursor orphan(reader_, KeyKind::kOrphan);
    for (; orphan.valid(); orphan.Next()) unplaced_.emplace(orphan.key().number(0));
    TRY(orphan.status());
    for (InodeId id : unplaced_) {
      TRY_ASSIGN(const auto inode, reader_.Read<pb::InodeRecord>(InodeKey(id)));
      if (std::ranges::count(inode.quotas(), quota_) > 0) Count(inode);
      else if (inode.nlink() > 0 && found_.of_quota) found_.strays.push_back(id);
    }
    return {};
  }

  // Counts files that have no recorded parent and still list this quota, although none of their names is left in the
  // tree. Finding them takes a scan of all inodes, so this runs only if the tree's total differs from the quota's
  // counters.
  Status CountOutside() {
    auto count = [this](const Key& key, const pb::InodeRecord& inode) {
      const bool is_ours = !IsPlaced(inode) && std::ranges::count(inode.quotas(), quota_) > 0;
      if (is_ours && !unplaced_.contains(InodeId(key.number(0)))) Count(inode);
      return Status();
    };
    return ForEachRecord<pb::InodeRecord>(reader_, KeyKind::kInode, count);
  }

  const HeldSnapshot snapshot_;
  const DbReader reader_;
  std::vector<InodeId> left_;
  std::set<InodeId> unplaced_;
  uint64_t quota_ = 0;
  Uncounted found_;
};

}  // namespace

bool FirstCount::IsCounting(uint64_t quota) const {
  return areas_.quotas().contains(quota) &&
         (areas_.QuotaOf(quota).counting() || areas_.QuotaOf(quota).owners().counting());
}

// Loops, because the tree must be walked a second time if counting per user and group was turned on during the first
// walk.
Task<Status> FirstCount::Count(uint64_t quota) {
  while (IsCounting(quota)) {
    if (running_.contains(quota) || running_.size() >= kCountsAtOnce) {
      co_await background_.WaitForChange();
      continue;
    }
    running_.insert(quota);
    Status counted = co_await Walk(quota);
    running_.erase(quota);
    background_.Changed();
    CO_TRY(std::move(counted));
  }
  co_return Status();
}

Task<Status> FirstCount::CountAll() {
  std::vector<uint64_t> quotas;
  for (const auto& [quota, directory] : areas_.quotas()) {
    if (IsCounting(quota)) quotas.push_back(quota);
  }
  for (uint64_t quota : quotas) {
    CO_TRY(co_await Count(quota));
  }
  co_return Status();
}

Status FirstCount::Adopt(View& view, uint64_t quota, std::span<const InodeId> files) {
  if (!IsCounting(quota)) return {};
  for (InodeId id : files) view.Want<pb::InodeRecord>(InodeKey(id));
  for (InodeId id : files) {
    TRY_ASSIGN(const pb::InodeRecord* file, view.GetInode(id));
    if (!file || IsPlaced(*file) || std::ranges::count(file->quotas(), quota) > 0) continue;
    Usage::Of(file).AddTo(view.MutableArea(areas_.quotas().at(quota))->mutable_quota()->mutable_usage());
    if (areas_.QuotaOf(quota).has_owners()) {
      for (const Account& owner : OwnersIn(quota, file->uid(), file->gid())) {
        TRY(AddUsage(view, owner, Usage::Of(file)));
      }
    }
    view.MutableInode(id)->add_quotas(quota);
  }
  return {};
}

// Adds `sums` to the usage records of the quota's users and groups, in small batches. If a restart interrupts this, the
// next walk sees what was already added, and adds only the rest.
Task<Status> FirstCount::AddOwners(uint64_t quota, const OwnerSums* sums) {
  for (auto first = sums->begin(); first != sums->end();) {
    const std::ranges::subrange some(first, std::ranges::next(first, kOwnersAtOnce, sums->end()));
    auto add = [&](View& view) -> Status {
      if (!IsCounting(quota)) return {};
      for (const auto& [account, usage] : some) view.Want<pb::OwnerRecord>(account.key());
      for (const auto& [account, usage] : some) {
        TRY(AddUsage(view, account, usage));
      }
      return {};
    };
    CO_TRY(co_await driver_.Execute(add));
    FAULT_POINT("quota:counted-some-owners");
    first = some.end();
  }
  co_return Status();
}

Task<Status> FirstCount::Walk(uint64_t quota) {
  const InodeId directory = areas_.quotas().at(quota);
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged));
  Result<Uncounted> uncounted;
  WalkThread thread(background_.loop(), db_);
  auto walk = [&](leveldb::DB* db) { uncounted = TreeCount(db, background_.stop_flag()).Run(directory, quota); };
  co_await thread.Run(walk);
  if (!uncounted && uncounted.error().code == ErrorCode::kCancelled)  // kNotReady makes the client retry
    co_return Fail(ErrorCode::kNotReady, uncounted.error().message);
  CO_TRY(uncounted);
  const std::vector<InodeId>& strays = uncounted->strays;
  for (size_t first = 0; first < strays.size(); first += kAdoptedAtOnce) {
    const auto some = std::span(strays).subspan(first, std::min(kAdoptedAtOnce, strays.size() - first));
    auto adopt = [&](View& view) { return Adopt(view, quota, some); };
    CO_TRY(co_await driver_.Execute(adopt));
  }
  if (uncounted->of_owners) {
    CO_TRY(co_await AddOwners(quota, &uncounted->owners));
  }
  FAULT_POINT("quota:counted");
  auto add = [&](View& view) {
    if (!IsCounting(quota)) return Status();
    pb::QuotaRecord* record = view.MutableArea(directory)->mutable_quota();
    if (uncounted->of_owners) record->mutable_owners()->set_counting(false);
    if (!uncounted->of_quota) return Status();
    uncounted->usage.AddTo(record->mutable_usage());
    record->set_counting(false);
    RestartSamples(record, view.now_ns());
    return Status();
  };
  CO_TRY(co_await driver_.Execute(add, CommitLevel::kDurable));
  co_return Status();
}

}  // namespace shoal::meta
