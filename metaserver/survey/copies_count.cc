#include "metaserver/survey/copies_count.h"

#include <leveldb/db.h>

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/cluster/certainty.h"
#include "common/proto/events.pb.h"
#include "metaserver/chunks/damage.h"
#include "metaserver/chunks/metrics.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"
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
  for (const auto& [key, chunks] : matrix_) {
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
  out->set_crowded_chunks(crowded_);
  if (out->status().not_known().empty())  // only this count finds crowded parts
    out->mutable_status()->set_not_known(WhyNotKnown({.chunks = !counted_ && policies_.has_codes()}));
}

uint64_t CopiesCount::made() const { return counters_.replicated_chunks.value() + counters_.rebuilt_parts.value(); }

uint64_t CopiesCount::missing() const {
  const uint64_t since = made() - made_;
  return missing_ - std::min(missing_, since);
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

void CopiesCount::CountSome(leveldb::DB* db, const ClusterHealth& health, Part* part) const {
  if (!part->snapshot) {
    part->made = made();
    part->snapshot = std::make_unique<HeldSnapshot>(db);
  }
  std::unique_ptr<leveldb::Iterator> it(db->NewIterator(Verified(part->snapshot->get(), false)));
  const Key end = Key(KeyKind::kChunk).PrefixEnd();
  pb::ChunkRecord record;
  size_t seen = 0;
  it->Seek(SliceOf(part->next));
  part->next = {};
  for (; it->Valid(); it->Next()) {
    const std::string_view key = ViewOf(it->key());
    if (key >= end.view()) break;
    if (++seen > kRecordsAtOnce) {
      part->next = Key::FromBytes(key);
      break;
    }
    if (!record.ParseFromArray(it->value().data(), static_cast<int>(it->value().size())) || !record.written()) continue;
    const Redundancy redundancy = health.RedundancyOf(record);
    const uint32_t missing = redundancy.missing();
    part->matrix[{redundancy.needed(), redundancy.wanted(), redundancy.good()}]++;
    part->missing += redundancy.tolerance() >= 0 ? missing : 0;
    part->waiting += redundancy.tolerance() < 0 && missing > 0;
    part->crowded += IsCoded(record) && health.CrowdingOf(record).misplaced;
  }
  if (!it->status().ok()) part->status = Fail(ErrorCode::kIo, it->status().ToString());
}

Task<void> CopiesCount::Run() {
  const SteadyTime start = std::chrono::steady_clock::now();
  auto part = std::make_shared<Part>();
  auto health = std::make_shared<ClusterHealth>(servers_, damage_, policies_);
  const size_t gone = GoneServers();
  std::set<ServerId> live = LiveServers(servers_);
  part->next = Key(KeyKind::kChunk);
  while (!part->next.empty() && part->status && !background_.stopping()) {
    std::function<void(leveldb::DB*)> job = [this, part, health](leveldb::DB* db) {
      CountSome(db, *health, part.get());
    };
    co_await thread_.Run(std::move(job));
  }
  running_ = false;
  if (!part->status || !part->next.empty()) co_return;
  matrix_ = std::move(part->matrix);
  missing_ = part->missing;
  waiting_ = part->waiting;
  crowded_ = part->crowded;
  made_ = part->made;
  gone_ = gone;
  live_ = std::move(live);
  counted_ = std::chrono::steady_clock::now();
  took_ = *counted_ - start;
  background_.Changed();
}

}  // namespace shoal::meta
