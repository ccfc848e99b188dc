#include "metaserver/survey/copies_count.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/db/chunk_pass.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kRecordsAtOnce = TestCap<size_t>(100'000);  // records: others use the thread as well
constexpr Duration kLongestWait = 1s;
const int64_t kFewChunks = TestCap<int64_t>(10'000);

}  // namespace

std::set<ServerId> LiveServers(const Chunkservers& servers) {
  std::set<ServerId> live;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (servers.PresenceOf(id.value, BootNow()) == Presence::kLive) live.insert(id);
  }
  return live;
}

bool CopiesCount::AreFew() const { return totals_.chunks <= kFewChunks; }

size_t CopiesCount::HashOfLayout() const {
  std::string layout = std::to_string(policies_.all().size());
  for (const auto& [id, e] : servers_.registry().all()) {
    fmt::format_to(std::back_inserter(layout), "\n{} {} {} {} {} {}", id.value, e.rack, e.Domain(), e.storage_class,
                   e.knows_parts, e.IsEmptied() || servers_.IsGone(id.value));
  }
  return std::hash<std::string>()(layout);
}

bool CopiesCount::IsOld() const {
  if (!counts_) return true;
  const bool rested = Now() - counted_ > std::max<Duration>(1s, took_ * 20);
  if (AreFew()) return rested || live_ != LiveServers(servers_);
  if (!rested) return false;
  // Parts on a server that was away have not counted as crowded.
  return !read_ ||
         (policies_.has_codes() && (layout_ != HashOfLayout() || !std::ranges::includes(live_, LiveServers(servers_))));
}

Task<void> CopiesCount::Refresh() {
  const SteadyTime until = std::chrono::steady_clock::now() + kLongestWait;
  for (int left = 2;;) {  // servers may come and go during a count
    if (!running_ && !background_.stopping() && left > 0 && IsOld()) {
      --left;
      running_ = true;
      background_.Spawn(Run());
    }
    if (!running_ || (counts_ && !AreFew()) || std::chrono::steady_clock::now() >= until) co_return;
    co_await background_.WaitForChange();
  }
}

void CopiesCount::Counts::Add(const pb::ChunkRecord& record, int sign) {
  if (!record.written()) return;
  copies.Add(Redundancy::AsRecorded(record), sign);
  if (IsCoded(record) && health->CrowdingOf(record).misplaced) crowded += sign;
}

void CopiesCount::Changed(const RecordChange& change) {
  for (std::optional<Counts>* counts : {&counts_, &since_}) {
    if (!*counts) continue;
    (*counts)->Add(ChunkBefore(change), -1);
    (*counts)->Add(ChunkAfter(change), 1);
  }
}

Task<void> CopiesCount::Run() {
  const SteadyTime start = Now();
  const size_t layout = HashOfLayout();
  std::set<ServerId> live = LiveServers(servers_);
  Counts counts;
  counts.health = std::make_shared<ClusterHealth>(servers_, damage_, policies_);
  since_ = counts;
  FormerChunks former;
  std::optional<ChunkPass> pass;
  auto begin = [&](leveldb::DB* db) { pass.emplace(db); };
  Status read = co_await moments_.Take(&former, begin);
  auto count = [&](ChunkId chunk, const pb::ChunkRecord& record) {
    records_read_.Add();
    if (!former.contains(chunk)) counts.Add(record, 1);
  };
  auto count_some = [&](leveldb::DB*) {
    read = pass->Run(count, kRecordsAtOnce);
    if (!pass->done()) return;
    for (const auto& [chunk, record] : former) counts.Add(record, 1);
  };
  while (read && !pass->done() && !background_.stopping()) co_await moments_.thread().Run(count_some);
  counts.copies.Add(since_->copies);
  counts.crowded += since_->crowded;
  since_.reset();
  running_ = false;
  const bool done = pass && pass->done();
  if (done || !read) read_ = std::move(read);
  counted_ = Now();
  took_ = counted_ - start;
  if (!done) co_return;
  counts_ = std::move(counts);
  layout_ = layout;
  live_ = std::move(live);
  background_.Changed();
}

}  // namespace shoal::meta
