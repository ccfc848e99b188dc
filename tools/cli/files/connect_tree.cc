#include "tools/cli/files/connect_tree.h"

#include "client/trees/remote_tree.h"

namespace shoal::cli {

std::expected<std::unique_ptr<FileTree>, Failure> ConnectTree(ClientSettings settings, const std::string& cluster,
                                                              const std::string& verb) {
  if (!cluster.empty()) settings.meta = {cluster};
  settings.known = std::make_shared<KnownCluster>();  // a command may have trees in several
  // If nobody answers now, that is said soon. Servers that go away later are waited for.
  if (auto reached = Cluster::Connect(settings, verb, false); !reached) return std::unexpected(reached.error());
  auto options = settings.EngineOptions(verb);
  if (!options) return std::unexpected(options.error());
  auto shared = api_internal::Shared::Connect(std::move(*options), Cluster::Self());
  if (!shared) return std::unexpected(NoContact(shared.error(), settings));
  return trees::MakeRemoteTree(std::move(*shared), cluster.empty() ? "shoal:" : "shoal://" + cluster);
}

}  // namespace shoal::cli
