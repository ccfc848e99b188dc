#include "metaserver/survey/copies_count.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/cluster/certainty.h"
#include "common/proto/events.pb.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kRecordsAtOnce = TestCap<size_t>(100'000);  // records: others use the thread as well
constexpr Duration kLongestWait = 1s;
constexpr Duration kQuick = 200ms;  // a count that took no longer is waited for

}  // namespace

std::set<ServerId> LiveServers(const Chunkservers& servers) {
  std::set<ServerId> live;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (servers.PresenceOf(id.value, BootNow()) == Presence::kLive) live.insert(id);
  }
  return live;
}

std::optional<Duration> CopiesCount::age() const {
  if (!counted_) return std::nullopt;
  return std::chrono::steady_clock::now() - *counted_;
}

void CopiesCount::Fill(pb::Overview* out) const {
  std::map<std::pair<uint32_t, uint32_t>, pb::CopiesCount> as_copies;
  for (const auto& [key, chunks] : counts_.matrix) {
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
  out->set_crowded_chunks(counts_.crowded);
  if (!read_) out->mutable_status()->set_not_known("not all chunks could be counted: " + read_.error().message);
  if (out->status().not_known().empty())  // only this count finds crowded parts
    out->mutable_status()->set_not_known(WhyNotKnown({.chunks = !counted_ && policies_.has_codes()}));
}

uint64_t CopiesCount::made() const { return counters_.replicated_chunks.value() + counters_.rebuilt_parts.value(); }

uint64_t CopiesCount::missing() const {
  const uint64_t since = made() - counts_.made;
  return counts_.missing - std::min(counts_.missing, since);
}

size_t CopiesCount::GoneServers() const {
  return static_cast<size_t>(std::ranges::count_if(servers_.registry().all(),
                                                   [this](const auto& s) { return servers_.IsGone(s.first.value); }));
}

bool CopiesCount::IsOld() const {
  if (due() || *age() > std::max<Duration>(1s, took_ * 20)) return true;
  return took_ <= kQuick && live_ != LiveServers(servers_);
}

Task<void> CopiesCount::Refresh() {
  const SteadyTime until = std::chrono::steady_clock::now() + kLongestWait;
  for (int left = 2;;) {  // servers may come and go during a count
    if (!running_ && !background_.stopping() && left > 0 && IsOld()) {
      --left;
      running_ = true;
      background_.Spawn(Run());
    }
    if (!running_ || (counted_ && took_ > kQuick) || std::chrono::steady_clock::now() >= until) co_return;
    co_await background_.WaitForChange();
  }
}

void CopiesCount::Counts::Add(const ClusterHealth& health, const pb::ChunkRecord& record) {
  if (!record.written()) return;
  const Redundancy redundancy = health.RedundancyOf(record);
  matrix[{redundancy.needed(), redundancy.wanted(), redundancy.good()}]++;
  missing += redundancy.tolerance() >= 0 ? redundancy.missing() : 0;
  waiting += redundancy.tolerance() < 0 && redundancy.missing() > 0;
  crowded += IsCoded(record) && health.CrowdingOf(record).misplaced;
}

Task<void> CopiesCount::Run() {
  const SteadyTime start = std::chrono::steady_clock::now();
  const ClusterHealth health(servers_, damage_, policies_);
  const size_t gone = GoneServers();
  std::set<ServerId> live = LiveServers(servers_);
  std::optional<ChunkPass> pass;
  Counts counts;
  Status read;
  auto count_some = [&](leveldb::DB* db) {
    if (!pass) {
      counts.made = made();
      pass.emplace(db);
    }
    read = pass->Run([&](ChunkId, const pb::ChunkRecord& record) { counts.Add(health, record); }, kRecordsAtOnce);
  };
  while (read && !(pass && pass->done()) && !background_.stopping()) co_await thread_.Run(count_some);
  running_ = false;
  const bool done = pass && pass->done();
  if (done || !read) read_ = std::move(read);
  if (!done) co_return;
  counts_ = std::move(counts);
  gone_ = gone;
  live_ = std::move(live);
  counted_ = std::chrono::steady_clock::now();
  took_ = *counted_ - start;
  background_.Changed();
}

}  // namespace shoal::meta
