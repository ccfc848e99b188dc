// A cluster on this machine: what stands where under its directory, and its settings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "tools/cli/cluster.h"

namespace shoal::cli::dev {

// One server of the cluster; its options stand in DIR/etc/NAME.conf. A plain value.
struct Server {
  std::string name;   // "metaserver", "metaserver-2", "etcd-2", "chunkserver-1"
  uint16_t port = 0;  // an etcd has none
  uint16_t http_port = 0;
  uint64_t capacity = 0;  // of a chunkserver; 0: its file system's size
  std::string rack;
  uint32_t disks = 1;

  std::string address() const { return port == 0 ? "" : "127.0.0.1:" + std::to_string(port); }
  // "metaserver", "etcd", "chunkserver": its program is shoal-KIND.
  std::string kind() const { return name.substr(0, name.find('-')); }
  bool operator==(const Server&) const = default;
};

// The cluster of one directory, as DIR/dev.json holds it. Owner: a command; one thread.
struct Layout {
  std::string dir;  // absolute
  uint32_t replicas = 3;
  uint64_t capacity = 0;
  std::string mount;  // "": none
  Server metaserver;
  std::vector<Server> chunkservers;
  std::vector<Server> standbys;  // the other metaservers, whichever of all is the primary
  bool is_new = false;           // made by this command: nobody knows its metaserver's address yet
  Server gateway{};              // for S3; without a name: there is none

  // Reads DIR/dev.json; kNotFound if there is no cluster, kStale if it was not deleted to the end.
  static Result<Layout> Load(const std::string& dir);
  // Writes it, and what is missing of the servers' configurations, DIR/shoal.conf, the key and the directories. Durable
  // when it returns.
  Status Save() const;
  // Puts a free port in the place of this one, here and in all files that name it.
  Status ReplacePort(uint16_t port);
  // One that is not part of it yet, with two free ports on loopback that none of its servers has.
  Result<Server> NewServer(std::string name, uint64_t server_capacity = 0) const;
  // The settings of a client of it.
  ClientSettings Client() const;

  std::string PidPath(const std::string& name) const { return dir + "/run/" + name + ".pid"; }
  std::string LogPath(const std::string& name) const { return dir + "/log/" + name + ".log"; }
  std::string ConfigPath(const std::string& name) const { return dir + "/etc/" + name + ".conf"; }
  std::string KeyPath() const { return dir + "/cluster.key"; }
  std::string ClientConfigPath() const { return dir + "/shoal.conf"; }
  std::vector<std::string> DataDirectories(const Server& server) const;
  std::vector<Server> Metaservers() const;
  // The etcd beside a metaserver, where there are standbys.
  static Server EtcdOf(const Server& metaserver);
  // All servers, in the order in which they are started.
  std::vector<Server> Servers() const;
  // These and the gateway.
  std::vector<Server> Daemons() const;
  bool has_gateway() const { return !gateway.name.empty(); }
};

inline constexpr const char* kBuckets = "/buckets";

// What DIR/dev.json is called from when `wipe` begins to delete things until the last of them is gone.
inline std::string WipeMark(const std::string& dir) { return dir + "/dev.json.wiped"; }

// What may stand in a cluster's directory; `wipe` deletes these and nothing else.
bool IsOurs(const std::string& entry);

// Locks DIR/run/dev.lock until the descriptor is closed: one command at a time changes a cluster. Waits for another
// command to end, at most 60 s.
Result<Descriptor> LockCluster(const std::string& dir);

}  // namespace shoal::cli::dev
