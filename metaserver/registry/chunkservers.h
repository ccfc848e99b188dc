// Chunkservers: the current state of the chunkservers, and calls to them.
#pragma once

#include <fmt/format.h>

#include <functional>
#include <list>
#include <memory>
#include <random>

#include "common/base/clock.h"
#include "metaserver/db/options.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/registry/held_drops.h"
#include "metaserver/registry/order_batches.h"
#include "metaserver/registry/reach.h"
#include "metaserver/registry/registry.h"
#include "metaserver/registry/room_totals.h"
#include "metaserver/registry/server_picker.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

struct KnownDamage;

// Answers questions about the chunkservers from the registry, the reachability reports, the current time and the
// settings, and sends requests to them. Owned by ChunkService; runs on the namespace thread.
class Chunkservers {
 public:
  Chunkservers(Background& background, const MetaServerOptions& options);

  ServerRegistry& registry() { return registry_; }
  const ServerRegistry& registry() const { return registry_; }
  Reach& reach() { return reach_; }
  const Reach& reach() const { return reach_; }
  ServerPicker& picker() { return picker_; }
  const ServerPicker& picker() const { return picker_; }
  const RoomTotals& room() const { return room_; }
  HeldDrops& held_drops() { return held_drops_; }
  const HeldDrops& held_drops() const { return held_drops_; }
  std::mt19937_64& rng() { return rng_; }  // for choices among servers

