#include "metaserver/namespace/reaper.h"

#include <algorithm>
#include <vector>

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

// The most deleted files queued in memory. The rest are read from the database later.
const size_t kMaxQueue = TestCap<size_t>(20000, 2);
constexpr size_t kExtentsPerBatch = 16;  // deleting one extent changes several keys
constexpr size_t kInodesPerBatch = 64;
constexpr size_t kFullReapBatch = 1024;               // a batch takes no more files once it changes this many keys
const size_t kInodesPerPage = TestCap<size_t>(1024);  // files whose records are prefetched together
constexpr Duration kReapRetry = 1s;

}  // namespace

Reaper::Reaper(const CoreContext& context, ChunkHooks& chunks)
    : CoreContext(context), chunks_(chunks), wake_(env_.loop), idle_(env_.loop), group_(env_.loop) {}
Reaper::~Reaper() = default;

Task<Status> Reaper::Start() {
  working_ = true;
  group_.Spawn(Work());
  co_return Status();
}

Task<void> Reaper::Stop() {
  stop_ = true;
  wake_.WakeAll();
  idle_.WakeAll();
  co_await group_.Join();
}

void Reaper::Changed(const RecordChange& change) {
  if (!change.record) return;
  if (queue_.size() >= kMaxQueue) {
    more_in_store_ = true;
    return;
  }
  queue_.emplace_back(change.key.number(0));
  wake_.WakeAll();
}

Task<void> Reaper::WaitIdle() {
  while (!stop_ && (working_ || !queue_.empty() || more_in_store_)) co_await idle_.Wait();
}

Task<void> Reaper::Work() {
  while (!stop_) {
    Status done;
    if (!queue_.empty()) {
      working_ = true;
      done = co_await DropSome();
    } else if (more_in_store_) {
      done = co_await Refill();
    } else {
      working_ = false;
      idle_.WakeAll();
      co_await wake_.Wait();
    }
    if (!done && !stop_) {
      LogWarning("deleting the chunks of removed files: {}; retrying", ToString(done.error()));
      more_in_store_ = true;
      co_await env_.loop.Sleep(kReapRetry);
    }
  }
}

Task<Status> Reaper::Refill() {
  more_in_store_ = false;
  CO_TRY_ASSIGN(Store::ScanResult page, co_await store_.Scan(KeyKind::kReap, kMaxQueue / 2));
  for (const ScannedRecord& record : page.records) queue_.push_back(InodeId(record.key.number(0)));
  if (!page.next.empty()) more_in_store_ = true;
  co_return Status();
}

Task<Status> Reaper::DropSome() {
  std::vector<InodeId> inodes, large;
  while (!queue_.empty() && inodes.size() < kInodesPerPage) {
    inodes.push_back(queue_.front());
    queue_.pop_front();
  }
  co_await FetchSmall(inodes);
  Status done = co_await DropSmall(inodes, &large);
  for (InodeId inode : large) {
    if (!done || stop_) break;
    done = co_await DropLarge(inode);
  }
  co_return done;
}

// Prefetches the records needed to delete single-chunk files, since a batch would restart for each cache miss. Errors
// are ignored: the batch runs into them again.
Task<void> Reaper::FetchSmall(std::span<const InodeId> inodes) {
  std::vector<ColdKey> files, chunks;
  for (InodeId inode : inodes) {
    files.push_back({ReapKey(inode), &pb::ReapRecord::default_instance()});
    files.push_back({InodeKey(inode), &pb::InodeRecord::default_instance()});
    files.push_back({ExtentKey(inode, 0), &pb::ExtentRecord::default_instance()});
  }
  (void)co_await store_.Fetch(std::move(files));
  for (InodeId inode : inodes) {
    const StoreEntry* found = store_.Find(ExtentKey(inode, 0));
    if (!found || !found->record) continue;
    const ChunkId chunk(static_cast<const pb::ExtentRecord&>(*found->record).chunk());
    chunks.push_back({ChunkKey(chunk), &pb::ChunkRecord::default_instance()});
  }
  (void)co_await store_.Fetch(std::move(chunks));
}

// Frees the files that have only their first chunk, several per batch and one batch per iteration of the event loop.
// Appends the other files to `large`.
Task<Status> Reaper::DropSmall(std::span<const InodeId> inodes, std::vector<InodeId>* large) {
  TxnId last;
  while (!inodes.empty() && !stop_) {
    size_t taken = 0;
    auto run = [&, large_before = large->size()](View& view) -> Status {
      large->resize(large_before);
      const std::span<const InodeId> batch = inodes.first(std::min(inodes.size(), kInodesPerBatch));
      for (InodeId inode : batch) {
        view.Want<pb::ReapRecord>(ReapKey(inode));
        view.Want<pb::ExtentRecord>(ExtentKey(inode, 0));
      }
      for (taken = 0; taken < batch.size() && view.changes().size() < kFullReapBatch; ++taken) {
        const InodeId inode = batch[taken];
        TRY_ASSIGN(const pb::ReapRecord* reap, view.Get<pb::ReapRecord>(ReapKey(inode)));
        if (!reap) continue;  // already done: a scan of the database has queued it twice
        TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(inode, 0));
        if (reap->extents() != 1 || !extent) {
          large->push_back(inode);
          continue;
        }
        TRY(chunks_.DropExtent(view, inode, 0));
        view.Delete(ReapKey(inode));
      }
      return {};
    };
    CO_TRY_ASSIGN(const TxnId submitted, co_await driver_.Submit(run));
    last = std::max(last, submitted);
    inodes = inodes.subspan(taken);
  }
  CO_TRY(co_await commit_.Wait(last, CommitLevel::kLogged));
  FAULT_POINT("delete:reaped");
  co_return Status();
}

Task<Status> Reaper::DropLarge(InodeId inode) {
  Pages pages(store_, Key(KeyKind::kExtent, inode.value), kExtentsPerBatch);
  while (pages.more() && !stop_) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    auto run = [this, inode, &page, &pages](View& view) -> Status {
      for (const ScannedRecord& record : page) {
        TRY(chunks_.DropExtent(view, inode, record.key.number(1)));
      }
      if (!pages.more()) view.Delete(ReapKey(inode));
      return {};
    };
    CO_TRY(co_await driver_.Execute(run));
    FAULT_POINT("delete:reaped-some");
  }
  co_return Status();
}

}  // namespace shoal::meta
