// Chunkservers: how the servers are at this moment, and calls to them.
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

// The registry and who reaches whom, seen through the clock and the settings. Namespace thread; owner: ChunkService.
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
  // It runs, but does not get its work done (impairment.h). It is live only while the cluster can't do without it.
  bool IsImpaired(uint32_t server) const;
  // Live, not impaired, and reached by others since it returned: an operator may rely on it.
  bool IsDependable(uint32_t server) const;
  // Somebody waits for this chunk, and the live servers can't give it: suspended holders get their leases back.
  void NeedHolders(const pb::ChunkRecord& record);
  // Some chunks are unavailable: likewise for all servers that are only slow.
  void NeedSlowServers();
  // Whether a recovery should try to leave an impaired holder out before the chunk is written. True once per chunk.
  // A recovery keeps a live holder unless min-copies others stay. If fewer do, the holder is suspended for a moment.
  bool ClaimImpairedChain(ChunkId chunk, const pb::ChunkRecord& record);
  // Returns when each live server is confirmed or impaired, or after some seconds.
  Task<void> AwaitProbes();
  // Adds the addresses of the suspended servers.
  void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>* addresses) const;
  // False only if no server is impaired or suspended; ProbeWatch keeps it current.
  bool any_impaired() const { return any_impaired_; }
  void SetAnyImpaired(bool any);
  // It may be away for now: its chunks are not copied elsewhere.
  bool InMaintenance(const ServerEntry& entry) const {
    return entry.marks.maintenance_ns != 0 && WallClock() < entry.marks.maintenance_ns;
  }
  // How long the server may still be away before its chunks are copied elsewhere. Nothing: it is live or in
  // maintenance, or that has begun.
  std::optional<Duration> GraceLeft(const ServerEntry& entry) const;
  // Nobody counts on it any more: it was removed, or has been dead for longer than the grace.
  bool IsGone(uint32_t server) const;
  // A live server from which nothing can be read is a suspect.
  Presence PresenceOf(uint32_t server, BootTime now) const;
  // As the servers are now; every replica is taken for good.
  Redundancy RedundancyOf(const pb::ChunkRecord& record) const;
  // The same, but for those that are known not to be.
  Redundancy RedundancyOf(const pb::ChunkRecord& record, const KnownDamage& damage) const;
  // The connection to order this server over; null when there is none.
  std::shared_ptr<Connection> ConnectionOf(uint32_t server) const;
  // For people: its name, else its number.
  std::string NameOf(uint32_t server) const;
  // Up to `count` servers for replicas of one chunk, beside the `existing` ones: see PlaceReplicas. Prefers those of
  // `storage_class`; empty: any. Looks at only a few servers while such ones are common.
  std::vector<ServerId> Place(const std::vector<ServerId>& existing, size_t count, std::string_view storage_class = {},
                              const ServerFilter& allowed = {}) {
    return picker_.Place(existing, count, storage_class, allowed, BootNow(), rng_);
  }
  // The same for one more replica of a chunk that has data. Tell picker().NoteCopy how its copy ends.
  std::vector<ServerId> PlaceCopy(ChunkId chunk, const std::vector<ServerId>& existing,
                                  std::string_view storage_class = {}) {
    return picker_.PlaceCopy(chunk, existing, storage_class, BootNow(), rng_);
  }
  // All servers where new replicas and parts may go. Too slow to be asked for each chunk.
  std::vector<PlacementCandidate> Candidates(std::string_view storage_class = {}) const {
    return picker_.Candidates(BootNow(), storage_class);
  }
  PartSites Sites() const;  // as in Freshness
  // How many of each have a live server that is not being drained. Likewise.
  struct Domains {
    size_t racks = 0, hosts = 0;
  };
  Domains OpenDomains() const;
  // Addresses that somebody was given and can't reach, as servers. Those at which there is no live one go into
  // `not_serving` (may be null).
  Reach::Told ServersAt(const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                        google::protobuf::RepeatedPtrField<std::string>* not_serving) const;
  // Sets ServerEntry::late_at.
  void NoteLate(ServerId server);
  ServerId LiveServerAt(const std::string& address) const;  // none if there is none
  // How many replicas a chunk that wants `copies` must have to be written.
  uint32_t MinCopies(uint32_t copies) const;
  // kNotEnoughServers: fewer than that are live or suspect.
  Status CheckEnoughToWrite(uint32_t copies) const;
  // Soon after a restart servers that are known have not yet come back.
  bool StartingUp() const;

  // Fills the wire's form of one extent.
  void FillExtent(ChunkId chunk, uint64_t index, const pb::ChunkRecord& record, uint64_t lease, pb::Extent* out) const;

  // Calls a method at a server and parses the answer; kUnavailable when it is not connected, or dead before it has
  // answered. `request` lives until the end.
  template <typename Response>
  Task<Result<Response>> Call(uint32_t server, pb::Method method, const google::protobuf::MessageLite& request,
                              Duration timeout);
  // The same for a method that ORDERS takes. `batched`: it goes with others, if the server knows how.
  template <typename Response>
  Task<Result<Response>> Order(uint32_t server, pb::Method method, const google::protobuf::MessageLite& request,
                               Duration timeout, bool batched);
  OrderBatches& batches() { return batches_; }
  // Ends calls whose servers are dead. Called when that may have changed.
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
  // What ends a call to a server (first) before its time.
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
  const ServerEntry* entry = batched ? registry_.Find(ServerId(server)) : nullptr;
  if (!entry || !entry->takes_batches) co_return co_await Call<Response>(server, method, request, timeout);
  CO_TRY_ASSIGN(const std::string answer, co_await batches_.Send(server, method, request.SerializeAsString(), timeout));
  Response response;
  if (!response.ParseFromString(answer))
    co_return Fail(ErrorCode::kBadMessage, "the answer is not a " + std::string(response.GetTypeName()));
  co_return response;
}

// kNotReady unless the server, which may be unknown (null), has registered on the connection of this call.
Status CheckRegistered(const ServerEntry* server, const std::shared_ptr<Connection>& connection);

// Whether an answer says something of the replica itself (true), or only of the moment.
bool IsReplicaError(ErrorCode code);

}  // namespace shoal::meta
