#include "metaserver/chunks/chunk_settings.h"

#include <algorithm>
#include <set>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/proto/copies.pb.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/placement/redundancy.h"

namespace shoal::meta {
namespace {

constexpr Duration kBetweenSettingsPasses = 2s;
constexpr int kSettingsRestFactor = 50;  // after a pass, rest this many times as long as it took
constexpr size_t kMostOwners = 256;      // a chunk shared by more files keeps its settings
const size_t kSettingsPage = TestCap<size_t>(256);

Key SettingsKey(ChunkId chunk) { return CopiesLeftKey(0, CopiesStep::kChunk, chunk.value); }

// The replica counts and policies that a chunk's live files ask for.
struct OwnersWishes {
  std::set<uint32_t> copies, policies;
  bool others = false;  // snapshots that share the chunk may need other settings
};

Status AddWishes(View& view, InodeId file, uint64_t index, uint64_t snapshot, OwnersWishes* wishes) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(file));
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(file, index));
  if (!inode || !extent) {
    wishes->others = true;
    return {};
  }
  const pb::Storage storage = StorageOf(view, *inode);
  wishes->copies.insert(storage.copies());
  // A file's inode does not record the storage policy `none`. So if the file has no policy and its directory has
  // `none`, use the directory's.
  TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(InodeId(inode->parent())));
  const uint32_t above = directory ? directory->policy() : 0;
  wishes->policies.insert(!storage.policy() && IsNone(view.file_system().policies.Of(above)) ? above
                                                                                             : storage.policy());
  if (!view.areas().IsOlderThanLast(extent->since())) return {};
  TRY_ASSIGN(const Viewers viewers, Viewers::Before(view, file));
  for (const Viewers::Range& range : viewers.ranges()) {
    const uint64_t older = view.areas().NewestSnapshot(range.area, std::min(range.newest, snapshot));
    wishes->others |= older != 0 && older >= extent->since();
  }
  return {};
}

}  // namespace

void ListForSettings(View& view, ChunkId chunk) {
  auto* listed = view.Put<pb::CopiesLeft>(SettingsKey(chunk));
  listed->set_snapshot(view.areas().last_snapshot());
  listed->set_listed_ns(view.now_ns());
}

void ChunkSettings::Tick() {
  if (Now() < next_pass_) return;
  next_pass_ = SteadyTime::max();
  background_.Spawn(Pass());
}

Task<void> ChunkSettings::Pass() {
  const SteadyTime began = Now();
  const Status done = co_await SettleAll();
  if (!done && !background_.stopping())
    LogWarning("changing the copies of shared or moved chunks: {}; retrying", ToString(done.error()));
  next_pass_ = Now() + std::max<Duration>(kBetweenSettingsPasses, (Now() - began) * kSettingsRestFactor);
}

Task<Status> ChunkSettings::SettleAll() {
  Pages pages(store_, Key(KeyKind::kCopiesLeft, 0), kSettingsPage);
  Status all;
  while (pages.more() && !background_.stopping()) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    for (const ScannedRecord& listed : page) {
      Status settled = co_await SettleOne(listed);
      if (all) all = std::move(settled);
    }
  }
  co_return all;
}

Task<Status> ChunkSettings::SettleOne(const ScannedRecord& listed) {
  CO_TRY_ASSIGN(const auto entry, ParseScanned<pb::CopiesLeft>(listed));
  const ChunkId chunk(listed.key.number(2));
  CO_TRY_ASSIGN(const Store::ScanResult backrefs,
                co_await store_.Scan(Key(KeyKind::kBackref, chunk.value), kMostOwners));
  auto settle = [&](View& view) { return Settle(view, chunk, entry.listed_ns(), backrefs.records); };
  if (backrefs.next.empty()) {
    CO_TRY(co_await driver_.Execute(settle));
  }
  co_return Status();
}

Status ChunkSettings::Settle(View& view, ChunkId chunk, int64_t listed_ns, const std::vector<ScannedRecord>& backrefs) {
  TRY_ASSIGN(const pb::CopiesLeft* listed, view.Get<pb::CopiesLeft>(SettingsKey(chunk)));
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!listed || listed->listed_ns() != listed_ns) return {};
  if (!record) {
    view.Delete(SettingsKey(chunk));
    return {};
  }
  OwnersWishes wishes{.others = record->references() != backrefs.size()};
  if (record->references() == 0) {
    TRY(AddWishes(view, InodeId(record->inode()), record->index(), listed->snapshot(), &wishes));
  }
  for (const ScannedRecord& back : backrefs) {
    TRY(AddWishes(view, InodeId(back.key.number(1)), back.key.number(2), listed->snapshot(), &wishes));
  }
  if (wishes.copies.empty()) return {};
  const uint32_t copies = *wishes.copies.rbegin(), asked = *wishes.policies.begin();
  const uint32_t policy = IsCoded(*record) || !IsNone(view.file_system().policies.Of(asked)) ? asked : 0;
  const bool agreed = wishes.copies.size() == 1 && wishes.policies.size() == 1;
  const bool may_change_code = !wishes.others || !view.file_system().policies.Of(record->policy()).k();
  const bool new_copies = copies > record->copies() || (copies < record->copies() && !wishes.others);
  const bool new_policy = wishes.policies.size() == 1 && asked && policy != record->policy() && may_change_code;
  if (new_copies && !IsCoded(*record)) records_.PutWork(view, chunk);
  if (new_copies) view.MutableChunk(chunk)->set_copies(copies);
  if (new_policy) view.MutableChunk(chunk)->set_policy(policy);
  TRY_ASSIGN(record, view.GetChunk(chunk));
  if (agreed && record->copies() == copies && (!asked || record->policy() == policy)) view.Delete(SettingsKey(chunk));
  return {};
}

}  // namespace shoal::meta
