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
  // Resolves `path` into target() with ResolvePath, which also selects the path's cluster.
  std::optional<int> Resolve(const std::string& path);
  // Opens the connection that metaserver() returns.
  std::optional<int> Connect();
  // Opens the client that cluster() returns, without a session. Fails unless the user has the cluster's own key.
  std::optional<int> ConnectEngine();
  // Resolves `path` (empty: the whole file system), connects, and makes this machine's mounts flush their buffered
  // writes.
  std::optional<int> ConnectFor(const std::string& path,
                                std::optional<int> (ClusterCommand::*connect)() = &ClusterCommand::Connect);
  // Replaces metaserver() by a new connection; after a failure the old one stays.
  std::expected<void, Failure> Reconnect();

  bool connected() const { return metaserver_ != nullptr; }
  const Target& target() const { return target_; }
  MetaConnection& metaserver() { return *metaserver_; }
  Cluster& cluster() { return *cluster_; }

  // Calls the metaserver, after connecting if that has not been done. `next`: what to suggest if the call fails.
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
  // Calls the metaserver, for a command that must outlast a metaserver outage. After a failure, the next call
  // reconnects.
  template <typename Response, typename Request>
  Result<Response> Poll(pb::Method method, const Request& request, Duration timeout) {
    if (!connected()) {
      if (const auto made = Reconnect(); !made) return ::shoal::Fail(ErrorCode::kUnavailable, made.error().message);
    }
    Result<Response> answer = metaserver_->Call<Response>(method, request, timeout);
    if (!answer) metaserver_.reset();
    return answer;
  }
  // Like Fail, but prefixes the message with the path of target().
  int FailAtTarget(const Error& error, const std::string& next = {}) const;

 private:
  ClientSettings settings_;
  Target target_;
  std::unique_ptr<MetaConnection> metaserver_;
  std::unique_ptr<Cluster> cluster_;
};

}  // namespace shoal::cli