  bool IsLive(uint32_t server) const { return registry_.IsLive(ServerId(server), BootNow()); }
  bool IsDead(uint32_t server) const { return registry_.State(ServerId(server), BootNow()) == ServerState::kDead; }
  // Returns whether the server is impaired: running, but of no use, as when it is too slow, unreachable or keeps
  // crashing (impairment.h). Such a server is normally suspended, and stays in service only while the cluster can't do
  // without it.
  bool IsImpaired(uint32_t server) const;
  // Returns whether the server is fully healthy: it is live, not impaired (such as slow or unreachable), no disk hangs,
  // and since it last registered, it has reported its replicas and others have reached it.
  bool IsDependable(uint32_t server) const;
  // Lets the suspended servers that store this chunk serve again for a while; one with a hung disk only if another
  // server is down too (ShallSuspend). Call it when somebody waits for the chunk and the live servers can't supply it.
  void NeedHolders(const pb::ChunkRecord& record);
  // Lets all servers that were suspended only for being slow serve again for a while. Call it when some chunks are
  // unavailable.
  void NeedSlowServers();
  // Returns whether the caller should start a recovery to exclude the chunk's replica on an impaired (slow or
  // unreachable) server before the chunk is written. Normally returns true only once per chunk while servers stay
  // impaired. If the chunk has a replica elsewhere, this also has the server suspended briefly in two cases: its disk
  // is stalled, or it is worse than slow and a recovery would keep it because too few others are left for a write.
  bool ClaimImpairedChain(ChunkId chunk, const pb::ChunkRecord& record);
  // Waits until network probes have shown each live server to be either reachable or impaired (too slow or
  // unreachable), for at most eight seconds.
  Task<void> AwaitProbes();
  // Adds to `addresses` the addresses of the connected servers that are suspended, as for being too slow or
  // unreachable, or for a hung disk.
  void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>* addresses) const;
  // Returns true if some server may be suspended or impaired (such as too slow or unreachable). ProbeWatch keeps this
  // current.
  bool any_impaired() const { return any_impaired_; }
  void SetAnyImpaired(bool any);
  // Returns whether an operator has put the server in maintenance, during which its absence doesn't cause its chunks to
  // be copied elsewhere.
  bool InMaintenance(const ServerEntry& entry) const {
    return entry.marks.maintenance_ns != 0 && WallClock() < entry.marks.maintenance_ns;
  }
  // Returns how much longer the server may be absent before its chunks are copied elsewhere. Returns nullopt if it is
  // live or in maintenance, or if the copying has begun.
  std::optional<Duration> GraceLeft(const ServerEntry& entry) const;
  // Returns whether the server's replicas no longer count toward their chunks' redundancy: it was removed, or has been
  // dead for longer than the grace period and is not in maintenance.
  bool IsGone(uint32_t server) const;
  // Returns whether the server is live, suspect (silent, but its lease may not have expired), dead, gone (dead beyond
  // the grace period) or removed. A live server that nobody can read from is reported as suspect.
  Presence PresenceOf(uint32_t server, BootTime now) const;
  // Returns the chunk's redundancy given the servers' current state, assuming that no replica is damaged.
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  // Returns the chunk's redundancy given the servers' current state and the replicas known to be damaged.
  Redundancy RedundancyOf(const pb::ChunkRecord& record, const KnownDamage& damage) const;
  // Returns the connection on which to send requests to the server, or null if none is open.
  std::shared_ptr<Connection> ConnectionOf(uint32_t server) const;
  // Returns the server's name for use in messages, or its number if it has no name.
  std::string NameOf(uint32_t server) const;
  // Chooses up to `count` servers for new replicas of a chunk that already has replicas on `existing` (see
  // Placer::Replicas). Prefers servers of `storage_class`, unless that is empty. Examines only a few servers as long as
  // suitable ones are common.
  std::vector<ServerId> Place(const std::vector<ServerId>& existing, size_t count, std::string_view storage_class = {},
                              const ServerFilter& allowed = {}) {
    return picker_.Place(existing, count, storage_class, allowed, BootNow(), rng_);
  }
  // Chooses a server for one more replica of a chunk that has data. The caller must report the outcome of the copy to
  // picker().NoteCopy.
  std::vector<ServerId> PlaceCopy(ChunkId chunk, const std::vector<ServerId>& existing,
                                  std::string_view storage_class = {}) {
    return picker_.PlaceCopy(chunk, existing, storage_class, BootNow(), rng_);
  }
  // Returns all servers that may get new replicas and parts. Too slow to call for each chunk.
  std::vector<PlacementCandidate> Candidates(std::string_view storage_class = {}) const {
    return picker_.Candidates(BootNow(), storage_class);
  }
  // Returns each server's rack, machine and class, for placing erasure-coded parts. May be cached for up to a second.
  PartSites Sites() const;
  // The numbers of racks and of hosts that have a live server which is not being drained, as a whole or disk by disk.
  // OpenDomains may cache them for up to a second.
  struct Domains {
    size_t racks = 0, hosts = 0;
  };
  Domains OpenDomains() const;
  // Maps the addresses that a client or server reports as unreachable to the live servers at those addresses. Addresses
  // without a live server are added to `not_serving`, which may be null.
  Reach::Told ServersAt(const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                        google::protobuf::RepeatedPtrField<std::string>* not_serving) const;
  // Records in ServerEntry::late_at that a transfer with this server has just been slow or failed.
  void NoteLate(ServerId server);
  ServerId LiveServerAt(const std::string& address) const;  // returns 0 if no live server has that address
  // Returns the minimum number of replicas needed to write a chunk that is meant to have `copies`.
  uint32_t MinCopies(uint32_t copies) const;
  // Fails with kNotEnoughServers if fewer than MinCopies(copies) servers are left that have not been declared dead.
  Status CheckEnoughToWrite(uint32_t copies) const;
  // Returns whether the metaserver has just started, and still waits for known chunkservers to register.
  bool StartingUp() const;

  // Fills `out` with the chunk's version and the locations of its replicas or parts, as sent to clients and
  // chunkservers. Leaves out replicas that missed a recovery.
  void FillExtent(ChunkId chunk, uint64_t index, const pb::ChunkRecord& record, uint64_t lease, pb::Extent* out) const;

  // Calls `method` on a chunkserver and returns the parsed response. Fails with kUnavailable if the server is not
  // connected, or is declared dead before it answers. `request` must outlive the call.
  template <typename Response>
  Task<Result<Response>> Call(uint32_t server, pb::Method method, const google::protobuf::MessageLite& request,
                              Duration timeout);
  // Calls `method` on a chunkserver and returns the parsed response. If `batched` is set and the server supports it,
  // the request is sent together with others in one ORDERS request, which must allow `method`.
  template <typename Response>
  Task<Result<Response>> Order(uint32_t server, pb::Method method, const google::protobuf::MessageLite& request,
                               Duration timeout, bool batched);
  OrderBatches& batches() { return batches_; }
  // Fails the pending calls to servers that are dead. Call it whenever a server may have died.
  void EndDeadCalls();

 private:
  template <typename Response>
  static Task<void> AnswerInto(Task<Result<Typed<Response>>> call,
                               std::shared_ptr<OneShot<Result<Typed<Response>>>> into) {
    Result<Typed<Response>> reply = co_await call;
    into->Set(std::move(reply));
  }

  Background& background_;
  const MetaServerOptions& options_;
  ServerRegistry registry_;
  Reach reach_;
  ServerPicker picker_{registry_, reach_};
  RoomTotals room_{registry_};
  HeldDrops held_drops_;
  Recent<PartSites> sites_;
  Recent<Domains> domains_;
  Recent<std::set<std::string>> left_out_;
  Recent<std::multimap<std::string, ServerId>> by_address_;
  std::mt19937_64 rng_;
  bool any_impaired_ = false;
  std::set<ChunkId> claimed_chains_;
  // The pending calls: for each, its server and a function that fails the call at once.
  std::list<std::pair<uint32_t, std::function<void()>>> calls_;
  OrderBatches batches_{background_, *this};
};

