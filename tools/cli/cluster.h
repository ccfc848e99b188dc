// How a command finds its cluster and talks to it.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/daemon/config.h"
#include "common/rpc/client_key.h"
#include "tools/cli/command.h"

namespace shoal::api_internal {
struct Shared;
}

namespace shoal::cli {

inline constexpr const char* kMetaHelp =
    "Address of the metaserver; several are tried in turn (default: that of the key file, else 127.0.0.1:7600)";

// What a command has learned of its cluster, for the connections that it makes later. Any thread.
class KnownCluster {
 public:
  // The first UUID counts for good. False: this is another.
  bool Learn(const std::string& uuid, const std::vector<Address>& addresses = {});
  std::string uuid() const;
  std::vector<Address> addresses() const;

 private:
  mutable std::mutex mutex_;
  std::string uuid_;
  std::vector<Address> addresses_;
};

// The client's settings: --meta, --key, and --config with the file's other keys. Copies belong to the same cluster.
struct ClientSettings {
  std::vector<std::string> meta;  // empty: what the key file says, else this machine
  std::string key = ClientKeyFile();
  Duration patience = 5s;  // how long a command waits for an absent metaserver
  std::shared_ptr<KnownCluster> known = std::make_shared<KnownCluster>();
  std::optional<ClusterKey> given_key;  // in place of the file
  Result<std::string> lent_key;         // a file in place of `key`, or why a mount has lent none; empty: none was asked

  void Declare(Options& options);
  // Fills meta and key from a mount's answer or a client configuration, where they were not given on the command line.
  void TakeFromConfig(const Options& options, const std::vector<std::string>& mount_meta, const std::string& mount_key);
  Result<std::vector<Address>> Addresses() const;
  bool borrows() const { return lent_key && !lent_key->empty(); }
  std::expected<ClusterKey, Failure> LoadKey() const;
  // The cluster's own, for what a client key does not allow.
  std::expected<ClusterKey, Failure> LoadClusterKey() const;
  // The same, or a key for monitoring.
  std::expected<ClusterKey, Failure> LoadMonitorKey() const;
  // For an engine of the command `verb`: addresses, key, name, and the cluster that is known.
  std::expected<client::ClientOptions, Failure> EngineOptions(const std::string& verb) const;
};

// A slow name service must not use up a command's patience.
void AwaitNamesIfNeeded(const std::vector<Address>& addresses);

// Of a failure in the first contact with the cluster: exit code 3, and what to do next.
Failure NoContact(const Error& error, const ClientSettings& settings);
// Of a metaserver that can be reached and does not answer.
Failure NoAnswer(const Error& error, const ClientSettings& settings);

// Keys of a client configuration that only mounts use; every command accepts them in the file.
const std::vector<std::string>& MountKeys();

// A client of the cluster for the time of one command: a loop with its thread, and an Engine on it.
// Owner: the command. Called on main's thread; every call waits for its answer.
class Cluster {
 public:
  // Connects; a failure says what to do next, and has exit code 3 when nobody answers. With `session` false only
  // status, servers and StatPath can be asked.
  static std::expected<std::unique_ptr<Cluster>, Failure> Connect(const ClientSettings& settings,
                                                                  const std::string& verb, bool session);
  ~Cluster();

  client::Engine& engine() { return *engine_; }
  EventLoop& loop() { return loop_; }
  // Runs a task of the engine and waits for it.
  template <typename T>
  T Run(Task<T> task) {
    return RunOn(loop_, std::move(task));
  }
  // The caller's own credentials.
  static client::Cred Self();

 private:
  Cluster() : loop_("cli") {}
  EventLoop loop_;
  Metrics metrics_;
  std::unique_ptr<client::Engine> engine_;
};

// A connection of the library, as the caller. If nobody answers now, that is said soon, with exit code 3. Servers that
// go away later are waited for, as a mount does (kMountTimeout).
std::expected<std::shared_ptr<api_internal::Shared>, Failure> ConnectLibrary(const ClientSettings& settings,
                                                                             const std::string& verb,
                                                                             bool read_ahead = true);

// What PATH on the command line means. A plain value.
struct Target {
  std::string shown;  // as it was written
  bool is_inode = false;
  std::string path;  // from the root of the file system, without the leading "/" ("": the root)
  InodeId inode;
};

// Of a PATH that means nothing.
Failure BadPath(const Error& error);

// Understands PATH ("shoal:/a/b" or a local path under a mount; empty: none). A local path tells the cluster too:
// `settings` are filled from its mount. kNotFound, kInvalidArgument with the next step in the message.
Result<Target> ResolvePath(const std::string& path, const Options& options, ClientSettings& settings);

}  // namespace shoal::cli
