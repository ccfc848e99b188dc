// How an encrypted connection begins: TLS 1.3 (RFC 8446) with a pre-shared key, made by OpenSSL.
//
// There are no certificates, so there is nothing to issue or renew. The client names itself, sealed with a key that is
// made from the cluster's; the connection's pre-shared key is a hash of that name under the cluster key. So every
// server can check everyone who has the key, and nobody else learns who connects, or that it is the same one as before.
// A fresh key exchange keeps what was sent secret from those who get the cluster key later.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/proto/methods.pb.h"
#include "common/rpc/rpc.h"
#include "common/rpc/tls_stream.h"

namespace shoal::rpc_internal {

// The first byte of a client's hello; a frame begins with 'S'.
inline constexpr uint8_t kTlsHello = 22;

// What a server knows of the other end: who it is, and the secret that it has to prove. A plain value.
struct KnownPeer {
  pb::PeerIdentity identity;  // without a role: nothing was sealed
  ClusterKey::Secret secret{};
  uint64_t key = 0;  // KeyId of the cluster's key behind it
};
// Who has sealed this. kAuthFailed: not with a key of this cluster, or it has limits that this version does not know.
Result<KnownPeer> OpenPeer(const ClusterKey& key, std::string_view sealed);

// One end's part of the handshake. Does no input and output itself. Owner: a connection, until it is done; on its loop.
class TlsHandshake {
 public:
  // A client says who it is; a server does not, and hears it.
  TlsHandshake(const ClusterKey& key, const pb::PeerIdentity* self);
  ~TlsHandshake();
  TlsHandshake(const TlsHandshake&) = delete;
  TlsHandshake& operator=(const TlsHandshake&) = delete;

  // Takes what has come (a client's first call has nothing), and says whether it is done. Then send Output(), also
  // after an error: the other end learns of it. kAuthFailed: another cluster key. kBadMessage: no TLS, or none of
  // Shoal's. kNotSupported: OpenSSL, here or there, refuses the algorithms.
  Result<bool> Take(std::string_view received);
  std::string Output();

  // When it is done:
  const std::string& binding() const { return binding_; }  // the same at both ends, and of no other connection
  Result<std::unique_ptr<TlsStream>> Finish(uint64_t records_per_key = TlsStream::kRecordsPerKey);  // after Output
  const KnownPeer& peer() const { return peer_; }  // of a server: who connects

 private:
  friend struct TlsCallbacks;
  Status SetUp();
  Error Explain() const;

  const ClusterKey& key_;
  const bool client_;
  std::string sealed_;  // a client's identity, as it is sent
  KnownPeer peer_;
  ClusterKey::Secret psk_{};
  std::string refusal_;  // why a server takes no identity
  std::string binding_;
  Ssl ssl_;
  Status set_up_;
};

// The bytes of an identity, filled so that their number says nothing of it, and the secret that belongs to them.
std::string FilledIdentity(pb::PeerIdentity identity);
ClusterKey::Secret PeerSecret(const ClusterKey::Secret& cluster, std::string_view identity);

// An identity as it travels, and back: kAuthFailed if it was sealed with another cluster key, or changed.
std::string SealIdentity(const ClusterKey& key, std::string_view identity);
Result<std::string> OpenIdentity(const ClusterKey::Secret& key, std::string_view sealed);

}  // namespace shoal::rpc_internal
