#include "metaserver/sessions/client_keys.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <random>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/os/host_name.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"
#include "common/rpc/pass.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/paths.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/sessions/key_loans.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

constexpr size_t kMaxName = 64, kMaxGroups = 64;
constexpr Duration kLookForEnded = 1s;
constexpr Duration kForgetServer = 600s;
constexpr int64_t kSeconds = 1'000'000'000;
// A key's time of last use is written to disk only when it has advanced by more than this.
constexpr int64_t kSeenStep = 3600 * kSeconds;
// How long a revocation waits for the chunkservers to store it.
constexpr Duration kRevocationStored = 5s, kRevocationPoll = 50ms;
// How long a revoked key's record is kept, so that its users are told why they are refused.
constexpr int64_t kKeepRevoked = 24 * 3600 * kSeconds;
constexpr int64_t kKeepExpired = 30 * 24 * 3600 * kSeconds;
constexpr int64_t kSoon = 14 * 24 * 3600 * kSeconds;

std::string TimeText(int64_t ns) {
  return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC", fmt::gmtime(static_cast<std::time_t>(ns / kSeconds)));
}

Status CheckRights(const pb::ClientRights& rights) {
  const std::string& name = rights.name();
  const bool plain = !name.empty() && name.size() <= kMaxName && Printable(name) == name && name.find('=') == name.npos;
  if (!plain || name.front() == ' ' || name.back() == ' ')
    return Fail(ErrorCode::kInvalidArgument, "the name of a key has 1 to 64 printable characters, and no '='");
  if (rights.groups_size() > static_cast<int>(kMaxGroups))
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("a key can have at most {} groups: name one, as in --squash USER:GROUP", kMaxGroups));
  if (rights.manage() && (!rights.root() || rights.read_only()))
    return Fail(ErrorCode::kInvalidArgument, "a key that manages needs a root, and can't be read-only");
  return {};
}

// Returns when the key was revoked, or else its expiry time; 0 if it never expires.
int64_t EndOf(const pb::ClientKeyRecord& key) { return key.revoked_ns() ? key.revoked_ns() : key.rights().until_ns(); }
bool HasEnded(const pb::ClientKeyRecord& key, int64_t now_ns) {
  const int64_t end = EndOf(key);
  return end != 0 && now_ns >= end;
}

// Returns a message saying why no valid key has this name: there is none, or the latest was revoked or has expired.
std::string WhyNone(const auto& keys, const std::string& name) {
  const pb::ClientKeyRecord* last = nullptr;
  for (const auto& [serial, entry] : keys) {
    if (entry.record.rights().name() == name && (!last || last->made_ns() < entry.record.made_ns()))
      last = &entry.record;
  }
  if (!last) return fmt::format("there is no client key '{}'", name);
  return fmt::format("the client key '{}' {} at {}", name, last->revoked_ns() ? "was revoked" : "expired",
                     TimeText(EndOf(*last)));
}

}  // namespace

ClientKeys::ClientKeys(const CoreContext& context, Sessions& sessions) : CoreContext(context), sessions_(sessions) {}

void ClientKeys::Register() {
  driver_.OnTask(pb::ADD_CLIENT_KEY, this, &ClientKeys::Add);
  driver_.OnTask(pb::LIST_KEYS, this, &ClientKeys::List);
  driver_.OnTask(pb::REVOKE_CLIENT_KEY, this, &ClientKeys::Revoke);
  driver_.OnTask(pb::LEND_KEY, this, &ClientKeys::Lend);
}

Task<Status> ClientKeys::Start() {
  auto load = [this](const ScannedRecord& found) -> Status {
    Entry entry;
    if (!entry.record.ParseFromString(found.value)) return Fail(ErrorCode::kCorrupt, found.key.ToString());
    entry.seen_ns = entry.record.seen_ns();
    keys_[static_cast<uint32_t>(found.key.number(0))] = std::move(entry);
    return {};
  };
  CO_TRY(co_await ScanAll(store_, KeyKind::kClientKey, load));
  Tick();
  co_return Status();
}

// ---- which keys are valid ----

bool ClientKeys::IsReadOnly(const Session& session) const {
  if (session.rights) return session.rights->read_only();
  const auto key = keys_.find(session.client_key);
  return key != keys_.end() && key->second.record.rights().read_only();
}

