// Client keys: what is made from a cluster's key for those who may do less. And cluster keys that are being replaced.
//
// A client key is a secret of its own, with the identity that it belongs to: a PeerIdentity that names the client's
// rights, sealed for the servers (tls_handshake.h). The secret is a hash of that identity under the cluster's key. So
// every server can check by itself what a client may do, and nobody can change it.
#pragma once

#include <string_view>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// Lines of a client key's file that are for people.
inline constexpr std::string_view kAboutClient[] = {"client", "serial", "rights", "until"};
// What ClientRights.root_squash makes of a user or group.
inline constexpr uint32_t kNobody = 65534;
constexpr uint32_t WithoutRoot(uint32_t id) { return id == 0 ? kNobody : id; }

// The key of a client with these rights, made from the one that the cluster uses. It says where the metaserver is, as
// that does.
ClusterKey MakeClientKey(const ClusterKey& cluster, const pb::ClientRights& rights);
std::string SerialText(uint32_t serial);

// ~/.config/shoal/client.key; empty: there is no home.
std::string HomeKeyFile();
// Where a client looks for its key if nothing names one: the file above if it exists, else /etc/shoal/cluster.key.
std::string ClientKeyFile();

// Whether the key allows this method, by the table in common/rpc/methods.cc: kAccessDenied, or kReadOnly.
Status CheckMethod(const pb::ClientRights& rights, pb::Method method);

// All that count; the first is the one in use.
std::vector<ClusterKey::Secret> SecretsOf(const ClusterKey& key);
// Tells keys of clusters apart without telling them; never 0.
uint64_t KeyId(const ClusterKey::Secret& secret);
// Of SecretsOf.
std::vector<uint64_t> KeyIds(const ClusterKey& key);
// The one with this id. 0: of an older version, which has the cluster's oldest key. An unknown one: some other.
ClusterKey::Secret SecretFor(const ClusterKey& key, uint64_t id);
// Two keys of one cluster that can talk to each other, or of one client: its key may have been made anew.
bool HasSameOwner(const ClusterKey& a, const ClusterKey& b);

}  // namespace shoal
