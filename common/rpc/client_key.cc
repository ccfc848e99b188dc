#include "common/rpc/client_key.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "common/rpc/auth.h"
#include "common/rpc/methods.h"
#include "common/rpc/tls_handshake.h"

namespace shoal {

std::vector<ClusterKey::Secret> SecretsOf(const ClusterKey& key) {
  std::vector<ClusterKey::Secret> all{key.bytes};
  if (key.next) all.push_back(*key.next);
  if (key.last) all.push_back(*key.last);
  return all;
}

ClusterKey MakeClientKey(const ClusterKey& cluster, const pb::ClientRights& rights) {
  pb::PeerIdentity identity;
  identity.set_role(pb::ROLE_CLIENT);
  *identity.mutable_rights() = rights;
  const std::string text = rpc_internal::FilledIdentity(std::move(identity));
  ClusterKey key;
  key.bytes = rpc_internal::PeerSecret(cluster.bytes, text);
  key.identity = rpc_internal::SealIdentity(cluster, text);
  key.about = {{"client", rights.name()}, {"serial", SerialText(rights.serial())}};
  key.meta = cluster.meta;
  key.plain = cluster.plain;
  return key;
}

std::string HomeKeyFile() {
  const char* home = std::getenv("HOME");
  return home && *home ? std::string(home) + "/.config/shoal/client.key" : std::string();
}

std::string ClientKeyFile() {
  const std::string own = HomeKeyFile();
  return !own.empty() && access(own.c_str(), F_OK) == 0 ? own : "/etc/shoal/cluster.key";
}

std::string SerialText(uint32_t serial) { return fmt::format("{:08x}", serial); }

Status CheckMethod(const pb::ClientRights& rights, pb::Method method) {
  const uint32_t traits = TraitsOf(method);
  if (rights.monitor()) {
    if (traits & kForMonitors) return {};
    return Fail(ErrorCode::kAccessDenied, fmt::format("the key '{}' is only for monitoring", rights.name()));
  }
  if (rights.lender() && (method == pb::SET_AREA || method == pb::SET_OWNER_QUOTA || method == pb::LEND_KEY))
    return Fail(ErrorCode::kAccessDenied, "a mount's users can't change that: ask an administrator");
  if (traits & kForClients) return {};
  if (rights.lender() && rights.manage() && method == pb::READ_FEED) return {};
  if (rights.lender() && rights.read_only()) return Fail(ErrorCode::kReadOnly, "the mount is read-only");
  if ((traits & kForManagers) && !rights.manage())
    return Fail(
        ErrorCode::kAccessDenied,
        fmt::format("this takes the cluster's own key, and '{}' is a client key without --manage", rights.name()));
  if (!IsForClientKeys(method))
    return Fail(ErrorCode::kAccessDenied,
                fmt::format("this takes the cluster's own key, and '{}' is a client key", rights.name()));
  return rights.read_only()
             ? Status(Fail(ErrorCode::kReadOnly, fmt::format("the key '{}' is read-only", rights.name())))
             : Status();
}

uint64_t KeyId(const ClusterKey::Secret& secret) {
  const auto hash = rpc_internal::KeyedHash(secret, "shoal key id");
  uint64_t id = 0;
  for (size_t i = 0; i < sizeof id; ++i) id = id << 8 | hash[i];
  return std::max<uint64_t>(id, 1);
}

std::vector<uint64_t> KeyIds(const ClusterKey& key) {
  std::vector<uint64_t> ids;
  for (const ClusterKey::Secret& secret : SecretsOf(key)) ids.push_back(KeyId(secret));
  return ids;
}

ClusterKey::Secret SecretFor(const ClusterKey& key, uint64_t id) {
  const std::vector<ClusterKey::Secret> all = SecretsOf(key);
  const auto found = std::ranges::find(all, id, KeyId);
  return found == all.end() ? key.bytes : *found;
}

bool HasSameOwner(const ClusterKey& a, const ClusterKey& b) {
  if (a.identity.empty() != b.identity.empty()) return false;
  if (!a.identity.empty()) {
    const auto name = [](const ClusterKey& key) {
      const auto found = std::ranges::find(key.about, "client", &std::pair<std::string, std::string>::first);
      return found == key.about.end() ? std::string() : found->second;
    };
    return name(a) == name(b) && a.meta == b.meta;
  }
  const std::vector<ClusterKey::Secret> ours = SecretsOf(a), theirs = SecretsOf(b);
  return std::ranges::any_of(ours,
                             [&](const auto& secret) { return std::ranges::find(theirs, secret) != theirs.end(); });
}

}  // namespace shoal