Status ClientKeys::Check(const pb::ClientRights& rights) {
  if (rights.lender() && rights.serial() == kSerialOfClusterLoans) return {};
  const auto found = keys_.find(rights.serial());
  if (found == keys_.end()) {
    return Fail(ErrorCode::kAccessDenied,
                fmt::format("the key '{}' was revoked, or made after the backup that the metadata was restored from: "
                            "ask for a new one",
                            rights.name()));
  }
  Entry& entry = found->second;
  const int64_t now = WallClock();
  if (HasEnded(entry.record, now)) {
    return Fail(ErrorCode::kAccessDenied,
                fmt::format("the key '{}' {} at {}: ask for a new one", rights.name(),
                            entry.record.revoked_ns() ? "was revoked" : "expired", TimeText(EndOf(entry.record))));
  }
  entry.seen_ns = now;
  return {};
}

std::vector<pb::ClientRights> ClientKeys::Expiring() const {
  const int64_t now = WallClock();
  std::vector<pb::ClientRights> found;
  for (const auto& [serial, entry] : keys_) {
    if (entry.seen_ns > now - kSoon && !HasEnded(entry.record, now) && HasEnded(entry.record, now + kSoon))
      found.push_back(entry.record.rights());
  }
  std::ranges::sort(found, {}, &pb::ClientRights::until_ns);
  return found;
}

void ClientKeys::Tick() {
  timer_ = env_.loop.RunAfter(kLookForEnded, [this] { Tick(); });
  EndSessions();
  const int64_t now = WallClock();
  std::vector<uint32_t> forgotten, seen;
  for (const auto& [serial, entry] : keys_) {
    const int64_t kept = entry.record.revoked_ns() ? kKeepRevoked : kKeepExpired;
    if (HasEnded(entry.record, now - kept)) {
      forgotten.push_back(serial);
    } else if (entry.seen_ns - entry.record.seen_ns() > kSeenStep) {
      seen.push_back(serial);
    }
  }
  if (!forgotten.empty()) driver_.Spawn(Forget(std::move(forgotten)));
  if (!seen.empty()) driver_.Spawn(SaveSeen(std::move(seen)));
}

void ClientKeys::EndSessions() {
  const int64_t now = WallClock();
  // Collected first, as ending a session changes the table.
  std::vector<std::pair<SessionId, std::shared_ptr<Connection>>> ended;
  for (const auto& [id, session] : sessions_.all()) {
    if (session->client_key == 0 || session->client_key == kSerialOfClusterLoans || session->ending) continue;
    const auto key = keys_.find(session->client_key);
    if (key == keys_.end() || HasEnded(key->second.record, now)) ended.emplace_back(id, session->connection.lock());
  }
  for (const auto& [id, connection] : ended) {
    sessions_.Evict(id, "its key was revoked or has expired");
    // Close the connection, so that the client reconnects at once and is told why its key is refused.
    if (connection) connection->Close(Error{ErrorCode::kUnavailable, "the client's key has ended"});
  }
}

// ---- records ----

void ClientKeys::Put(View& view, pb::ClientKeyRecord record) {
  const uint32_t serial = record.rights().serial();
  *view.Put<pb::ClientKeyRecord>(ClientKeyKey(serial)) = record;
  view.OnApplied([this, serial, record = std::move(record)](TxnId) { keys_[serial].record = record; });
}

Task<void> ClientKeys::SaveSeen(std::vector<uint32_t> serials) {
  auto run = [&](View& view) -> Status {
    for (uint32_t serial : serials) {
      const auto found = keys_.find(serial);
      if (found == keys_.end()) continue;
      pb::ClientKeyRecord record = found->second.record;
      record.set_seen_ns(found->second.seen_ns);
      Put(view, std::move(record));
    }
    return {};
  };
  (void)co_await driver_.Execute(run);  // on failure, a later tick retries
}

Task<void> ClientKeys::Forget(std::vector<uint32_t> serials) {
  auto run = [&](View& view) -> Status {
    for (uint32_t serial : serials) {
      if (const auto found = keys_.find(serial); found != keys_.end()) ReleaseRoot(view, found->second.record.rights());
      view.Delete(ClientKeyKey(serial));
    }
    view.OnApplied([this, serials](TxnId) {
      for (uint32_t serial : serials) keys_.erase(serial);
    });
    return {};
  };
  (void)co_await driver_.Execute(run);
}

// ---- roots ----

