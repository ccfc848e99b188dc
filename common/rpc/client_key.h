// Client keys, which are derived from the cluster key and carry limited rights; and helpers for rotating cluster keys.
//
// A client key consists of a secret and an identity: a PeerIdentity that lists the client's rights, encrypted so that
// only holders of the cluster key can read it (tls_handshake.h). The secret is a keyed hash of that identity under the
// cluster key. So every server can check a client's rights by itself, and the client can't change them.
#pragma once

#include <string_view>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// The lines of a client key file that describe the key for people. They grant no rights.
inline constexpr std::string_view kAboutClient[] = {"client", "serial", "rights", "until"};
// The uid or gid that replaces root's under ClientRights.root_squash.
inline constexpr uint32_t kNobody = 65534;
constexpr uint32_t WithoutRoot(uint32_t id) { return id == 0 ? kNobody : id; }

// Returns a client key with these rights, derived from the cluster key in use. It carries the same metaserver addresses
// as `cluster`.
ClusterKey MakeClientKey(const ClusterKey& cluster, const pb::ClientRights& rights);
std::string SerialText(uint32_t serial);

// Returns the path ~/.config/shoal/client.key, or "" if there is no home directory.
std::string HomeKeyFile();
// Returns a client's default key file: ~/.config/shoal/client.key if it exists, else /etc/shoal/cluster.key.
std::string ClientKeyFile();

// Fails with kAccessDenied or kReadOnly unless `rights` allow the method, by the table in common/rpc/methods.cc.
Status CheckMethod(const pb::ClientRights& rights, pb::Method method);

// Returns all secrets that `key` accepts (several during a key rotation). The first is the one in use.
std::vector<ClusterKey::Secret> SecretsOf(const ClusterKey& key);
// Returns an id that identifies a secret without revealing it. Never 0.
uint64_t KeyId(const ClusterKey::Secret& secret);
// Returns the KeyId of each secret in SecretsOf(key).
std::vector<uint64_t> KeyIds(const ClusterKey& key);
// Returns the secret whose KeyId is `id`, or the one in use if none matches.
ClusterKey::Secret SecretFor(const ClusterKey& key, uint64_t id);
// Returns true for two cluster keys that share a secret, or for two client keys with the same client name and
// metaserver addresses, as after a renewal.
bool HasSameOwner(const ClusterKey& a, const ClusterKey& b);

}  // namespace shoal
