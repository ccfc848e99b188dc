// ClusterCommand: a command that talks to a cluster.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "tools/cli/meta/connection.h"

namespace shoal::cli {

// A Command with --config, --meta and --key, and the connections that it makes with them. On the command's stack; one
// thread. Where a call returns an optional, a value is the exit code of a failure that has been printed.
class ClusterCommand : public Command {
 public:
  ClusterCommand(const std::string& verb, const std::string& summary) : Command(verb, summary) {
    settings_.Declare(options());
  }

  ClientSettings& settings() { return settings_; }
  // Parse, then Connect.
  std::optional<int> Start(const Arguments& arguments);
  // Finds target(), and with it the cluster, as ResolvePath does.
  std::optional<int> Resolve(const std::string& path);
  // Connects metaserver().
  std::optional<int> Connect();
  // Connects cluster(), without a session, for a holder of the cluster's own key.
  std::optional<int> ConnectEngine();
  // Resolves PATH (empty: the whole file system), connects, and flushes this machine's mounts.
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
  // For a command that goes on while the metaserver is away: after a failure, the next call connects anew.
  template <typename Response, typename Request>
  Result<Response> Poll(pb::Method method, const Request& request, Duration timeout) {
    if (!connected()) {
      if (const auto made = Reconnect(); !made) return ::shoal::Fail(ErrorCode::kUnavailable, made.error().message);
    }
    Result<Response> answer = metaserver_->Call<Response>(method, request, timeout);
    if (!answer) metaserver_.reset();
    return answer;
  }
  // Fail, with the target in front of the message.
  int FailAtTarget(const Error& error, const std::string& next = {}) const;

 private:
  ClientSettings settings_;
  Target target_;
  std::unique_ptr<MetaConnection> metaserver_;
  std::unique_ptr<Cluster> cluster_;
};

}  // namespace shoal::cli
