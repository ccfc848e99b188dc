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

Task<Result<std::shared_ptr<Connection>>> Servers::Connect(std::string address, Duration timeout, size_t lane) {
  if (closed_) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
  if (address.empty()) co_return Fail(ErrorCode::kUnavailable, "the chunkserver is down");
  Server& server = servers_[address];  // stays where it is: entries are never erased
  if (!server.channels.contains(lane)) {
    auto parsed = Address::ParseAll(address, kChunkPort);
    if (!parsed) co_return Fail(std::move(parsed).error());
    Channel& made = server.channels.try_emplace(lane, loop_, context_, *parsed).first->second;
    if (lane > 0) made.UseWireLoop(workers_.At(lane - 1));
  }
  Result<std::shared_ptr<Connection>> connection = co_await server.channels.at(lane).Get(timeout);
  Status outcome;
  if (!connection) outcome = Fail(connection.error());
  if (!closed_) unreached.Note(address, outcome);
  co_return connection;
}

void Servers::Avoid(const std::string& address, Duration how_long) {
  Server& server = servers_[address];
  auto now = std::chrono::steady_clock::now();
  if (server.avoid_until < now) LogInfo("avoiding chunkserver {} for a while", address);
  server.avoid_until = now + how_long;
}

bool Servers::Avoided(const std::string& address) const {
  auto it = servers_.find(address);
  return it != servers_.end() && it->second.avoid_until > std::chrono::steady_clock::now();
}

void Servers::Praise(const std::string& address) {
  auto it = servers_.find(address);
  if (it != servers_.end()) it->second.avoid_until = {};
}

void Servers::Renew() {
  for (auto& [address, server] : servers_) {
    for (auto& [lane, channel] : server.channels) {
      std::shared_ptr<Connection> connection = channel.current();
      if (connection) connection->Close(Error{ErrorCode::kUnavailable, "this client has another key now"});
    }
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
}

}  // namespace shoal::client
