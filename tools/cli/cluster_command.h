// ClusterCommand: a command that talks to a cluster.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "tools/cli/meta/connection.h"

namespace shoal::cli {

// A Command with the options --config, --meta and --key, and the cluster connections made from them. Lives on the
// command's stack; not thread-safe. Methods that return optional<int> return nullopt to go on, or an exit code after
// printing a failure.
class ClusterCommand : public Command {
 public:
  ClusterCommand(const std::string& verb, const std::string& summary) : Command(verb, summary) {
    settings_.Declare(options());
  }

  ClientSettings& settings() { return settings_; }
  // Calls Parse, then Connect.
  std::optional<int> Start(const Arguments& arguments);
  // Resolves the path argument `path` into target(). For a path under a local mount, also points settings() at that
  // mount's cluster.
  std::optional<int> Resolve(const std::string& path);
  // Connects to the metaserver. Afterwards metaserver() returns the connection.
  std::optional<int> Connect();
  // Creates the file system client that cluster() returns, without opening a metaserver session. Fails unless the user
  // has the cluster key; a restricted client key is not enough.
  std::optional<int> ConnectEngine();
  // Resolves `path` (empty: the whole file system), connects, and makes this machine's mounts flush their buffered
  // writes.
  std::optional<int> ConnectFor(const std::string& path,
                                std::optional<int> (ClusterCommand::*connect)() = &ClusterCommand::Connect);
  // Opens a new connection to the metaserver, which metaserver() then returns. On failure, keeps the old connection.
  std::expected<void, Failure> Reconnect();

  bool connected() const { return metaserver_ != nullptr; }
  const Target& target() const { return target_; }
  MetaConnection& metaserver() { return *metaserver_; }
  Cluster& cluster() { return *cluster_; }

  // Calls the metaserver, connecting first if needed. If the call fails, the Failure carries `next` as the advice to
  // show to the user.
  template <typename Response, typename Request>
  std::expected<Response, Failure> Ask(pb::Method method, const Request& request, const std::string& next = {},
                                       Duration timeout = 60s) {
    if (!metaserver_) {
      TRY(Reconnect());
    }
    Result<Response> answer = metaserver_->Call<Response>(method, request, timeout);
    if (!answer) return std::unexpected(Failure::Of(answer.error(), next));
    return std::move(*answer);
  }
  // Calls the metaserver, connecting first if needed. A failed call closes the connection, so that the next call
  // reconnects. Meant for commands that keep polling through a metaserver outage.
  template <typename Response, typename Request>
  Result<Response> Poll(pb::Method method, const Request& request, Duration timeout) {
    if (!connected()) {
      if (const auto made = Reconnect(); !made) return ::shoal::Fail(ErrorCode::kUnavailable, made.error().message);
    }
    Result<Response> answer = metaserver_->Call<Response>(method, request, timeout);
    if (!answer) metaserver_.reset();
    return answer;
  }
  // Prints `error`, prefixed with the command's path argument, and the advice `next`. Returns the exit code.
  int FailAtTarget(const Error& error, const std::string& next = {}) const;

 private:
  ClientSettings settings_;
  Target target_;
  std::unique_ptr<MetaConnection> metaserver_;
  std::unique_ptr<Cluster> cluster_;
};

}  // namespace shoal::cli
