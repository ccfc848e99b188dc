// The directory of a metaserver's etcd, through which the metaserver controls shoal-etcd (docs/internals/formats.md).
#pragma once

#include <sys/un.h>

#include <cstdint>
#include <string>
#include <utility>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::meta::standby {

inline constexpr const char* kEtcdDirectory = "/var/lib/shoal/etcd";

// etcd runs in this directory and uses Unix sockets there instead of ports: its URLs must be the same on all machines,
// and relative socket paths are. The sockets named after the other members lead to the metaserver's relay
// (etcd_relay.h).
//
// The metaserver writes the configuration to run, and shoal-etcd runs it. An etcd that has lost its data is never
// restarted as if it were new, because it could vote twice in an election that it has forgotten. Any thread; the calls
// block.
class EtcdDirectory {
 public:
  explicit EtcdDirectory(std::string path) : path_(std::move(path)) {}
  const std::string& path() const { return path_; }

  enum class Socket { kPeer, kClient };
  static std::string SocketName(Socket kind, uint32_t member);
  static std::string Url(Socket kind, uint32_t member) { return "unix://" + SocketName(kind, member); }
  // The address of a Unix socket in etcd's directory. It goes through /proc/self/fd, so it fits the 108 bytes of
  // unix(7) however long the directory's path is. Valid while `directory` is open.
  struct SocketAddress {
    Descriptor directory;
    sockaddr_un address;
  };
  Result<SocketAddress> AddressOf(Socket kind, uint32_t member) const;

  enum class State {
    kNone,     // no etcd is configured, or its data is gone
    kOrdered,  // a new configuration is written, but the shoal-etcd supervisor has not installed it yet
    kNew,      // etcd is configured, and may start without data
    kStarted,  // etcd is configured, and has data
  };
  State Look() const;
  std::string Config() const;  // etcd's current configuration; empty if none
  bool IsSupervised() const;   // whether shoal-etcd is running

  // ---- for the metaserver ----
  // Asks shoal-etcd to replace the current etcd, and its data, by a new one with this configuration.
  Status Order(const std::string& config) const;
  // Deletes the configuration, so that shoal-etcd stops etcd.
  Status Cancel() const;

  // ---- for shoal-etcd ----
  static constexpr const char* kConfigName = "etcd.json";
  static constexpr const char* kDataName = "data";
  static bool IsOurs(const std::string& name);  // whether an entry of this name belongs in the directory
  std::string PidPath() const { return path_ + "/shoal-etcd.pid"; }
  // Deletes etcd's old data and installs the configuration that Order has written, which changes the state from
  // kOrdered to kNew. Requires that no etcd is running.
  Status TakeOrder() const;
  // Deletes the socket files that a killed etcd has left, as a new one could not listen there. Requires that none is
  // running.
  Status DeleteSockets() const;
  // Changes the state from kNew to kStarted if etcd has created its data.
  Status NoteStart() const;

 private:
  bool Has(const std::string& name) const;
  Status Delete(const std::string& name) const;
  std::string path_;
};

}  // namespace shoal::meta::standby
