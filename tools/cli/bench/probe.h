// Probe: reads the counters of the mount and of the servers.
#pragma once

#include "tools/cli/bench/counters.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli::bench {

// Owner: the command; main's thread. No errors: a server that fails to answer once gives empty counters from then on.
class Probe {
 public:
  Probe(const ClientSettings& settings, uint32_t mount_pid);
  ~Probe();

  // The same processes in the same order each time.
  std::vector<ProcessCounters> Read();
  // Why no server can be asked, as without the cluster key; else empty.
  const std::string& obstacle() const { return obstacle_; }
  // The names of the chunkservers that are dead now.
  std::vector<std::string> DeadServers();
  // Seconds, at the start; of chunkservers the median. 0: not known.
  double metaserver_trip() const { return metaserver_trip_; }
  double chunkserver_trip() const;

 private:
  // A chunkserver that was not dead at the start.
  struct Server {
    ProcessCounters counters;
    std::unique_ptr<Channel> channel;
    std::shared_ptr<Connection> connection;  // null: it has failed
    double trip = 0;
  };
  std::string Connect(const ClientSettings& settings);
  Task<void> ForAll(Task<void> (*work)(Server&));
  static Task<void> Greet(Server& server);
  static Task<void> AskLoad(Server& server);

  EventLoop loop_{"probe"};
  RpcContext context_;
  std::string mount_pid_, obstacle_;
  std::unique_ptr<MetaConnection> metaserver_;
  double metaserver_trip_ = 0;
  std::vector<Server> servers_;
};

}  // namespace shoal::cli::bench
