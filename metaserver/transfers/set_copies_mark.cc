// CopiesSetter: giving the new number or policy to everything below the path of a run.
#include <sys/stat.h>

#include <algorithm>
#include <ranges>

#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/chunk_settings.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/transfers/set_copies.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kMarkBatch = TestCap<size_t>(64);  // entries or extents
constexpr Duration kMarkPause = 5s;
constexpr uint64_t kChunksWithoutRun = 8;
constexpr int kRunsLookedAt = 64;

uint32_t PolicyOfFiles(const View& view, const pb::CopiesRun& run) {
  return IsNone(view.file_system().policies.Of(run.policy())) ? 0 : run.policy();
}

// The inode's number and policy after a run with former ones. A file with other names may lie under other settings.
// `follows_root`: the directory that was entered has no number of its own.
std::pair<uint32_t, uint32_t> AfterArrival(const View& view, const pb::CopiesRun& run, const pb::InodeRecord& inode,
                                           bool follows_root) {
  std::pair after(inode.copies(), inode.policy());
  const bool directory = S_ISDIR(inode.mode());
  if (!directory && inode.nlink() > 1) return after;
  const pb::Storage had = StorageOf(view, inode);
  if (run.copies() && had.copies() == run.former_copies()) after.first = directory && follows_root ? 0 : run.copies();
  if (run.has_policy() && had.policy() == run.former_policy())
    after.second = directory ? run.policy() : PolicyOfFiles(view, run);
  return after;
}

}  // namespace

// Small files need no run, of which there would be one for each file that `mv *` moves.
Status CopiesSetter::Arrive(View& view, InodeId id, InodeId directory, const pb::Storage& left) {
  TRY_ASSIGN(const pb::InodeRecord* entered, NeedInode(view, directory));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  const pb::Storage wanted = StorageOf(view, *entered), had = StorageOf(view, *inode);
  pb::Storage former = left;
  // It may come out of a moved tree before that tree's run has reached it.
  for (const uint64_t number : unmarked_ | std::views::reverse | std::views::take(kRunsLookedAt)) {
    TRY_ASSIGN(const pb::CopiesRun* run, view.Get<pb::CopiesRun>(CopiesKey(number)));
    if (!run || !run->former_copies()) continue;
    if (run->copies() == former.copies() && former.copies() != had.copies()) former.set_copies(run->former_copies());
    if (run->has_policy() && PolicyOfFiles(view, *run) == former.policy() && former.policy() != had.policy())
      former.set_policy(run->former_policy());
  }
  // A file keeps its policy on the way through a directory without one.
  if (S_ISREG(inode->mode()) && former.policy() == 0) former.set_policy(had.policy());
  const bool follows_root = directory == kRootInode || entered->copies() == 0;
  const bool renumbered =
      wanted.copies() != former.copies() || (S_ISDIR(inode->mode()) && !follows_root && !inode->copies());
  if (!renumbered && wanted.policy() == former.policy()) return {};
  pb::CopiesRun order;
  order.set_former_copies(former.copies());
  order.set_former_policy(former.policy());
  if (renumbered) order.set_copies(wanted.copies());
  // A directory without a policy asks for none to be undone.
  if (const uint32_t policy = entered->policy() ? entered->policy() : wanted.policy();
      policy && wanted.policy() != former.policy())
    order.set_policy(policy);
  if (!S_ISDIR(inode->mode()) && !S_ISREG(inode->mode())) return {};
  const auto [copies, policy] = AfterArrival(view, order, *inode, follows_root);
  if (copies == inode->copies() && policy == inode->policy()) return {};
  if (copies == inode->copies()) order.clear_copies();
  if (policy == inode->policy()) order.clear_policy();
  pb::InodeRecord* changed = view.MutableInode(id);
  changed->set_copies(copies);
  changed->set_policy(policy);
  if (S_ISDIR(changed->mode()) ? changed->entries() > 0 : changed->size() >= kChunksWithoutRun * kChunkSize) {
    order.set_inode(id.value);
    order.set_name(fmt::format("(inode {:#x}, which was moved)", id.value));
    TRY(AddRun(view, order, S_ISDIR(changed->mode()), true));
    return {};
  }
  order.clear_copies();
  for (uint64_t index = 0; changed->extents() > 0 && index <= changed->size() / kChunkSize + 1; ++index) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(id, index));
    if (!extent) continue;
    TRY(MarkChunk(view, &order, *changed, index, ChunkId(extent->chunk())));
    ListForSettings(view, ChunkId(extent->chunk()));
  }
  return {};
}

Task<void> CopiesSetter::MarkAll() {
  Status marked;
  while (marked && !unmarked_.empty() && !background_.stopping()) {
    marked = co_await MarkSome(*unmarked_.begin());
  }
  if (!marked && !background_.stopping()) {
    LogWarning("changing the number of copies: {}; retrying", ToString(marked.error()));
    mark_again_ = std::chrono::steady_clock::now() + kMarkPause;
  }
  marking_ = false;
}

