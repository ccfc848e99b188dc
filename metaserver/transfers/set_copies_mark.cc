// The part of CopiesSetter that walks a directory tree, and stores a new replica count or storage policy in its inodes
// and chunks.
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

const size_t kMarkBatch = TestCap<size_t>(64);  // directory buckets or extents handled in one metadata batch
constexpr Duration kMarkPause = 5s;
constexpr uint64_t kChunksWithoutRun = 8;
constexpr int kRunsLookedAt = 64;

uint32_t PolicyOfFiles(const View& view, const pb::CopiesRun& run) {
  return IsNone(view.file_system().policies.Of(run.policy())) ? 0 : run.policy();
}

// Returns the replica count and policy that the inode should have after it, or a tree that contains it, has moved to
// another directory. Only values equal to the old directory's are replaced. A file with several hard links keeps its
// values, since its other names may be under other settings. `follows_root` means that the new directory uses the
// root's replica count.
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

// Gives a moved inode its new directory's replica count and policy. A large file or a non-empty directory gets a
// background job (CopiesRun) for its contents. A small file is updated right here, or `mv *` would create a job for
// each file.
Status CopiesSetter::Arrive(View& view, InodeId id, InodeId directory, const pb::Storage& left) {
  TRY_ASSIGN(const pb::InodeRecord* entered, NeedInode(view, directory));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  const pb::Storage wanted = StorageOf(view, *entered), had = StorageOf(view, *inode);
  pb::Storage former = left;
  // The inode may be leaving a tree that was itself moved, before that tree's background job has reached the inode. It
  // then still has the settings from before that move, so treat those as the inherited ones.
  for (const uint64_t number : unmarked_ | std::views::reverse | std::views::take(kRunsLookedAt)) {
    TRY_ASSIGN(const pb::CopiesRun* run, view.Get<pb::CopiesRun>(CopiesKey(number)));
    if (!run || !run->former_copies()) continue;
    if (run->copies() == former.copies() && former.copies() != had.copies()) former.set_copies(run->former_copies());
    if (run->has_policy() && PolicyOfFiles(view, *run) == former.policy() && former.policy() != had.policy())
      former.set_policy(run->former_policy());
  }
  // A file keeps its policy while it is in a directory that has none. So if it is leaving such a directory, treat its
  // present policy as inherited, and let the new directory's policy replace it.
  if (S_ISREG(inode->mode()) && former.policy() == 0) former.set_policy(had.policy());
  const bool follows_root = directory == kRootInode || entered->copies() == 0;
  const bool renumbered =
      wanted.copies() != former.copies() || (S_ISDIR(inode->mode()) && !follows_root && !inode->copies());
  if (!renumbered && wanted.policy() == former.policy()) return {};
  pb::CopiesRun order;
  order.set_former_copies(former.copies());
  order.set_former_policy(former.policy());
  if (renumbered) order.set_copies(wanted.copies());
  // Change the policy only if the new directory has one. Moving into a directory without a policy does not remove the
  // inode's.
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
    view.LeaveCaches();  // clients don't act on an inode's replica count, so their caches may stay
    return run ? step(view, view.Mutable<pb::CopiesRun>(CopiesKey(id))) : Status();
  };
  CO_TRY(co_await driver_.Execute(op));
  co_return Status();
}

// Processes one batch of the next directory or file that job `id` has queued, or records that the job's walk is
// complete if none is left. The search resumes at `mark_next_`, to skip the queue entries that were already processed
// and deleted.
Task<Status> CopiesSetter::MarkSome(uint64_t id) {
  const ScanRange range(mark_next_.empty() ? CopiesLeftKey(id, CopiesStep::kDirectory, 0) : mark_next_,
                        CopiesLeftKey(id, CopiesStep::kChunk, 0));
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, 1));
  if (found.records.empty()) {
    bool all = mark_next_.empty() && found.next.empty();
    mark_next_ = found.next;
    // The walk is complete only if a scan from the start of the queue finds nothing, since directories may have been
    // queued before the scan position.
    if (!all) co_return Status();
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

// Stores the job's policy in inode `id`, if that is the top of the job's tree. This is done when the job is created,
// and again when it runs, because an earlier job may have overwritten the policy in between.
Status CopiesSetter::MarkTop(View& view, const pb::CopiesRun& run, InodeId id) {
  if (id.value != run.inode() || !run.has_policy()) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  const uint32_t policy = S_ISDIR(inode->mode()) ? run.policy() : PolicyOfFiles(view, run);
  if (inode->policy() != policy) view.MutableInode(id)->set_policy(policy);
  return {};
}

// Stores the job's replica count and policy in one inode. If it is a file whose only chunk is its first, updates that
// chunk too. A directory, or any other file with chunks, is queued to be processed separately.
Status CopiesSetter::MarkInode(View& view, pb::CopiesRun* run, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  const bool directory = S_ISDIR(inode->mode());
  // A job on the root directory resets the subdirectories' settings to 0, which means that they follow the root's.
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
  std::vector<std::pair<uint64_t, ChunkId>> chunks;  // each chunk with its index in the file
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

// Stores the job's policy and replica count in one chunk. A chunk that several files share gets the policy of the file
// that was processed last. PolicySweeper, which converts chunks to match their policies, avoids making a shared chunk
// less safe.
Status CopiesSetter::MarkChunk(View& view, pb::CopiesRun* run, const pb::InodeRecord& inode, uint64_t index,
                               ChunkId chunk) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record) return {};
  const bool applies = run->apply() && inode.policy();
  const bool cools = applies && record->changed_ns() != kDeclaredCold;
  uint32_t policy = applies ? inode.policy() : record->policy();
  // A job for a moved tree (`former_copies` is set) changes only the chunks of files that took its new settings. Any
  // other job changes all chunks.
  const bool all = !run->former_copies();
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
  // Don't lower the replica count of a chunk that a clone or snapshot also uses. Queue the chunk, so that the count is
  // lowered once they no longer need it.
  if (run->copies() < record->copies()) {
    TRY_ASSIGN(const bool shared, HasOtherOwners(view, *record));
    if (shared) {
      run->set_shared_chunks(run->shared_chunks() + 1);
      ListForSettings(view, chunk);
      return {};
    }
  } else if (record->references() > 1) {
    ListForSettings(view, chunk);  // so that the count can be lowered again when this file is gone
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
