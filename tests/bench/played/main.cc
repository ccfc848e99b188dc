// play_cluster: simulates the chunkservers and clients of a large cluster against real metaservers. It is started by
// `tools/bench scale` (played_bench.py).
#include <netinet/in.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <deque>
#include <iostream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "common/base/log.h"
#include "common/daemon/config.h"
#include "tests/bench/played/client.h"
#include "tests/bench/played/server.h"

// Overrides libc's connect() to spread connections over 250 loopback source addresses. With a single address, the
// kernel would spend more time searching for free ports than the metaserver spends serving.
extern "C" int connect(int fd, const sockaddr* to, socklen_t size) {
  static std::atomic<uint32_t> made{0};
  const sockaddr_in from{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + 1 + made++ % 250)}};
  const int yes = 1;
  if (to->sa_family == AF_INET && setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &yes, sizeof yes) == 0)
    (void)bind(fd, reinterpret_cast<const sockaddr*>(&from), sizeof from);
  return static_cast<int>(syscall(SYS_connect, fd, to, size));
}

namespace shoal::played {
namespace {

constexpr uint32_t kClientsPerThread = 2500;
// Lowers the client threads' priority, so that together they get about as much CPU as the metaserver's main thread.
constexpr int kNicenessOfClients = 5;
constexpr Duration kBetweenClients = 4ms;  // the pause between starting two clients on one thread
constexpr const char* kCommands = R"(Each line of the input is a command, and is answered with a line of counts in JSON:
  counts
  open                  opens the clients' sessions
  write FILES           so many are made each second; 0 stops that
  kill SERVER
  fail SERVER DISK
Servers and disks count from 0. The program ends with its input.)";

// All the simulated chunkservers and clients. The servers and the writing clients share one event loop. The other
// clients run on separate threads, up to kClientsPerThread on each.
class Cast {
 public:
  Cast(PlayedServer::Settings settings, uint32_t clients, uint32_t writers)
      : settings_(std::move(settings)), clients_(clients), writers_(writers) {
    loop_.Start();
    auto find = [this](const std::string& address) { return Find(address); };
    for (uint32_t number = 0; number < settings_.layout.servers; ++number) {
      PlayedServer& server = servers_.emplace_back(loop_, settings_, number, find);
      by_address_[server.address()] = &server;
    }
    loop_.Sync([this] {
      for (PlayedServer& server : servers_) tasks_.Spawn(server.Run());
    });
  }

  bool Obey(const std::string& line) {
    std::istringstream words(line);
    std::string command;
    uint32_t number = 0, disk = 0;
    words >> command >> number >> disk;
    if (command == "open") {
      OpenSessions();
    } else if (command == "write") {
      loop_.Sync([&] { pause_ = number == 0 ? Duration{0} : Duration(1s) * writers_ / number; });
    } else if (command == "kill" && number < servers_.size()) {
      servers_[number].Kill();
    } else if (command == "fail" && number < servers_.size() && disk < settings_.disks) {
      loop_.Sync([&] { servers_[number].FailDisk(disk); });
    } else {
      return command == "counts";
    }
    return true;
  }

  nlohmann::json Counts() {
    uint64_t serving = 0, compared = 0, written = 0;
    std::vector<uint64_t> replicas;
    loop_.Sync([&] {
      for (const PlayedServer& server : servers_) {
        serving += server.serves();
        compared += server.serves() && server.compared();
        replicas.push_back(server.killed() ? 0 : server.replicas().CountGood());
      }
      written = counts_.written;
    });
    return {{"serving", serving},
            {"compared", compared},
            {"replicas", replicas},
            {"written", written},
            {"longest_write_ms", counts_.longest_write_ms.exchange(0)},
            {"opened", counts_.opened.load()},
            {"resumed", counts_.resumed.load()},
            {"recalls", counts_.recalls.load()},
            {"lost_sessions", counts_.lost_sessions.load()},
            {"lost_leases", counts_.lost_leases.load()},
            {"errors", counts_.errors.load()}};
  }

 private:
  PlayedServer* Find(const std::string& address) const {
    const auto found = by_address_.find(address);
    return found == by_address_.end() ? nullptr : found->second;
  }

  client::ClientOptions OptionsOf(const std::string& kind, uint32_t number) const {
    return {.meta = settings_.meta, .key = settings_.key, .name = fmt::format("{}-{}", kind, number)};
  }

