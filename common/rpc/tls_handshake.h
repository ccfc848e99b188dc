// How an encrypted connection begins: TLS 1.3 (RFC 8446) with a pre-shared key, made by OpenSSL.
//
// There are no certificates, so there is nothing to issue or renew. The client sends its identity, encrypted ("sealed")
// with a key derived from the cluster key. The connection's pre-shared key is a keyed hash of that identity under the
// cluster key. So every server can authenticate any holder of the key, while an eavesdropper can't read the identity. A
// holder of the cluster key seals its identity anew for each connection; a client key sends the same bytes each time.
// An ephemeral key exchange keeps the traffic secret from anyone who gets the cluster key later.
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

// The first byte of a TLS ClientHello record. An unencrypted Shoal frame begins with 'S' instead.
inline constexpr uint8_t kTlsHello = 22;

// What a server knows of a connecting peer: its identity, and the secret that the peer must prove to have.
struct KnownPeer {
  pb::PeerIdentity identity;  // has no role if the peer sent no encrypted identity
  ClusterKey::Secret secret{};
  uint64_t key = 0;  // KeyId of the cluster key from which `secret` is derived
};
// Decrypts a peer's identity and derives its secret. Fails with kAuthFailed if it was not encrypted with a key of this
// cluster, or carries restrictions that this version does not know, and with kBadMessage if it is malformed.
Result<KnownPeer> OpenPeer(const ClusterKey& key, std::string_view sealed);

// One end of a TLS handshake. It does no I/O itself. A connection owns it until the handshake is done, and uses it on
// its loop.
class TlsHandshake {
 public:
  // A client passes its identity as `self`. A server passes null, and learns the client's identity from the handshake.
  TlsHandshake(const ClusterKey& key, const pb::PeerIdentity* self);
  ~TlsHandshake();
  TlsHandshake(const TlsHandshake&) = delete;
  TlsHandshake& operator=(const TlsHandshake&) = delete;

  // Processes the bytes received (none in a client's first call), and returns whether the handshake is done. Afterwards
  // send Output(), even after an error, so that the peer learns of it. Errors: kAuthFailed for a different cluster key;
  // kBadMessage if the peer does not speak Shoal's TLS; kNotSupported if OpenSSL at either end refuses the algorithms.
  Result<bool> Take(std::string_view received);
  std::string Output();

  // binding, Finish and peer require that the handshake is done.
  const std::string& binding() const { return binding_; }  // a value that both ends share, unique to this connection
  // Returns the encrypted stream that follows the handshake. Fetch the last Output before calling it.
  Result<std::unique_ptr<TlsStream>> Finish(uint64_t records_per_key = TlsStream::kRecordsPerKey);
  const KnownPeer& peer() const { return peer_; }  // on a server: the client that has connected

 private:
  friend struct TlsCallbacks;
  Status SetUp();
  Error Explain() const;

  const ClusterKey& key_;
  const bool client_;
  std::string sealed_;  // a client's identity, as it is sent
  KnownPeer peer_;
  ClusterKey::Secret psk_{};
  std::string refusal_;  // why this server rejected the client's identity
  std::string binding_;
  Ssl ssl_;
  Status set_up_;
};

// FilledIdentity serializes an identity, padded to hide its length; a client key's long list of rights may exceed the
// padding. PeerSecret derives the pre-shared key from those bytes.
std::string FilledIdentity(pb::PeerIdentity identity);
ClusterKey::Secret PeerSecret(const ClusterKey::Secret& cluster, std::string_view identity);

// These encrypt and decrypt an identity for the wire. OpenIdentity fails with kBadMessage if the size or format byte is
// wrong, and with kAuthFailed if it was encrypted with another cluster key, or otherwise altered.
std::string SealIdentity(const ClusterKey& key, std::string_view identity);
Result<std::string> OpenIdentity(const ClusterKey::Secret& key, std::string_view sealed);

}  // namespace shoal::rpc_internal