Task<Status> CopiesSetter::Change(uint64_t id, Step step) {
  auto op = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::CopiesRun* run, view.Get<pb::CopiesRun>(CopiesKey(id)));
    view.LeaveCaches();  // clients do not go by an inode's number of copies
    return run ? step(view, view.Mutable<pb::CopiesRun>(CopiesKey(id))) : Status();
  };
  CO_TRY(co_await driver_.Execute(op));
  co_return Status();
}

// One batch for the next inode that is left. It looks on from there: what was done before it leaves nothing to be
// found.
Task<Status> CopiesSetter::MarkSome(uint64_t id) {
  const ScanRange range(mark_next_.empty() ? CopiesLeftKey(id, CopiesStep::kDirectory, 0) : mark_next_,
                        CopiesLeftKey(id, CopiesStep::kChunk, 0));
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, 1));
  if (found.records.empty()) {
    bool all = mark_next_.empty() && found.next.empty();
    mark_next_ = found.next;
    if (!all) co_return Status();  // directories may have been found that stand before
    Step end = [this, id](View& view, pb::CopiesRun* run) -> Status {
      run->set_marked(true);
      view.OnApplied([this, id](TxnId) { marked_runs_ += unmarked_.erase(id); });
      return {};
    };
    co_return co_await Change(id, std::move(end));
  }
  const ScannedRecord& record = found.records[0];
  pb::CopiesLeft left;
  (void)left.ParseFromString(record.value);
  mark_next_ = record.key;
  InodeId inode(record.key.number(2));
  bool directory = record.key.number(1) == static_cast<uint64_t>(CopiesStep::kDirectory);
  Task<Status> mark = directory ? MarkEntries(id, inode, left.next()) : MarkExtents(id, inode, left.next());
  Status marked = co_await mark;
  if (marked) FAULT_POINT("copies:marked-some");
  co_return marked;
}

Task<Status> CopiesSetter::MarkEntries(uint64_t id, InodeId directory, uint64_t next) {
  const ScanRange range(DentryKey(directory, next), Key(KeyKind::kDentry, directory.value).PrefixEnd());
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, kMarkBatch));
  std::vector<InodeId> inodes;
  pb::DentryBucket bucket;
  for (const ScannedRecord& record : found.records) {
    if (!bucket.ParseFromString(record.value)) continue;
    for (const pb::DentryRecord& entry : bucket.entries()) {
      if (S_ISDIR(entry.type()) || S_ISREG(entry.type())) inodes.emplace_back(entry.inode());
    }
  }
  Step step = [&](View& view, pb::CopiesRun* run) -> Status {
    TRY(MarkTop(view, *run, directory));
    for (InodeId inode : inodes) view.Want<pb::InodeRecord>(InodeKey(inode));
    for (InodeId inode : inodes) view.Want<pb::ExtentRecord>(ExtentKey(inode, 0));
    for (InodeId inode : inodes) {
      TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(inode, 0));
      if (!extent) continue;
      view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(extent->chunk())));
      view.Want<pb::CopiesLeft>(CopiesLeftKey(id, CopiesStep::kChunk, extent->chunk()));
    }
    for (InodeId inode : inodes) {
      TRY(MarkInode(view, run, inode));
    }
    Key left = CopiesLeftKey(id, CopiesStep::kDirectory, directory.value);
    if (found.next.empty()) {
      view.Delete(left);
    } else {
      view.Put<pb::CopiesLeft>(left)->set_next(found.next.number(1));
    }
    return {};
  };
  co_return co_await Change(id, std::move(step));
}

// Once when the run is ordered, and again in its turn: an earlier run may have come by in between.
Status CopiesSetter::MarkTop(View& view, const pb::CopiesRun& run, InodeId id) {
  if (id.value != run.inode() || !run.has_policy()) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  const uint32_t policy = S_ISDIR(inode->mode()) ? run.policy() : PolicyOfFiles(view, run);
  if (inode->policy() != policy) view.MutableInode(id)->set_policy(policy);
  return {};
}

// A file with more than one chunk is gone through by itself, as a directory is.
Status CopiesSetter::MarkInode(View& view, pb::CopiesRun* run, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  const bool directory = S_ISDIR(inode->mode());
  // Below the root everything follows the root again.
  const bool follows = directory && run->inode() == kRootInode.value;
  uint32_t copies = inode->copies(), policy = inode->policy();
  if (run->former_copies()) {
    TRY_ASSIGN(const pb::InodeRecord* top, view.GetInode(InodeId(run->inode())));
    std::tie(copies, policy) = AfterArrival(view, *run, *inode, top && top->copies() == 0);
  } else {
    if (run->copies()) copies = follows ? 0 : run->copies();
    if (run->has_policy()) policy = follows ? 0 : directory ? run->policy() : PolicyOfFiles(view, *run);
  }
  if (inode->copies() != copies || inode->policy() != policy) {
    pb::InodeRecord* changed = view.MutableInode(id);
    changed->set_copies(copies);
    changed->set_policy(policy);
  }
  if (directory) {
    run->set_directories(run->directories() + 1);
    view.Put<pb::CopiesLeft>(CopiesLeftKey(run->id(), CopiesStep::kDirectory, id.value));
    return {};
  }
  run->set_files(run->files() + 1);
  TRY_ASSIGN(inode, view.GetInode(id));
  if (inode->extents() == 0) return {};
  TRY_ASSIGN(const pb::ExtentRecord* first, view.GetExtent(id, 0));
  if (inode->extents() == 1 && first) return MarkChunk(view, run, *inode, 0, ChunkId(first->chunk()));
  view.Put<pb::CopiesLeft>(CopiesLeftKey(run->id(), CopiesStep::kFile, id.value));
  return {};
}

