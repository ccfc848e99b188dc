#include "client/session/servers.h"

#include "common/base/limits.h"
#include "common/base/log.h"

namespace shoal::client {

std::shared_ptr<Connection> Servers::Live(const std::string& address, size_t lane) {
  auto it = servers_.find(address);
  if (it == servers_.end()) return nullptr;
  const auto channel = it->second.channels.find(lane);
  return channel == it->second.channels.end() ? nullptr : channel->second.current();
}

Result<Channel*> Servers::ChannelTo(const std::string& address, size_t lane) {
  if (closed_) return Fail(ErrorCode::kCancelled, "the client is stopping");
  if (address.empty()) return Fail(ErrorCode::kUnavailable, "the chunkserver is down");
  if (links_.IsLeftOut(address)) {
    links_.NoteLate(address);  // check whether the server is back in service
    return Fail(ErrorCode::kUnavailable, "chunkserver " + address + " is left out: see 'shoal health'");
  }
  auto& channels = servers_[address].channels;  // entries are never erased, so the returned pointer stays valid
  if (!channels.contains(lane)) {
    TRY_ASSIGN(auto parsed, Address::ParseAll(address, kChunkPort));
    Channel& made = channels.try_emplace(lane, loop_, context_, std::move(parsed)).first->second;
    if (lane > 0) made.UseWireLoop(workers_.At(lane - 1));
  }
  return &channels.at(lane);
}

static Task<void> ConnectLane(Channel* channel) { (void)co_await channel->Get(1s); }

size_t Servers::LaneFor(const std::string& address, ChunkId chunk, size_t bytes) {
  if (bytes < LoopPool::kWorthwhileBytes || !Live(address)) return 0;
  // With many servers, use fewer connections (lanes) for large requests to each. About kLanesPerWorker connections in
  // total for each worker thread keep the workers busy.
  constexpr size_t kLanesPerWorker = 3;
  const size_t large = lanes() - 1;
  const size_t each = std::clamp<size_t>(kLanesPerWorker * large / servers_.size(), 1, large);
  const size_t lane = 1 + (std::hash<std::string>()(address) + chunk.value % each) % large;
  if (Live(address, lane)) return lane;
  if (const Result<Channel*> channel = ChannelTo(address, lane)) connecting_.Spawn(ConnectLane(*channel));
  return 0;
}

Task<Result<std::shared_ptr<Connection>>> Servers::Connect(std::string address, Duration timeout) {
  CO_TRY_ASSIGN(Channel* const channel, ChannelTo(address, 0));
  const SteadyTime began = Now();
  Result<std::shared_ptr<Connection>> connection = co_await channel->Get(timeout);
  waits_.Note(pb::HELLO, address, began);
  if (connection) Locate(address, **connection);
  Status outcome;
  if (!connection) outcome = Fail(connection.error());
  if (!connection && connection.error().reason == ErrorReason::kNoAnswer) links_.NoteLate(address);
  if (!closed_ && !links_.IsBroken(address) && !links_.IsLeftOut(address)) unreached.Note(address, outcome);
  co_return connection;
}

void Servers::Locate(const std::string& address, const Connection& connection) {
  servers_[address].local = IsWithinOneMachine(connection.local_host(), connection.peer_host());
}

bool Servers::IsLocal(const std::string& address) const {
  const auto server = servers_.find(address);
  return server != servers_.end() && server->second.local == true;
}

bool Servers::IsRemote(const std::string& address) const {
  const auto server = servers_.find(address);
  return server != servers_.end() && server->second.local == false;
}

Task<void> Servers::ConnectToLocate(std::string address, Channel* channel) {
  const Result<std::shared_ptr<Connection>> connection = co_await channel->Get(1s);
  if (connection) Locate(address, **connection);
}

void Servers::FindOutIfLocal(const std::string& address) {
  if (const auto known = servers_.find(address); known != servers_.end() && known->second.local) return;
  const Result<Channel*> channel = ChannelTo(address, 0);
  if (!channel) return;
  servers_[address].local = false;
  connecting_.Spawn(ConnectToLocate(address, *channel));
}

void Servers::Avoid(const std::string& address, Duration how_long) {
  Server& server = servers_[address];
  auto now = std::chrono::steady_clock::now();
  if (server.avoid_until < now) LogInfo("avoiding chunkserver {} for a while", address);
  server.avoid_until = std::max<SteadyTime>(server.avoid_until, now + how_long);
  links_.NoteLate(address);
}

bool Servers::Avoided(const std::string& address) const {
  if (links_.IsBroken(address)) return true;
  auto it = servers_.find(address);
  return it != servers_.end() && it->second.avoid_until > std::chrono::steady_clock::now();
}

void Servers::Renew() {
  for (auto& [address, server] : servers_) {
    for (auto& [lane, channel] : server.channels) {
      std::shared_ptr<Connection> connection = channel.current();
      if (connection) connection->Close(Error{ErrorCode::kUnavailable, "this client has another key now"});
    }
  }
}

void Servers::Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving) {
  unreached.Forget(not_serving);
  links_.Hear(left_out, not_serving);
  for (const std::string& address : left_out) {
    const auto server = servers_.find(address);
    if (server == servers_.end()) continue;
    for (auto& [lane, channel] : server->second.channels)
      channel.Disconnect({ErrorCode::kUnavailable, "the chunkserver is left out"});
  }
}

void Servers::Close() {
  closed_ = true;
  for (auto& [address, server] : servers_) {
    for (auto& [lane, channel] : server.channels) channel.Close();
  }
}

Task<void> Servers::Stop() {
  Close();
  for (auto& [address, server] : servers_) {
    for (auto& [lane, channel] : server.channels) co_await channel.Stop();
  }
  co_await connecting_.Join();
  co_await links_.Stop();
}

}  // namespace shoal::client
