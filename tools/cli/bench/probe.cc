#include "tools/cli/bench/probe.h"

#include <algorithm>
#include <fstream>

#include "common/base/clock.h"
#include "common/cluster/command_name.h"
#include "common/cluster/states.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/ping.h"

namespace shoal::cli::bench {
namespace {

constexpr Duration kPingTimeout = 3s;
constexpr int kPings = 7;

double Median(std::vector<double> values) {
  std::ranges::sort(values);
  return values.empty() ? 0 : values[values.size() / 2];
}

pb::PingRequest LoadRequest() {
  pb::PingRequest request;
  request.set_load(true);
  return request;
}

// Returns true if the command of process `pid` contains "shoal". In a container, the pid that the mount reports may
// belong to another process.
bool IsShoal(const std::string& pid) {
  std::string name;
  std::ifstream("/proc/" + pid + "/cmdline") >> name;
  return name.substr(0, name.find('\0')).contains("shoal");
}

}  // namespace

Probe::Probe(const ClientSettings& settings, uint32_t mount_pid) : mount_pid_(std::to_string(mount_pid)) {
  loop_.Start();
  obstacle_ = Connect(settings);
}

Probe::~Probe() {
  for (Server& server : servers_) {
    if (server.channel) RunOn(loop_, server.channel->Stop());
  }
  loop_.Sync([this] { servers_.clear(); });
  loop_.Stop();
}

std::string Probe::Connect(const ClientSettings& settings) {
  auto key = settings.LoadClusterKey();
  if (!key) return "that needs the cluster key (--key FILE)";
  auto metaserver = MetaConnection::Connect(settings, "bench");
  if (!metaserver) return metaserver.error().message;
  auto listed = (*metaserver)->ServersWithoutDisks(kPingTimeout);
  if (!listed) return ToString(listed.error());
  metaserver_ = std::move(*metaserver);
  std::vector<double> trips;
  for (int i = 0; i < kPings; ++i) {
    const SteadyTime began = Now();
    if (!metaserver_->Call<pb::PingResponse>(pb::PING, pb::PingRequest(), kPingTimeout)) break;
    trips.push_back((Now() - began) / 1.0s);
  }
  metaserver_trip_ = Median(trips);

  context_.key = *key;
  context_.name = CommandName("bench");
  context_.BelongTo(metaserver_->cluster());
  for (const auto& status : listed->servers()) {
    if (StateIn(status) == ServerState::kDead) continue;
    Server& server = servers_.emplace_back();
    server.counters.name = status.name();
    if (auto addresses = Address::ParseAll(status.address(), 0))
      loop_.Sync([&] { server.channel = std::make_unique<Channel>(loop_, context_, *addresses); });
  }
  RunOn(loop_, ForAll(Greet));
  return {};
}

std::vector<std::string> Probe::DeadServers() {
  if (!metaserver_) return {};
  auto listed = metaserver_->ServersWithoutDisks(kPingTimeout);
  if (!listed) return {};
  std::vector<std::string> names;
  for (const auto& status : listed->servers()) {
    if (StateIn(status) == ServerState::kDead) names.push_back(status.name());
  }
  return names;
}

Task<void> Probe::ForAll(Task<void> (*work)(Server&)) {
  TaskGroup group(loop_);
  for (Server& server : servers_) group.Spawn(work(server));
  co_await group.Join();
}

Task<void> Probe::Greet(Server& server) {
  if (!server.channel) co_return;
  auto connection = co_await server.channel->Get(kPingTimeout);
  if (!connection) co_return;
  const pb::PingRequest request;
  std::vector<double> trips;
  for (int i = 0; i < kPings; ++i) {
    const SteadyTime began = Now();
    auto answer = co_await CallTyped<pb::PingResponse>(*connection, pb::PING, request, Payload(), kPingTimeout);
    if (!answer) co_return;
    trips.push_back((Now() - began) / 1.0s);
  }
  server.trip = Median(trips);
  server.connection = *connection;
}

Task<void> Probe::AskLoad(Server& server) {
  server.counters.load.Clear();
  if (!server.connection) co_return;
  const pb::PingRequest request = LoadRequest();
  auto answer = co_await CallTyped<pb::PingResponse>(server.connection, pb::PING, request, Payload(), kPingTimeout);
  if (answer) server.counters.load = answer->message.load();
  else server.connection.reset();
}

double Probe::chunkserver_trip() const {
  std::vector<double> trips;
  for (const Server& server : servers_) {
    if (server.trip > 0) trips.push_back(server.trip);
  }
  return Median(trips);
}

std::vector<ProcessCounters> Probe::Read() {
  ProcessCounters mount{"the mount"}, meta{obstacle_.empty() ? "the metaserver" : "the servers", true};
  if (IsShoal(mount_pid_)) mount.load = LoadOfProcess(mount_pid_);
  if (metaserver_) {
    auto answer = metaserver_->Call<pb::PingResponse>(pb::PING, LoadRequest(), kPingTimeout);
    if (answer) meta.load = answer->load();
    else metaserver_.reset();
  }
  RunOn(loop_, ForAll(AskLoad));
  std::vector<ProcessCounters> all{meta, mount};
  for (const Server& server : servers_) all.push_back(server.counters);
  return all;
}

}  // namespace shoal::cli::bench
