// The directory of a member's etcd: what the metaserver and shoal-etcd share (docs/internals/formats.md).
#pragma once

#include <sys/un.h>

#include <cstdint>
#include <string>
#include <utility>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::meta::standby {

inline constexpr const char* kEtcdDirectory = "/var/lib/shoal/etcd";

// etcd works in this directory, and has Unix sockets there instead of ports: its URLs must be the same on all machines,
// and these are relative. Under the names of the other members it finds the metaserver's relay (etcd_relay.h).
//
// The metaserver says what is to run, and shoal-etcd runs it. An etcd that has lost its data is never started as if it
// were new: it would vote again for what it has forgotten. Any thread; the calls block.
class EtcdDirectory {
 public:
  explicit EtcdDirectory(std::string path) : path_(std::move(path)) {}
  const std::string& path() const { return path_; }

  enum class Socket { kPeer, kClient };
  static std::string SocketName(Socket kind, uint32_t member);
  static std::string Url(Socket kind, uint32_t member) { return "unix://" + SocketName(kind, member); }
  // Its address, which is short enough however long the path is (unix(7): 108 bytes). Good while `directory` is open.
  struct SocketAddress {
    Descriptor directory;
    sockaddr_un address;
  };
  Result<SocketAddress> AddressOf(Socket kind, uint32_t member) const;

  enum class State {
    kNone,     // nothing is to run, or its data is gone
    kOrdered,  // shoal-etcd has not taken the order yet
    kNew,      // it may start without data
    kStarted,  // it has data
  };
  State Look() const;
  std::string Config() const;  // of what is to run; empty: none
  bool IsSupervised() const;   // shoal-etcd runs

  // ---- for the metaserver ----
  // An etcd with this configuration takes the place of the one that there is, and of its data.
  Status Order(const std::string& config) const;
  // None is to run.
  Status Cancel() const;

  // ---- for shoal-etcd ----
  static constexpr const char* kConfigName = "etcd.json";
  static constexpr const char* kDataName = "data";
  static bool IsOurs(const std::string& name);  // of something in the directory
  std::string PidPath() const { return path_ + "/shoal-etcd.pid"; }
  // While no etcd runs: from kOrdered to kNew.
  Status TakeOrder() const;
  // While no etcd runs: it does not listen where one that was killed has left its sockets.
  Status DeleteSockets() const;
  // From kNew to kStarted, if etcd has made its data.
  Status NoteStart() const;

 private:
  bool Has(const std::string& name) const;
  Status Delete(const std::string& name) const;
  std::string path_;
};

}  // namespace shoal::meta::standby
