#include "chunkserver/ops/service.h"

#include <fmt/format.h>

#include <functional>

#include "common/base/log.h"
#include "common/rpc/methods.h"

namespace shoal {

Task<Result<std::shared_ptr<Connection>>> Peers::Get(std::string address, int lane, Duration timeout) {
  if (left_out_.contains(address)) co_return Fail(ErrorCode::kUnavailable, "the chunkserver is left out");
  auto found = channels_.find({address, lane});
  if (found == channels_.end()) {
    auto parsed = Address::ParseAll(address, kChunkPort);
    if (!parsed) co_return Fail(std::move(parsed).error());
    found = channels_.emplace(std::pair(address, lane), std::make_unique<Channel>(loop_, context_, *parsed)).first;
  }
  Channel& channel = *found->second;
  Result<std::shared_ptr<Connection>> connection = co_await channel.Get(timeout);
  Status outcome;
  if (!connection) outcome = Fail(connection.error());
  if (!left_out_.contains(address)) unreached_.Note(address, outcome);
  co_return connection;
}

std::shared_ptr<Connection> Peers::current(const std::string& address, int lane) {
  auto it = channels_.find({address, lane});
  return it == channels_.end() ? nullptr : it->second->current();
}

void Peers::SetLeftOut(std::set<std::string> addresses) {
  left_out_ = std::move(addresses);
  for (auto& [key, channel] : channels_) {
    if (left_out_.contains(key.first)) channel->Disconnect({ErrorCode::kUnavailable, "the chunkserver is left out"});
  }
}

void Peers::Close() {
  for (auto& [key, channel] : channels_) channel->Close();
}

Service::Service(EventLoop& loop, Node& node)
    : loop_(loop), node_(node), peers_(loop, node.network, node.unreached), tasks_(loop) {}

void Service::TryUnreached() {
  for (const std::string& address : node_.unreached.addresses()) {
    if (!stopping_ && trying_.insert(address).second) tasks_.Spawn(TryPeer(address));
  }
}

Task<void> Service::TryPeer(std::string address) {
  (void)co_await peers_.Get(address, 0, 5s);
  trying_.erase(address);
}

Task<void> Service::Stop() {
  stopping_ = true;
  peers_.Close();
  co_await tasks_.Join();
}

void Service::Register(Dispatcher& dispatcher, std::vector<Service*> services) {
  const auto on = [&](pb::Method method, auto work) {
    dispatcher.On(method, [services, work](Request request) {
      EventLoop& loop = request.connection()->loop();
      for (Service* service : services) {
        if (&service->loop_ != &loop) continue;
        if (service->stopping_) {
          return request.AnswerError({ErrorCode::kUnavailable, "the chunkserver is stopping"});
        }
        if (HasTrait(request.method(), kOrder) && request.connection()->peer_role() != pb::ROLE_METASERVER) {
          return request.AnswerError({ErrorCode::kNotPermitted, "only the metaserver may send this request"});
        }
        Task<void> answer = std::invoke(work, service, std::move(request));
        return service->tasks_.Spawn(service->Guard(std::move(answer)));
      }
      request.AnswerError({ErrorCode::kInternal, "the service is not running on this thread"});
    });
  };
  on(pb::WRITE_CHUNK, &Service::WriteChunk);
  on(pb::READ_CHUNK, &Service::ReadChunk);
  on(pb::SYNC_CHUNK, &Service::SyncChunk);
  on(pb::VERIFY_CHUNK, &Service::VerifyChunk);
  on(pb::READ_TABLE, &Service::ReadTable);
  on(pb::SYNC_REPLICAS, &Service::SyncReplicas);
  on(pb::SCRUB_REPLICA, &Service::ScrubReplica);
  on(pb::COMPARE_REPLICAS, &Service::ComparePage);
  on(pb::BUILD, &Service::Build);
  for (pb::Method order : {pb::FREEZE_REPLICA, pb::SET_VERSION, pb::DROP_REPLICA, pb::REPLICATE})
    on(order, &Service::Order);
  on(pb::ORDERS, &Service::Orders);
  for (pb::Method method : {pb::OFFER_BACKUP, pb::WRITE_BACKUP, pb::DROP_BACKUP, pb::LIST_BACKUPS, pb::READ_BACKUP})
    on(method, &Service::Backup);
}

Task<void> Service::Guard(Task<void> work) {
  node_.requests.fetch_add(1);
  co_await work;
  node_.requests.fetch_sub(1);
}

Task<Status> Service::EnsureLoaded(std::shared_ptr<Replica> replica, Requester who) {
  if (replica->Is(Standing::kDropped)) co_return Fail(ErrorCode::kNoReplica, "the replica was deleted");
  if (replica->Is(Standing::kUnwritten) || replica->FileFor(ReplicaUse::kOpen)) co_return Status();
  ReplicaStore& store = *node_.store;
  OnQueue load(loop_, replica->disk.work().For(replica->chunk).By(who),
               [&store, &replica] { return store.Load(replica); });
  co_return co_await load;
}

Task<void> Service::WaitIdle(std::shared_ptr<Replica> replica) {
  Completion idle(loop_);
  if (!replica->WhenIdle([idle] { idle.Set({}); })) co_return;
  OneShot<Status>& shot = idle.shot();
  co_await shot;
}

}  // namespace shoal
