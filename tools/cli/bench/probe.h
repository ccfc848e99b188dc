// Probe: reads the counters of the mount and of the servers.
#pragma once

#include "tools/cli/bench/counters.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli::bench {

// Reads the load counters of the mount and the servers for `shoal bench`. Reports no errors: a server that fails to
// answer once gives empty counters from then on. Owner: the command; main thread.
class Probe {
 public:
  Probe(const ClientSettings& settings, uint32_t mount_pid);
  ~Probe();

  // Returns the counters of the metaserver, the mount and each chunkserver, in the same order on every call.
  std::vector<ProcessCounters> Read();
  // Returns why the servers can't be queried (such as a missing cluster key), or "" if they can.
  const std::string& obstacle() const { return obstacle_; }
  // Returns the names of the chunkservers that the metaserver now lists as dead, or none if it can't be asked.
  std::vector<std::string> DeadServers();
  // Return the ping round-trip time in seconds, measured at construction, or 0 if unknown. chunkserver_trip is the
  // median over the chunkservers.
  double metaserver_trip() const { return metaserver_trip_; }
  double chunkserver_trip() const;

 private:
  // The connection to one chunkserver, and its latest load counters. Servers that were dead at the start get none.
  struct Server {
    ProcessCounters counters;
    std::unique_ptr<Channel> channel;
    std::shared_ptr<Connection> connection;  // null if connecting or a request has failed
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
