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

constexpr size_t kCountsAtOnce = 4;  // so that a small tree need not wait for a large one
constexpr size_t kAdoptedAtOnce = 64;

// One walk, on its thread.
class TreeCount {
 public:
  TreeCount(leveldb::DB* db, const std::atomic<bool>& stop)
      : snapshot_(db), reader_{db, snapshot_.get(), true, &stop} {}

  Result<Usage> Uncounted(InodeId top) {
    TRY_ASSIGN(const auto area, reader_.Read<pb::AreaRecord>(AreaKey(top)));
    usage_.Add(Usage::Of(area.quota().usage()), -1);
    for (left_.push_back(top); !left_.empty();) {
      const InodeId directory = left_.back();
      left_.pop_back();
      TRY(CountIn(directory));
    }
    TRY(CountUnplaced(area.quota().id()));
    return usage_;
  }

  std::vector<InodeId> strays;  // have a name in the tree, but know neither their directory nor the quota

 private:
  Status CountIn(InodeId directory) {
    std::vector<uint64_t> inodes;
    auto list = [&](const Key&, const pb::DentryBucket& bucket) {
      for (const pb::DentryRecord& entry : bucket.entries()) inodes.push_back(entry.inode());
      return Status();
    };
    TRY(ForEachRecord<pb::DentryBucket>(reader_, Key(KeyKind::kDentry, directory.value), list));
    std::ranges::sort(inodes);  // neighbours share a block
    inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
    for (uint64_t id : inodes) {
      TRY_ASSIGN(const auto inode, reader_.Read<pb::InodeRecord>(InodeKey(InodeId(id))));
      if (!IsPlaced(inode)) unplaced_.emplace(id);
      if (!IsPlaced(inode) || inode.parent() != directory.value) continue;
      usage_.Add(Usage::Of(&inode));
      if (S_ISDIR(inode.mode())) left_.emplace_back(id);
    }
    return {};
  }

  // Those that have lost their place since the quota was made.
  Status CountUnplaced(uint64_t quota) {
    Cursor orphan(reader_, KeyKind::kOrphan);
    for (; orphan.valid(); orphan.Next()) unplaced_.emplace(orphan.key().number(0));
    TRY(orphan.status());
    for (InodeId id : unplaced_) {
      TRY_ASSIGN(const auto inode, reader_.Read<pb::InodeRecord>(InodeKey(id)));
      if (std::ranges::count(inode.quotas(), quota) > 0) usage_.Add(Usage::Of(&inode));
      else if (inode.nlink() > 0) strays.push_back(id);
    }
    return {};
  }

  const HeldSnapshot snapshot_;
  const DbReader reader_;
  std::vector<InodeId> left_;
  std::set<InodeId> unplaced_;
  Usage usage_;
};

}  // namespace

Task<Status> FirstCount::Count(uint64_t quota) {
  while (IsCounting(quota) && (running_.contains(quota) || running_.size() >= kCountsAtOnce))
    co_await background_.WaitForChange();
  if (!IsCounting(quota)) co_return Status();
  running_.insert(quota);
  Status counted = co_await Walk(quota);
  running_.erase(quota);
  background_.Changed();
  co_return counted;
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
    view.MutableInode(id)->add_quotas(quota);
  }
  return {};
}

Task<Status> FirstCount::Walk(uint64_t quota) {
  const InodeId directory = areas_.quotas().at(quota);
  CO_TRY(co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged));
  Result<Usage> uncounted;
  std::vector<InodeId> strays;
  WalkThread thread(background_.loop(), db_);
  auto walk = [&](leveldb::DB* db) {
    TreeCount count(db, background_.stop_flag());
    uncounted = count.Uncounted(directory);
    strays = std::move(count.strays);
  };
  co_await thread.Run(walk);
  if (!uncounted && uncounted.error().code == ErrorCode::kCancelled)  // so that the client tries again
    co_return Fail(ErrorCode::kNotReady, uncounted.error().message);
  CO_TRY(uncounted);
  for (size_t first = 0; first < strays.size(); first += kAdoptedAtOnce) {
    const auto some = std::span(strays).subspan(first, std::min(kAdoptedAtOnce, strays.size() - first));
    auto adopt = [&](View& view) { return Adopt(view, quota, some); };
    CO_TRY(co_await driver_.Execute(adopt));
  }
  FAULT_POINT("quota:counted");
  auto add = [&](View& view) {
    if (!IsCounting(quota)) return Status();
    pb::QuotaRecord* record = view.MutableArea(directory)->mutable_quota();
    uncounted->AddTo(record->mutable_usage());
    record->set_counting(false);
    RestartSamples(record, view.now_ns());
    return Status();
  };
  CO_TRY(co_await driver_.Execute(add, CommitLevel::kDurable));
  co_return Status();
}

}  // namespace shoal::meta
