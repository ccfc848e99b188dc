// CopiesSetter: making and giving up the copies of the chunks that were listed.
#include <algorithm>

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/events/journal.h"
#include "metaserver/transfers/repair.h"
#include "metaserver/transfers/set_copies.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kFitPage = TestCap<size_t>(1024);
constexpr Duration kFitPause = 5s;  // before what could not be done is tried again
constexpr size_t kMaxEnded = 16;

}  // namespace

Task<void> CopiesSetter::FitAll() {
  std::vector<uint64_t> due;
  auto now = std::chrono::steady_clock::now();
  for (const auto& [id, run] : runs_) {
    if (now >= run.again) due.push_back(id);
  }
  for (uint64_t id : due) {
    Status done = co_await FitPage(id);
    if (done) continue;
    if (!background_.stopping()) LogWarning("changing the number of copies: {}; retrying", ToString(done.error()));
    runs_[id].again = now + kFitPause;
  }
  fitting_ = false;
  // At once, off this stack; what waits for something begins with a tick.
  background_.Post([this] {
    if (!background_.stopping()) Tick();
  });
}

Task<Status> CopiesSetter::FitPage(uint64_t id) {
  Run& run = runs_[id];
  const bool from_start = run.next.empty(), marked = !unmarked_.contains(id);
  const ScanRange range(from_start ? CopiesLeftKey(id, CopiesStep::kChunk, 0) : run.next,
                        Key(KeyKind::kCopiesLeft, id, static_cast<uint64_t>(CopiesStep::kChunk)).PrefixEnd());
  CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(range, kFitPage));
  if (found.records.empty() && found.next.empty() && from_start) {
    if (!marked) {
      run.again = std::chrono::steady_clock::now() + 100ms;  // nothing is listed yet
      co_return Status();
    }
    co_return co_await End(id);
  }
  Page page;
  page.run = id;
  pb::CopiesLeft left;
  uint64_t largest = 0;
  for (const ScannedRecord& record : found.records) {
    (void)left.ParseFromString(record.value);
    page.chunks.emplace_back(record.key.number(2), left.bytes());
    largest = std::max(largest, left.bytes());
  }
  TaskGroup group(background_.loop());
  const size_t slots = scheduler_.SlotsInCluster(TransferKind::kSetCopies, largest);
  for (size_t i = 0; i < std::min(slots, page.chunks.size()); i++) group.Spawn(FitSome(&page));
  co_await group.Join();
  run.next = found.next;
  run.failed |= page.failed;
  if (run.next.empty() && run.failed) run.again = std::chrono::steady_clock::now() + kFitPause;
  if (run.next.empty() && !run.failed) waits_for_.clear();
  if (run.next.empty()) run.failed = false;
  co_return Status();
}

Task<void> CopiesSetter::FitSome(Page* page) {
  while (page->next < page->chunks.size() && !background_.stopping()) {
    const ChunkId chunk = page->chunks[page->next].first;
    const uint64_t bytes = page->chunks[page->next].second;
    page->next++;
    Result<bool> fits = co_await repairer_.Fit(chunk);
    if (!fits || !*fits) {
      page->failed = true;
      waits_for_ = fits ? "no other chunkserver has room, or good copies are on chunkservers that are down"
                        : ToString(fits.error());
      continue;
    }
    FAULT_POINT("copies:changed-one");
    Step step = [id = page->run, chunk, bytes](View& view, pb::CopiesRun* run) -> Status {
      Key key = CopiesLeftKey(id, CopiesStep::kChunk, chunk.value);
      TRY_ASSIGN(const pb::CopiesLeft* left, view.Get<pb::CopiesLeft>(key));
      if (!left) return {};
      view.Delete(key);
      run->set_chunks_left(run->chunks_left() - 1);
      run->set_bytes_left(run->bytes_left() - bytes);
      return {};
    };
    Status changed = co_await Change(page->run, std::move(step));
    page->failed |= !changed;
  }
}

// Nothing is left of the run: its record goes.
Task<Status> CopiesSetter::End(uint64_t id) {
  Step step = [this, id](View& view, pb::CopiesRun* run) -> Status {
    pb::CopiesRun last = *run;
    view.Delete(CopiesKey(id));
    view.OnApplied([this, ended = std::move(last)](TxnId) {
      if (!ended.copies() || ended.former_copies()) return;
      const auto overtook = [&](const pb::CopiesRun& other) {
        return other.inode() == ended.inode() && other.id() > ended.id();
      };
      if (std::ranges::none_of(ended_, overtook)) {
        journal_.Note({.kind = EventKind::kCopiesSet,
                       .text = fmt::format("{}: all files now have {} copies ({} files, {} chunks changed)",
                                           ended.name(), ended.copies(), ended.files(), ended.chunks()),
                       .inode = InodeId(ended.inode())});
      }
      ended_.push_front(ended);
      if (ended_.size() > kMaxEnded) ended_.pop_back();
    });
    return {};
  };
  Status changed = co_await Change(id, std::move(step));
  if (changed) runs_.erase(id);
  co_return changed;
}

}  // namespace shoal::meta