  std::optional<ServerId> WriteDownChain(const pb::Extent& extent) {
    for (const pb::Replica& replica : extent.replicas()) {
      const PlayedServer* server = Find(replica.address());
      if (!server || !server->serves()) return ServerId(replica.server());
    }
    for (const pb::Replica& replica : extent.replicas())
      Find(replica.address())->Write(ChunkId(extent.chunk()), InstanceId(replica.instance()), extent.version());
    return std::nullopt;
  }

  void OpenSessions() {
    loop_.Sync([this] {
      auto chain = [this](const pb::Extent& extent) { return WriteDownChain(extent); };
      for (uint32_t number = 0; number < writers_; ++number)
        tasks_.Spawn(writing_.emplace_back(loop_, OptionsOf("writer", number), counts_).Write(chain, &pause_));
    });
    for (uint32_t first = writers_; first < clients_; first += kClientsPerThread)
      std::thread(&Cast::Browse, this, first, std::min(clients_, first + kClientsPerThread)).detach();
  }

  // Runs the clients numbered `first` to `end` - 1 on this thread. The limit on open files applies per descriptor
  // table, so the thread takes a table of its own.
  void Browse(uint32_t first, uint32_t end) {
    CHECK(unshare(CLONE_FILES) == 0);
    closefrom(STDERR_FILENO + 1);
    CHECK(nice(kNicenessOfClients) != -1);
    EventLoop loop("clients", Duration{0});
    TaskGroup tasks(loop);
    std::deque<PlayedClient> clients;
    for (uint32_t number = first; number < end; ++number)
      clients.emplace_back(loop, OptionsOf("reader", number), counts_);
    loop.Post([&] { tasks.Spawn(StartOneByOne(loop, tasks, clients)); });
    loop.Run();
  }

  Task<void> StartOneByOne(EventLoop& loop, TaskGroup& tasks, std::deque<PlayedClient>& clients) const {
    for (PlayedClient& client : clients) {
      tasks.Spawn(client.Browse(settings_.layout));
      co_await loop.Sleep(kBetweenClients);
    }
  }

  const PlayedServer::Settings settings_;
  const uint32_t clients_, writers_;
  EventLoop loop_{"servers", Duration{0}};
  TaskGroup tasks_{loop_};
  std::deque<PlayedServer> servers_;
  std::unordered_map<std::string, PlayedServer*> by_address_;
  std::deque<PlayedClient> writing_;
  Duration pause_{0};
  ClientCounts counts_;
};

Status Play(int argc, char** argv) {
  PlayedServer::Settings settings{.disks = 24};
  std::string key, meta;
  uint32_t files = 0, clients = 0, writers = 0;
  Options options("play_cluster", "Plays the chunkservers and clients of a large cluster.", "");
  options.Text("key", &key, "The cluster's key", "FILE");
  options.Text("meta", &meta, "The metaservers", "ADDRESS,...");
  options.Number("files", &files, "As given to make_up_files");
  options.Number("servers", &settings.layout.servers, "As given to make_up_files");
  options.Number("disks", &settings.disks, "Disks of each server", 2);
  options.Number("clients", &clients, "Clients in all");
  options.Number("writers", &writers, "How many of them write");
  options.Epilogue(kCommands);
  if (const ParseOutcome parsed = options.ParseOrExplain(argc, argv); !parsed.run) std::exit(parsed.exit_code);
  settings.layout.files = files;
  if (!settings.layout.IsValid())
    return Fail(ErrorCode::kInvalidArgument, "give --files and --servers as they were given to make_up_files");
  TRY_ASSIGN(settings.key, ClusterKey::Load(key));
  settings.key.file.clear();  // or every simulated server and client would stat the key file once a second
  TRY_ASSIGN(settings.meta, Address::ParseAll(meta, kMetaPort));
  TRY(StartLog({.level = "warning"}));
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  descriptors.rlim_cur = descriptors.rlim_max;
  setrlimit(RLIMIT_NOFILE, &descriptors);

  Cast cast(std::move(settings), clients, writers);
  for (std::string line; std::getline(std::cin, line);) {
    if (!cast.Obey(line)) LogError("no such command, server or disk: {}", line);
    std::cout << cast.Counts() << std::endl;
  }
  std::_Exit(0);  // skip destructors: simulated servers and clients have no orderly shutdown
}

}  // namespace
}  // namespace shoal::played

int main(int argc, char** argv) {
  const shoal::Status played = shoal::played::Play(argc, argv);
  if (!played) fmt::print(stderr, "play_cluster: {}\n", played.error().message);
  return played ? 0 : 1;
}