void ClientKeys::ReleaseRoot(View& view, const pb::ClientRights& rights) const {
  const InodeId root(rights.root());
  const Area* area = view.areas().Find(root);
  if (!area || !area->record.quota().key_root()) return;
  for (const auto& [serial, entry] : keys_) {
    if (serial != rights.serial() && entry.record.rights().root() == root.value &&
        !HasEnded(entry.record, view.now_ns()))
      return;
  }
  view.MutableArea(root)->mutable_quota()->clear_key_root();
}

Task<Result<std::string>> ClientKeys::PathOfRoot(InodeId root) {
  if (!root) co_return std::string();
  const Result<std::string> path = co_await PathOfDirectory(driver_, store_, root);
  if (path) co_return "/" + *path;
  if (path.error().code != ErrorCode::kNotFound) co_return Fail(path.error());
  co_return std::string();
}

// ---- the methods ----

const ClientKeys::Entry* ClientKeys::FindNamed(const std::string& name) const {
  const int64_t now = WallClock();
  for (const auto& [serial, entry] : keys_) {
    if (entry.record.rights().name() == name && !HasEnded(entry.record, now)) return &entry;
  }
  return nullptr;
}

// Serial numbers are random, so that a key made after a restore does not reuse the number of one made after the backup.
uint32_t ClientKeys::NewSerial() const {
  std::random_device random;
  for (;;) {
    const uint32_t serial = random();
    if (serial != 0 && serial != kSerialOfClusterLoans && !keys_.contains(serial)) return serial;
  }
}

Result<pb::ClientKeyRecord> ClientKeys::RecordFor(const pb::AddClientKeyRequest& request) const {
  const std::string& name = request.rights().name();
  TRY(CheckRights(request.rights()));
  const Entry* known = FindNamed(name);
  if (request.renew()) {
    if (known) return known->record;
    return Fail(ErrorCode::kNotFound, WhyNone(keys_, name) + ": make a new one, without --renew");
  }
  if (known) {
    return Fail(ErrorCode::kExists,
                fmt::format("there is a client key '{}' already: revoke it first, or take another name", name));
  }
  const int64_t until = request.rights().until_ns(), now = WallClock();
  if (until && until <= now) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("a key until {} would have expired: it is {} here", TimeText(until), TimeText(now)));
  }
  pb::ClientKeyRecord record;
  *record.mutable_rights() = request.rights();
  record.mutable_rights()->set_serial(NewSerial());
  record.set_made_ns(now);
  return record;
}

Task<Result<TxnId>> ClientKeys::Add(CallInfo info, const pb::AddClientKeyRequest& request,
                                    pb::AddClientKeyResponse& response) {
  auto run = [&](View& view) -> Status {
    TRY_ASSIGN(pb::ClientKeyRecord record, RecordFor(request));
    if (const InodeId root(record.rights().root()); root && request.renew()) {
      TRY_ASSIGN(const bool there, IsKeyRoot(view, root));
      if (!there) return Fail(ErrorCode::kNotFound, "the key has lost its root: revoke it, and make a new one");
    } else if (root) {
      TRY(make_root_(view, root));
    }
    record.set_cluster_key(request.cluster_key());
    *response.mutable_rights() = record.rights();
    Put(view, std::move(record));
    return {};
  };
  CO_TRY_ASSIGN(const TxnId txn, co_await driver_.Execute(run, CommitLevel::kDurable));
  journal_.Note({.kind = EventKind::kKeyChanged,
                 .text = fmt::format("client key '{}' ({}) was {}", response.rights().name(),
                                     SerialText(response.rights().serial()), request.renew() ? "made anew" : "made"),
                 .by = AuthorOf(info)});
  const Result<std::string> path = co_await PathOfRoot(InodeId(response.rights().root()));
  response.set_root_path(path.value_or(""));
  co_return txn;
}

Task<Result<TxnId>> ClientKeys::Revoke(CallInfo info, const pb::RevokeClientKeyRequest& request,
                                       pb::RevokeClientKeyResponse& response) {
  uint32_t serial = 0;
  auto run = [&](View& view) -> Status {
    const Entry* known = FindNamed(request.name());
    if (!known) return Fail(ErrorCode::kNotFound, WhyNone(keys_, request.name()));
    serial = known->record.rights().serial();
    // Count the key's sessions here, because Tick may end them while the record is being synced.
    const auto uses_it = [&](const auto& entry) { return entry.second->client_key == serial && !entry.second->ending; };
    response.set_sessions(static_cast<uint32_t>(std::ranges::count_if(sessions_.all(), uses_it)));
    PutRevoked(view, known->record);
    return {};
  };
  CO_TRY_ASSIGN(const TxnId txn, co_await driver_.Execute(run, CommitLevel::kDurable));
  journal_.Note({.kind = EventKind::kKeyChanged,
                 .text = fmt::format("client key '{}' was revoked", request.name()),
                 .by = AuthorOf(info)});
  EndSessions();
  co_await AwaitStored(serial);
  co_return txn;
}