Task<Status> CopiesSetter::MarkExtents(uint64_t id, InodeId file, uint64_t next) {
  const ScanRange range(ExtentKey(file, next), Key(KeyKind::kExtent, file.value).PrefixEnd());
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, kMarkBatch));
  std::vector<std::pair<uint64_t, ChunkId>> chunks;  // by index
  pb::ExtentRecord extent;
  for (const ScannedRecord& record : found.records) {
    if (extent.ParseFromString(record.value)) chunks.emplace_back(record.key.number(1), ChunkId(extent.chunk()));
  }
  Step step = [&](View& view, pb::CopiesRun* run) -> Status {
    Key left = CopiesLeftKey(id, CopiesStep::kFile, file.value);
    if (found.next.empty()) {
      view.Delete(left);
    } else {
      view.Put<pb::CopiesLeft>(left)->set_next(found.next.number(1));
    }
    TRY(MarkTop(view, *run, file));
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(file));
    if (!inode) return {};
    for (auto [index, chunk] : chunks) {
      view.Want<pb::ChunkRecord>(ChunkKey(chunk));
      view.Want<pb::CopiesLeft>(CopiesLeftKey(id, CopiesStep::kChunk, chunk.value));
    }
    for (auto [index, chunk] : chunks) {
      TRY(MarkChunk(view, run, *inode, index, chunk));
    }
    return {};
  };
  co_return co_await Change(id, std::move(step));
}

// A shared chunk follows the file that was marked last. The sweep sees to it that it gets no less safe.
Status CopiesSetter::MarkChunk(View& view, pb::CopiesRun* run, const pb::InodeRecord& inode, uint64_t index,
                               ChunkId chunk) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record) return {};
  const bool applies = run->apply() && inode.policy();
  const bool cools = applies && record->changed_ns() != kDeclaredCold;
  uint32_t policy = applies ? inode.policy() : record->policy();
  const bool all = !run->former_copies();  // else only of the files that have followed the run
  if (run->has_policy() && (all || inode.policy() == PolicyOfFiles(view, *run)))
    policy = IsCoded(*record) ? run->policy() : PolicyOfFiles(view, *run);
  if (policy != record->policy()) view.MutableChunk(chunk)->set_policy(policy);
  if (cools) DeclareCold(view.MutableChunk(chunk));
  if (!run->copies() || (!all && inode.copies() != run->copies())) return {};
  return MarkCopies(view, run, inode, index, chunk);
}

Status CopiesSetter::MarkCopies(View& view, pb::CopiesRun* run, const pb::InodeRecord& inode, uint64_t index,
                                ChunkId chunk) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record || record->copies() == run->copies()) return {};
  if (run->copies() < record->copies()) {  // others that have it keep their copies
    TRY_ASSIGN(const bool shared, HasOtherOwners(view, *record));
    if (shared) {
      run->set_shared_chunks(run->shared_chunks() + 1);
      ListForSettings(view, chunk);
      return {};
    }
  } else if (record->references() > 1) {
    ListForSettings(view, chunk);  // for the time when this file is gone
  }
  pb::ChunkRecord* changed = view.MutableChunk(chunk);
  changed->set_copies(run->copies());
  if (IsCoded(*changed)) {
    run->set_coded_chunks(run->coded_chunks() + 1);
    return {};
  }
  const Redundancy redundancy = Redundancy::AsRecorded(*changed);
  Key key = CopiesLeftKey(run->id(), CopiesStep::kChunk, chunk.value);
  TRY_ASSIGN(const pb::CopiesLeft* listed, view.Get<pb::CopiesLeft>(key));
  if (listed || (redundancy.missing() == 0 && redundancy.surplus() == 0)) return {};
  uint64_t offset = index * kChunkSize, bytes = 0;
  if (changed->written() && inode.size() > offset) {
    bytes = std::min(kChunkSize, inode.size() - offset) * redundancy.missing();
  }
  view.Put<pb::CopiesLeft>(key)->set_bytes(bytes);
  run->set_chunks(run->chunks() + 1);
  run->set_chunks_left(run->chunks_left() + 1);
  run->set_bytes(run->bytes() + bytes);
  run->set_bytes_left(run->bytes_left() + bytes);
  return {};
}

}  // namespace shoal::meta
