// CopiesSetter: giving the new number or policy to everything below the path of a run.
#include <sys/stat.h>

#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/chunks/redundancy.h"
#include "metaserver/chunks/set_copies.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kMarkBatch = TestCap<size_t>(64);  // entries or extents
constexpr Duration kMarkPause = 5s;

uint32_t PolicyOfFiles(const View& view, const pb::CopiesRun& run) {
  return IsNone(view.file_system().policies.Of(run.policy())) ? 0 : run.policy();
}

}  // namespace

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
  Store::ScanOptions options;
  options.start = mark_next_.empty() ? CopiesLeftKey(id, CopiesStep::kDirectory, 0) : mark_next_;
  options.end = CopiesLeftKey(id, CopiesStep::kChunk, 0);
  options.max_records = 1;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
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
  Store::ScanOptions options;
  options.start = DentryKey(directory, next);
  options.end = Key(KeyKind::kDentry, directory.value).PrefixEnd();
  options.max_records = kMarkBatch;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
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
  if (run->copies()) copies = follows ? 0 : run->copies();
  if (run->has_policy()) policy = follows ? 0 : directory ? run->policy() : PolicyOfFiles(view, *run);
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
  Store::ScanOptions options;
  options.start = ExtentKey(file, next);
  options.end = Key(KeyKind::kExtent, file.value).PrefixEnd();
  options.max_records = kMarkBatch;
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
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
  if (run->has_policy()) policy = IsCoded(*record) ? run->policy() : PolicyOfFiles(view, *run);
  if (policy != record->policy()) view.MutableChunk(chunk)->set_policy(policy);
  if (cools) DeclareCold(view.MutableChunk(chunk));
  return run->copies() ? MarkCopies(view, run, inode, index, chunk) : Status();
}

Status CopiesSetter::MarkCopies(View& view, pb::CopiesRun* run, const pb::InodeRecord& inode, uint64_t index,
                                ChunkId chunk) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record || record->copies() == run->copies()) return {};
  if (run->copies() < record->copies()) {  // others that have it keep their copies
    TRY_ASSIGN(const bool shared, HasOtherOwners(view, *record));
    if (shared) return {};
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
