#include "metaserver/survey/copies_count.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/cluster/certainty.h"
#include "common/proto/events.pb.h"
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

CopyCounts CopiesCount::Present() const {
  if (!counts_) return {};
  CopyCounts all = losses_.Shortfall();
  all.Add(counts_->copies);
  return all;
}

void CopiesCount::Fill(pb::Overview* out) const {
  std::map<std::pair<uint32_t, uint32_t>, pb::CopiesCount> as_copies;
  const CopyCounts all = Present();
  for (const auto& [key, count] : all.matrix) {
    if (count <= 0) continue;
    const auto chunks = static_cast<uint64_t>(count);
    const auto [needed, wanted, present] = key;
    pb::CopiesCount& copies = as_copies[{AsCopies(wanted, needed), AsCopies(present, needed)}];
    copies.set_chunks(copies.chunks() + chunks);
    if (needed == 1) continue;
    copies.set_coded(copies.coded() + chunks);
    pb::PartsCount* parts = out->add_parts();
    parts->set_k(needed);
    parts->set_m(wanted - needed);
    parts->set_present(present);
    parts->set_chunks(chunks);
  }
  for (auto& [key, copies] : as_copies) {
    copies.set_wanted(key.first);
    copies.set_present(key.second);
    *out->add_copies() = std::move(copies);
  }
  out->set_copies_age_ms(counts_ ? 0 : UINT64_MAX);
  if (counts_) out->set_crowded_chunks(static_cast<uint64_t>(std::max<int64_t>(0, counts_->crowded)));
  if (!read_) out->mutable_status()->set_not_known("not all chunks could be counted: " + read_.error().message);
  if (out->status().not_known().empty())  // only this count finds crowded parts
    out->mutable_status()->set_not_known(WhyNotKnown({.chunks = !counts_ && policies_.has_codes()}));
}

uint64_t CopiesCount::made() const { return counters_.replicated_chunks.value() + counters_.rebuilt_parts.value(); }

uint64_t CopiesCount::missing() const { return static_cast<uint64_t>(std::max<int64_t>(0, Present().missing)); }
uint64_t CopiesCount::waiting() const { return static_cast<uint64_t>(std::max<int64_t>(0, Present().waiting)); }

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
