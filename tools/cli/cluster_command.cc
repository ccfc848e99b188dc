#include "tools/cli/cluster_command.h"

#include "tools/cli/flush_mounts.h"

namespace shoal::cli {

std::optional<int> ClusterCommand::Start(const Arguments& arguments) {
  if (auto exit = Parse(arguments)) return exit;
  return Connect();
}

std::optional<int> ClusterCommand::Resolve(const std::string& path) {
  Result<Target> target = ResolvePath(path, options(), settings_);
  if (!target) return Fail(BadPath(target.error()));
  target_ = std::move(*target);
  return std::nullopt;
}

std::optional<int> ClusterCommand::Connect() {
  if (const auto connected = Reconnect(); !connected) return Fail(connected.error());
  return std::nullopt;
}

std::optional<int> ClusterCommand::ConnectEngine() {
  auto cluster = Cluster::Connect(settings_, verb(), false);
  if (!cluster) return Fail(cluster.error());
  cluster_ = std::move(*cluster);
  if (const auto own = settings_.LoadClusterKey(); !own) return Fail(own.error());
  return std::nullopt;
}

std::optional<int> ClusterCommand::ConnectFor(const std::string& path,
                                              std::optional<int> (ClusterCommand::*connect)()) {
  if (auto exit = Resolve(path.empty() ? "shoal:/" : path)) return exit;
  if (auto exit = (this->*connect)()) return exit;
  FlushMounts(*this, settings_, path);
  return std::nullopt;
}

std::expected<void, Failure> ClusterCommand::Reconnect() {
  TRY_ASSIGN(metaserver_, MetaConnection::Connect(settings_, verb()));
  return {};
}

int ClusterCommand::FailAtTarget(const Error& error, const std::string& next) const {
  return Fail(Error{error.code, Printable(target_.shown) + ": " + ToString(error)}, next);
}

}  // namespace shoal::cli