void ClientKeys::PutRevoked(View& view, pb::ClientKeyRecord record) {
  record.set_revoked_ns(WallClock());
  ReleaseRoot(view, record.rights());
  Put(view, std::move(record));
}

Task<void> ClientKeys::AwaitStored(uint32_t serial) {
  const SteadyTime began = Now();
  const auto lacks_it = [&](const auto& server) {
    return Now() - server.second.heard < 2 * env_.options.heartbeat_interval &&
           !std::ranges::contains(server.second.revoked, serial);
  };
  while (std::ranges::any_of(servers_, lacks_it) && Now() - began < kRevocationStored && !driver_.stopping())
    co_await env_.loop.Sleep(kRevocationPoll);
}

Task<Status> ClientKeys::RevokeAgain(const pb::RegisterRequest* request) {
  for (const uint32_t serial : request->revoked_keys()) {
    const auto is_valid = [&] { return keys_.contains(serial) && !keys_.at(serial).record.revoked_ns(); };
    if (!is_valid()) continue;
    auto run = [&](View& view) -> Status {
      if (!is_valid()) return {};
      view.OnApplied([this, name = keys_.at(serial).record.rights().name()](TxnId) {
        journal_.Note(
            {.kind = EventKind::kKeyChanged,
             .text = fmt::format("client key '{}' was revoked after the restored backup, and stays so", name)});
      });
      PutRevoked(view, keys_.at(serial).record);
      return {};
    };
    CO_TRY(co_await driver_.Execute(run, CommitLevel::kDurable));
  }
  co_return Status();
}

Task<Result<TxnId>> ClientKeys::Lend(CallInfo info, const pb::LendKeyRequest& request, pb::LendKeyResponse& response) {
  CO_TRY_ASSIGN(const pb::ClientRights rights,
                RightsOfLoan(info.connection ? info.connection->rights() : nullptr, request));
  ClusterKey key = MakeClientKey(*env_.rpc.current_key(), rights);
  key.about.clear();
  response.set_key(key.ToText());
  co_return TxnId();
}

Task<Result<TxnId>> ClientKeys::List(CallInfo info, const pb::ListKeysRequest& request,
                                     pb::ListKeysResponse& response) {
  if (!request.rotated().empty())
    journal_.Note({.kind = EventKind::kKeyChanged,
                   .text = "the cluster key was changed: " + request.rotated(),
                   .by = AuthorOf(info)});
  std::unordered_map<uint32_t, std::vector<const Session*>> sessions;
  for (const auto& [id, session] : sessions_.all()) sessions[session->client_key].push_back(session.get());
  for (const auto& [serial, entry] : keys_) {
    pb::ListKeysResponse::Client* client = response.add_clients();
    *client->mutable_key() = entry.record;
    client->mutable_key()->set_seen_ns(entry.seen_ns);
    client->set_sessions(static_cast<uint32_t>(sessions[serial].size()));
    for (const Session* session : sessions[serial]) {
      client->mutable_keys()->Add(session->keys.begin(), session->keys.end());
      if (session->keys.empty()) client->add_keys(0);
    }
  }
  auto add = [&](const std::string& name, const std::string& host, const std::vector<uint64_t>& keys) {
    pb::ListKeysResponse::Holder* holder = response.add_holders();
    holder->set_name(name);
    holder->set_host(host);
    holder->mutable_keys()->Assign(keys.begin(), keys.end());
  };
  env_.rpc.RefreshKey(true);
  add("the metaserver", HostName(), KeyIds(*env_.rpc.current_key()));
  pb::StandbyStatusResponse standbys;
  if (primacy_) primacy_->Fill(&standbys);
  for (const pb::MemberStatus& one : standbys.members()) {
    const Result<Address> address = Address::Parse(one.member().address(), kMetaPort);
    const bool forgotten = std::chrono::milliseconds(one.silent_ms()) > kForgetServer;
    if (!address || one.state() == pb::MemberStatus::PRIMARY || forgotten) continue;
    add("standby " + one.member().name(), IsLoopback(address->host) ? HostName() : address->host,
        {one.condition().keys().begin(), one.condition().keys().end()});
  }
  std::erase_if(servers_, [](const auto& entry) { return Now() - entry.second.heard > kForgetServer; });
  for (const auto& [id, server] : servers_) add("chunkserver " + server.name, server.host, server.keys);
  for (const auto& [id, session] : sessions_.all()) {
    if (session->client_key == 0) add(session->name, session->host, session->keys);
  }
  for (pb::ListKeysResponse::Client& client : *response.mutable_clients()) {
    const InodeId root(client.key().rights().root());
    bool shown = false;
    auto look = [&](View& view) -> Status {
      TRY_ASSIGN(shown, IsKeyRoot(view, root));
      shown |= HasEnded(client.key(), view.now_ns());
      return {};
    };
    CO_TRY(co_await driver_.Execute(look));
    if (!shown) continue;
    CO_TRY_ASSIGN(*client.mutable_root_path(), co_await PathOfRoot(root));
  }
  co_return TxnId();
}

