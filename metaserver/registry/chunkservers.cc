#include "metaserver/registry/chunkservers.h"

#include <algorithm>

#include "metaserver/registry/damage.h"

namespace shoal::meta {
namespace {

constexpr Duration kNeededFor = 10min, kUnreachableNeededFor = 30s, kObstructsFor = 8s;
constexpr Duration kLongestProbeWait = 8s;
// Limit on the set of chunks for which a recovery was already tried to exclude an impaired server. A full set is
// cleared, which at worst causes one more recovery of each chunk in it.
constexpr size_t kMaxClaimedChains = 100'000;

bool IsSlow(const ServerEntry& entry) {
  return entry.impairment == Impairment::kSlowLink || entry.impairment == Impairment::kSlowDisk;
}

Duration GraceOf(const ServerEntry& entry, const MetaServerOptions& options) {
  return entry.marks.draining && entry.drained_dead ? Duration{0} : options.rereplication_grace;
}

}  // namespace

Chunkservers::Chunkservers(Background& background, const MetaServerOptions& options)
    : background_(background),
      options_(options),
      registry_(options.server_lease, options.server_lease_margin),
      rng_(std::random_device()()) {}

std::shared_ptr<Connection> Chunkservers::ConnectionOf(uint32_t server) const {
  const ServerEntry* entry = registry_.Find(ServerId(server));
  if (!entry || !entry->connection || entry->connection->closed()) return nullptr;
  return entry->connection;
}

std::string Chunkservers::NameOf(uint32_t server) const {
  const ServerEntry* entry = registry_.Find(ServerId(server));
  return entry && !entry->name.empty() ? entry->name : std::to_string(server);
}

bool Chunkservers::IsImpaired(uint32_t server) const {
  const ServerEntry* entry = any_impaired_ ? registry_.Find(ServerId(server)) : nullptr;
  return entry && entry->impairment != Impairment::kNone;
}

bool Chunkservers::IsDependable(uint32_t server) const {
  if (!IsLive(server) || IsImpaired(server)) return false;
  const ServerEntry& entry = *registry_.Find(ServerId(server));
  return entry.confirmed && !entry.sums.hangs;
}

void Chunkservers::NeedHolders(const pb::ChunkRecord& record) {
  for (const pb::ReplicaRecord& piece : PiecesOf(record)) {
    ServerEntry* entry = registry_.Find(ServerId(piece.server()));
    if (entry && entry->suspended)
      entry->needed_until = BootNow() + (entry->confirmed || IsSlow(*entry) ? kNeededFor : kUnreachableNeededFor);
  }
}

void Chunkservers::NeedSlowServers() {
  for (auto& [id, entry] : registry_.all()) {
    if (IsSlow(entry) && entry.suspended) entry.needed_until = BootNow() + kNeededFor;
  }
}

bool Chunkservers::ClaimImpairedChain(ChunkId chunk, const pb::ChunkRecord& record) {
  if (std::ranges::none_of(record.replicas(), [this](const auto& r) { return IsImpaired(r.server()); })) return false;
  const auto others = std::ranges::count_if(
      record.replicas(), [this](const auto& r) { return IsLive(r.server()) && !IsImpaired(r.server()) && !Lags(r); });
  for (const pb::ReplicaRecord& r : record.replicas()) {
    if (others == 0 || !IsImpaired(r.server()) || !IsLive(r.server())) continue;
    ServerEntry& holder = *registry_.Find(ServerId(r.server()));
    const bool kept = !IsSlow(holder) && others < MinCopies(record.copies());
    if (kept || std::ranges::any_of(holder.disks, &DiskState::stalled))
      holder.obstructs_until = BootNow() + kObstructsFor;
  }
  if (claimed_chains_.size() >= kMaxClaimedChains) claimed_chains_.clear();
  return claimed_chains_.insert(chunk).second;
}

void Chunkservers::SetAnyImpaired(bool any) {
  any_impaired_ = any;
  if (!any) claimed_chains_.clear();
}

Task<void> Chunkservers::AwaitProbes() {
  auto undecided = [this](const auto& one) {
    return !one.second.confirmed && IsLive(one.first.value) && !IsImpaired(one.first.value);
  };
  const BootTime end = BootNow() + kLongestProbeWait;
  while (std::ranges::any_of(registry_.all(), undecided) && BootNow() < end && !background_.stopping())
    co_await background_.WaitForChange();
}

void Chunkservers::FillLeftOut(google::protobuf::RepeatedPtrField<std::string>* addresses) const {
  if (!any_impaired_) return;
  auto find = [this] {
    std::set<std::string> left_out;
    for (const auto& [id, entry] : registry_.all()) {
      if (entry.suspended && entry.connection) left_out.insert(entry.address);
    }
    // Don't report an address as suspended if a working server has it too. A copied configuration can make one server
    // advertise another's address.
    for (const auto& [id, entry] : registry_.all()) {
      if (!entry.suspended && entry.connection) left_out.erase(entry.address);
    }
    return left_out;
  };
  for (const std::string& address : left_out_.Get(registry_, BootNow(), {}, find)) addresses->Add(std::string(address));
}

bool Chunkservers::IsGone(uint32_t server) const { return PresenceOf(server, BootNow()) >= Presence::kGone; }

Presence Chunkservers::PresenceOf(uint32_t server, BootTime now) const {
  const ServerEntry* entry = registry_.Find(ServerId(server));
  if (!entry) return Presence::kRemoved;
  const ServerState state = registry_.State(*entry, now);
  if (state == ServerState::kSuspect) return Presence::kSuspect;
  if (state == ServerState::kLive) {
    const bool unreadable =
        !entry->confirmed && (entry->impairment == Impairment::kUnreachable ||
                              entry->impairment == Impairment::kLargePacketsLost || reach_.IsCutOff(entry->id));
    return unreadable ? Presence::kSuspect : Presence::kLive;
  }
  const bool expected = InMaintenance(*entry) || registry_.DeadFor(*entry, now) < GraceOf(*entry, options_);
  return expected ? Presence::kDead : Presence::kGone;
}

std::optional<Duration> Chunkservers::GraceLeft(const ServerEntry& entry) const {
  const BootTime now = BootNow();
  if (entry.gone_handled || registry_.State(entry, now) == ServerState::kLive || InMaintenance(entry))
    return std::nullopt;
  return std::max(GraceOf(entry, options_) - registry_.DeadFor(entry, now), Duration{0});
}

Redundancy Chunkservers::RedundancyOf(const pb::ChunkRecord& record) const {
  const BootTime now = BootNow();
  return {record, [&](const pb::ReplicaRecord& r) { return ReplicaFacts{.presence = PresenceOf(r.server(), now)}; }};
}

Redundancy Chunkservers::RedundancyOf(const pb::ChunkRecord& record, const KnownDamage& damage) const {
  const BootTime now = BootNow();
  auto facts_of = [&](const pb::ReplicaRecord& r) {
    return ReplicaFacts{PresenceOf(r.server(), now), damage.IntegrityOf(InstanceId(r.instance()))};
  };
  return {record, facts_of};
}

PartSites Chunkservers::Sites() const {
  const BootTime now = BootNow();
  return sites_.Get(registry_, now, {}, [&] { return registry_.Sites(now, WallClock(), options_.narrow_after); });
}

Chunkservers::Domains Chunkservers::OpenDomains() const {
  const BootTime now = BootNow();
  return domains_.Get(registry_, now, {}, [&] {
    std::set<std::string_view> racks, hosts;
    for (const auto& [id, entry] : registry_.all()) {
      if (PresenceOf(id.value, now) != Presence::kLive || entry.IsEmptied()) continue;
      racks.insert(entry.rack);
      hosts.insert(entry.Domain());
    }
    return Domains{racks.size(), hosts.size()};
  });
}

void Chunkservers::NoteLate(ServerId server) {
  if (ServerEntry* entry = registry_.Find(server)) entry->late_at = BootNow();
}

ServerId Chunkservers::LiveServerAt(const std::string& address) const {
  const auto& by_address = by_address_.Get(registry_, BootNow(), {}, [this] {
    std::multimap<std::string, ServerId> all;
    for (const auto& [id, entry] : registry_.all()) all.emplace(entry.address, id);
    return all;
  });
  const auto [first, last] = by_address.equal_range(address);
  const auto at = std::find_if(first, last, [this](const auto& entry) { return IsLive(entry.second.value); });
  return at == last ? ServerId() : at->second;
}

Reach::Told Chunkservers::ServersAt(const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                                    google::protobuf::RepeatedPtrField<std::string>* not_serving) const {
  Reach::Told servers;
  for (const pb::Unreachable& one : told) {
    if (const ServerId server = LiveServerAt(one.address())) {
      servers.emplace(server, WhyUnreached::Of(one));
    } else if (not_serving) {
      not_serving->Add(std::string(one.address()));
    }
  }
  return servers;
}

void Chunkservers::EndDeadCalls() {
  for (auto& [server, end] : calls_) {
    if (IsDead(server)) end();
  }
}

uint32_t Chunkservers::MinCopies(uint32_t copies) const {
  const uint32_t wanted = std::min(options_.min_copies, copies);
  return std::max(1u, static_cast<uint32_t>(registry_.CountSeats(wanted)));
}

Status Chunkservers::CheckEnoughToWrite(uint32_t copies) const {
  const uint32_t min_copies = MinCopies(copies);
  const BootTime now = BootNow();
  size_t possible = 0;
  for (const auto& [id, entry] : registry_.all()) {
    if (registry_.State(entry, now) != ServerState::kDead && ++possible >= min_copies) return {};
  }
  return Fail(ErrorCode::kNotEnoughServers,
              fmt::format("{} chunkservers are live, but writing needs {}", possible, min_copies));
}

bool Chunkservers::StartingUp() const { return registry_.AwaitsSome(BootNow()); }

void Chunkservers::FillExtent(ChunkId chunk, uint64_t index, const pb::ChunkRecord& record, uint64_t lease,
                              pb::Extent* out) const {
  out->set_index(index);
  out->set_chunk(chunk.value);
  out->set_version(record.version());
  out->set_written(record.written());
  out->set_lease(lease);
  if (!record.written() || record.has_blocks()) out->set_blocks(record.blocks());
  BootTime at = BootNow();
  if (IsCoded(record)) *out->mutable_coding() = record.coding();
  for (const pb::ReplicaRecord& replica : PiecesOf(record)) {
    if (Lags(replica)) continue;
    pb::Replica* r = IsCoded(record) ? out->add_parts() : out->add_replicas();
    r->set_part(replica.part());
    r->set_server(replica.server());
    r->set_instance(replica.instance());
    const ServerEntry* entry = registry_.Find(ServerId(replica.server()));
    if (!entry) continue;
    r->set_name(entry->name);
    if (registry_.State(*entry, at) == ServerState::kDead) continue;
    r->set_address(entry->address);
    r->set_live(registry_.State(*entry, at) == ServerState::kLive);
  }
}

Status CheckRegistered(const ServerEntry* server, const std::shared_ptr<Connection>& connection) {
  if (server && server->connection == connection) return {};
  return Fail(ErrorCode::kNotReady, "the chunkserver must register on this connection first");
}

bool IsReplicaError(ErrorCode code) {
  switch (code) {
    case ErrorCode::kVersionMismatch:
    case ErrorCode::kNoReplica:
    case ErrorCode::kCorrupt:
    case ErrorCode::kChecksumMismatch:
    case ErrorCode::kIo:
    case ErrorCode::kReadOnly:  // the replica's disk was remounted read-only after an error
    case ErrorCode::kNotSupported: return true;
    default: return false;
  }
}

}  // namespace shoal::meta