template <typename Response>
Task<Result<Response>> Chunkservers::Call(uint32_t server, pb::Method method,
                                          const google::protobuf::MessageLite& request, Duration timeout) {
  using Answer = Result<Typed<Response>>;
  std::shared_ptr<Connection> connection = ConnectionOf(server);
  if (!connection) co_return Fail(ErrorCode::kUnavailable, fmt::format("chunkserver {} is not connected", server));
  auto answer = std::make_shared<OneShot<Answer>>(background_.loop());
  auto entry = calls_.emplace(calls_.end(), server, [answer, server] {
    answer->Set(Fail(ErrorCode::kUnavailable, fmt::format("chunkserver {} does not answer, and is dead", server)));
  });
  Payload payload;
  Task<Answer> call = CallTyped<Response>(std::move(connection), method, request, std::move(payload), timeout);
  background_.Spawn(AnswerInto<Response>(std::move(call), answer));
  OneShot<Answer>& shot = *answer;
  Answer reply = co_await shot;
  calls_.erase(entry);
  if (!reply) co_return Fail(std::move(reply).error());
  co_return std::move(reply->message);
}

template <typename Response>
Task<Result<Response>> Chunkservers::Order(uint32_t server, pb::Method method,
                                           const google::protobuf::MessageLite& request, Duration timeout,
                                           bool batched) {
  if (!batched || !registry_.Find(ServerId(server)))
    co_return co_await Call<Response>(server, method, request, timeout);
  CO_TRY_ASSIGN(const std::string answer, co_await batches_.Send(server, method, request.SerializeAsString(), timeout));
  Response response;
  if (!response.ParseFromString(answer))
    co_return Fail(ErrorCode::kBadMessage, "the answer is not a " + std::string(response.GetTypeName()));
  co_return response;
}

// Fails with kNotReady unless `server`, which is null if unknown, has registered on `connection`.
Status CheckRegistered(const ServerEntry* server, const std::shared_ptr<Connection>& connection);

// Returns whether a chunkserver's error means that something is wrong with the replica itself, rather than a transient
// failure.
bool IsReplicaError(ErrorCode code);

}  // namespace shoal::meta