// ---- for chunkservers ----

uint32_t ClientKeys::epoch() const {
  return static_cast<uint32_t>(WallClock() / std::chrono::nanoseconds(kPassEpoch).count());
}

void ClientKeys::Hear(const pb::HeartbeatRequest& request, const std::string& name, const std::string& host) {
  servers_[request.server()] = {name,
                                host,
                                {request.keys().begin(), request.keys().end()},
                                Now(),
                                {request.revoked_keys().begin(), request.revoked_keys().end()}};
}

// Lists for chunkservers the keys that were revoked or expired within the last three kPassEpoch periods. The
// capabilities (signed permits to access a chunk) of keys that ended earlier have expired anyway.
void ClientKeys::FillRules(pb::PassRules* rules) const {
  rules->set_epoch(epoch());
  const int64_t now = WallClock();
  for (const auto& [serial, entry] : keys_) {
    const int64_t end = EndOf(entry.record);
    if (end && now >= end && now - end < 3 * std::chrono::nanoseconds(kPassEpoch).count()) rules->add_ended(serial);
    if (entry.record.revoked_ns()) rules->add_revoked(serial);
  }
}

const std::vector<ClusterKey::Secret>& ClientKeys::secrets() {
  std::shared_ptr<const ClusterKey> now = env_.rpc.current_key();
  if (now != key_) {
    secrets_ = PassSecrets(*now);
    places_.clear();
    key_ = std::move(now);
  }
  return secrets_;
}

const std::string& ClientKeys::ProofOf(const std::string& address) {
  const ClusterKey::Secret& secret = secrets().front();
  if (const uint32_t now = epoch(); std::exchange(places_epoch_, now) != now) places_.clear();
  std::string& proof = places_[address];
  if (proof.empty()) proof = MakePlaceProof(secret, places_epoch_, address);
  return proof;
}

void ClientKeys::AddPasses(uint32_t serial, bool reads, pb::Extent* extent) {
  const PassSubject subject{serial, ChunkId(extent->chunk()), ChunkVersion(extent->version())};
  const PassTerms terms{epoch(), reads};
  const ClusterKey::Secret& secret = secrets().front();
  extent->set_pass(MakePass(secret, subject, terms));
  if (extent->lease() != 0) extent->set_write_pass(MakeWritePass(secret, subject, terms, *extent));
  for (pb::Replica& replica : *extent->mutable_replicas()) {
    if (reads && !replica.address().empty()) replica.set_proof(ProofOf(replica.address()));
  }
}

// ---- signatures for replayed requests ----

namespace {

std::string ProofWith(const ClusterKey::Secret& secret, const pb::Caller& caller, const pb::Recipe& recipe) {
  std::string text =
      fmt::format("recipe {} {} {} {}", caller.session(), caller.slot(), caller.sequence(), recipe.now_ns());
  for (uint64_t number : recipe.numbers()) text += fmt::format(" {}", number);
  const auto hash = rpc_internal::KeyedHash(secret, text);
  return {hash.begin(), hash.end()};
}

}  // namespace

void ClientKeys::Sign(const pb::Caller& caller, pb::Recipe* recipe) {
  recipe->set_proof(ProofWith(secrets().front(), caller, *recipe));
}

bool ClientKeys::IsOurs(const pb::Caller& caller, const pb::Recipe& recipe) {
  return std::ranges::any_of(secrets(), [&](const ClusterKey::Secret& secret) {
    return rpc_internal::SameProof(ProofWith(secret, caller, recipe), recipe.proof());
  });
}

}  // namespace shoal::meta
