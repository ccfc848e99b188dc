#include "common/rpc/tls_handshake.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cstring>

#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"
#include "common/rpc/openssl_call.h"

namespace shoal::rpc_internal {
namespace {

// An encrypted identity on the wire: this format byte, a nonce, the ciphertext and an AES-GCM tag. The encryption key
// is derived from the cluster key and the nonce.
constexpr char kSealFormat = 1;
constexpr size_t kSealNonce = 16, kSealTag = 16;
// Bytes of an identity's name plus padding, so that the message length does not reveal the name's length.
constexpr size_t kIdentitySize = 255;
constexpr size_t kRightsSize = 127;  // a client key's identity is padded to at least this many bytes
constexpr size_t kMaxIdentityName = 200;
// Most bytes of an encrypted identity. It leaves room for restrictions that later versions may add.
constexpr size_t kMaxSealed = 1024;
constexpr uint8_t kSuite[2] = {0x13, 0x01};  // TLS_AES_128_GCM_SHA256

// Encrypts or decrypts `in` with AES-256-GCM. Returns false on failure, such as a wrong tag.
bool Cipher(const ClusterKey::Secret& key, bool encrypt, std::string_view in, char* out, uint8_t* tag) {
  const OpenSslCall call;
  std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> cipher(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  const uint8_t iv[12] = {};  // a zero IV is safe, as each key is used once
  auto* to = reinterpret_cast<uint8_t*>(out);
  int n = 0;
  CHECK(cipher && EVP_CipherInit_ex(cipher.get(), EVP_aes_256_gcm(), nullptr, key.data(), iv, encrypt) == 1);
  if (EVP_CipherUpdate(cipher.get(), to, &n, reinterpret_cast<const uint8_t*>(in.data()),
                       static_cast<int>(in.size())) != 1)
    return false;
  uint8_t unused[16];
  if (!encrypt && EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_AEAD_SET_TAG, kSealTag, tag) != 1) return false;
  if (EVP_CipherFinal_ex(cipher.get(), unused, &n) != 1) return false;
  return !encrypt || EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_AEAD_GET_TAG, kSealTag, tag) == 1;
}

ClusterKey::Secret SealKey(const ClusterKey::Secret& key, std::string_view nonce) {
  return KeyedHash(KeyedHash(key, "shoal identities"), nonce);
}

// Returns whether `identity` has no unknown fields. Those may be restrictions from a later version, which must not be
// ignored.
bool IsUnderstood(const pb::PeerIdentity& identity) {
  const auto knows = [](const google::protobuf::Message& m) { return m.GetReflection()->GetUnknownFields(m).empty(); };
  return knows(identity) && knows(identity.rights());
}

// Wraps the pre-shared key in an SSL_SESSION, the form that OpenSSL needs (SSL_CTX_set_psk_use_session_callback(3)
// lists what must be set).
SSL_SESSION* MakeSession(ssl_st* ssl, const ClusterKey::Secret& psk) {
  SSL_SESSION* session = SSL_SESSION_new();
  const bool good = session && SSL_SESSION_set1_master_key(session, psk.data(), psk.size()) == 1 &&
                    SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, kSuite)) == 1 &&
                    SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1;
  if (good) return session;
  SSL_SESSION_free(session);
  return nullptr;
}

}  // namespace

std::string FilledIdentity(pb::PeerIdentity identity) {
  if (identity.has_rights()) {
    const size_t size = identity.ByteSizeLong();
    identity.set_fill(std::string(kRightsSize - std::min(size, kRightsSize), '\0'));
  } else {
    identity.set_fill(std::string(kIdentitySize - identity.name().size(), '\0'));
  }
  return identity.SerializeAsString();
}

ClusterKey::Secret PeerSecret(const ClusterKey::Secret& cluster, std::string_view identity) {
  return KeyedHash(cluster, "shoal peer " + std::string(identity));
}

std::string SealIdentity(const ClusterKey& key, std::string_view identity) {
  const OpenSslCall call;
  std::string sealed(1 + kSealNonce + identity.size() + kSealTag, '\0');
  sealed[0] = kSealFormat;
  auto* nonce = reinterpret_cast<uint8_t*>(sealed.data() + 1);
  CHECK(RAND_bytes(nonce, kSealNonce) == 1);
  char* content = sealed.data() + 1 + kSealNonce;
  const ClusterKey::Secret seal = SealKey(key.bytes, std::string_view(sealed).substr(1, kSealNonce));
  CHECK(Cipher(seal, true, identity, content, reinterpret_cast<uint8_t*>(content + identity.size())));
  return sealed;
}

Result<std::string> OpenIdentity(const ClusterKey::Secret& key, std::string_view sealed) {
  constexpr size_t kAround = 1 + kSealNonce + kSealTag;
  if (sealed.size() <= kAround || sealed.size() > kMaxSealed || sealed[0] != kSealFormat)
    return Fail(ErrorCode::kBadMessage, "the other end is no client or server of Shoal, or a much newer one");
  std::string identity(sealed.size() - kAround, '\0');
  uint8_t tag[kSealTag];
  std::memcpy(tag, sealed.data() + sealed.size() - kSealTag, kSealTag);
  const ClusterKey::Secret seal = SealKey(key, sealed.substr(1, kSealNonce));
  if (Cipher(seal, false, sealed.substr(1 + kSealNonce, identity.size()), identity.data(), tag)) return identity;
  return Fail(ErrorCode::kAuthFailed, "the other end has a different cluster key");
}

Result<KnownPeer> OpenPeer(const ClusterKey& key, std::string_view sealed) {
  KnownPeer peer;
  Result<std::string> identity = Fail(ErrorCode::kAuthFailed);
  for (const ClusterKey::Secret& cluster : SecretsOf(key)) {
    identity = OpenIdentity(cluster, sealed);
    if (!identity) continue;
    peer.secret = PeerSecret(cluster, *identity);
    peer.key = KeyId(cluster);
    break;
  }
  if (!identity) return Fail(std::move(identity).error());
  if (!peer.identity.ParseFromString(*identity) || !IsUnderstood(peer.identity))
    return Fail(ErrorCode::kAuthFailed,
                "the other end's key has limits that this version doesn't know: upgrade this server");
  return peer;
}

// OpenSSL's callbacks for pre-shared keys. They find the TlsHandshake in the SSL object's application data.
struct TlsCallbacks {
  static TlsHandshake& Of(const ssl_st* ssl) { return *static_cast<TlsHandshake*>(SSL_get_app_data(ssl)); }

  // Called on a client to supply its identity and pre-shared key. OpenSSL takes ownership of `*session`; the
  // TlsHandshake keeps owning `*id`.
  static int Use(ssl_st* ssl, const EVP_MD*, const unsigned char** id, size_t* size, SSL_SESSION** session) {
    TlsHandshake& h = Of(ssl);
    *id = reinterpret_cast<const unsigned char*>(h.sealed_.data());
    *size = h.sealed_.size();
    *session = MakeSession(ssl, h.psk_);
    return *session != nullptr;
  }

  // Called on a server to find the pre-shared key for the client's identity. Returning 0 ends the handshake before
  // anything costly is computed.
  static int Find(ssl_st* ssl, const unsigned char* id, size_t size, SSL_SESSION** session) {
    TlsHandshake& h = Of(ssl);
    Result<KnownPeer> peer = OpenPeer(h.key_, {reinterpret_cast<const char*>(id), size});
    if (!peer) {
      h.refusal_ = peer.error().message;
      return 0;
    }
    h.peer_ = std::move(*peer);
    h.psk_ = h.peer_.secret;
    *session = MakeSession(ssl, h.psk_);
    return *session != nullptr;
  }
};

namespace {

std::unexpected<Error> Unusable() {
  return Fail(ErrorCode::kNotSupported,
              "OpenSSL can't set up TLS 1.3 with AES-128-GCM and X25519 or P-256: check this machine's crypto policy "
              "and openssl.cnf (" +
                  TakeSslError() + ")");
}

Result<SSL_CTX*> MakeTlsContext() {
  std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX* c = context.get();
  // Offer X25519 if it works here, and P-256 in any case: FIPS mode refuses X25519, while older versions of Shoal
  // support only X25519.
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> x25519(EVP_PKEY_Q_keygen(nullptr, nullptr, "X25519"),
                                                                   EVP_PKEY_free);
  // Disable session tickets, the only records that a server would send unasked (SSL_CTX_set_num_tickets(3)).
  const bool good =
      c && SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) == 1 &&
      SSL_CTX_set_ciphersuites(c, "TLS_AES_128_GCM_SHA256") == 1 && SSL_CTX_set_num_tickets(c, 0) == 1 &&
      ((x25519 && SSL_CTX_set1_groups_list(c, "X25519:P-256") == 1) || SSL_CTX_set1_groups_list(c, "P-256") == 1);
  if (!good) return Unusable();
  SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
  SSL_CTX_clear_options(c, SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
  // Disable read-ahead, so that the bytes after the handshake stay in the BIO for Finish (SSL_CTX_set_read_ahead(3)).
  SSL_CTX_set_read_ahead(c, 0);
  SSL_CTX_set_psk_use_session_callback(c, TlsCallbacks::Use);
  SSL_CTX_set_psk_find_session_callback(c, TlsCallbacks::Find);
  return context.release();
}

std::string ReadAll(BIO* bio) {
  std::string bytes(BIO_ctrl_pending(bio), '\0');
  if (!bytes.empty())
    CHECK(BIO_read(bio, bytes.data(), static_cast<int>(bytes.size())) == static_cast<int>(bytes.size()));
  return bytes;
}

}  // namespace

Status TlsHandshake::SetUp() {
  const OpenSslCall call;
  // One context for all connections. It is never freed, as other threads may use it until the process ends.
  static const Result<SSL_CTX*>& context = *new Result<SSL_CTX*>(MakeTlsContext());
  if (!context) return Fail(context.error());
  ssl_.reset(SSL_new(*context));
  if (!ssl_) return Unusable();
  SSL_set_app_data(ssl_.get(), this);
  SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  return SSL_get_rbio(ssl_.get()) && SSL_get_wbio(ssl_.get()) ? Status() : Unusable();
}

TlsHandshake::TlsHandshake(const ClusterKey& key, const pb::PeerIdentity* self)
    : key_(key), client_(self != nullptr), set_up_(SetUp()) {
  if (!set_up_) return;
  if (!client_) {
    SSL_set_accept_state(ssl_.get());
    return;
  }
  SSL_set_connect_state(ssl_.get());
  // Verify certificates with no trusted authority, so that every certificate fails. This rejects a server that offers a
  // certificate instead of proving that it has the pre-shared key.
  SSL_set_verify(ssl_.get(), SSL_VERIFY_PEER, nullptr);
  if (!key.identity.empty()) {  // a client key
    psk_ = key.bytes;
    sealed_ = key.identity;
    return;
  }
  pb::PeerIdentity identity = *self;
  identity.set_name(self->name().substr(0, kMaxIdentityName));
  const std::string text = FilledIdentity(std::move(identity));
  psk_ = PeerSecret(key.bytes, text);
  sealed_ = SealIdentity(key, text);
}

TlsHandshake::~TlsHandshake() { OPENSSL_cleanse(psk_.data(), psk_.size()); }

Result<bool> TlsHandshake::Take(std::string_view received) {
  const OpenSslCall call;
  if (!set_up_) return Fail(set_up_.error());
  if (!received.empty() && BIO_write(SSL_get_rbio(ssl_.get()), received.data(), static_cast<int>(received.size())) <= 0)
    return Unusable();
  ERR_clear_error();  // SSL_get_error(3) looks into this thread's queue
  const int result = SSL_do_handshake(ssl_.get());
  if (result != 1) {
    if (SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ) return false;
    return Fail(Explain());
  }
  // SSL_session_reused is true if the pre-shared key was used (SSL_CTX_set_psk_use_session_callback(3)). No other
  // authentication is accepted.
  if (SSL_session_reused(ssl_.get()) != 1)
    return Fail(ErrorCode::kAuthFailed, "the other end did not prove the cluster key");
  constexpr std::string_view kLabel = "EXPORTER-Channel-Binding";  // RFC 9266
  binding_.resize(kNonceSize);
  if (SSL_export_keying_material(ssl_.get(), reinterpret_cast<uint8_t*>(binding_.data()), binding_.size(),
                                 kLabel.data(), kLabel.size(), nullptr, 0, 0) != 1)
    return Unusable();
  return true;
}

Error TlsHandshake::Explain() const {
  const unsigned long error = ERR_peek_last_error();
  const int reason = ERR_GET_REASON(error);
  const std::string text = TakeSslError();
  if (!refusal_.empty()) return {ErrorCode::kAuthFailed, refusal_};
  if (reason == SSL_R_NO_PROTOCOLS_AVAILABLE || reason == SSL_R_NO_CIPHERS_AVAILABLE)
    return {ErrorCode::kNotSupported, "this machine's crypto policy or openssl.cnf must allow TLS 1.3 (" + text + ")"};
  const int alert = client_ ? reason - SSL_AD_REASON_OFFSET : 0;
  if (alert == SSL_AD_PROTOCOL_VERSION || alert == SSL_AD_HANDSHAKE_FAILURE) {
    return {ErrorCode::kNotSupported,
            "its crypto policy or openssl.cnf must allow TLS 1.3 with AES-128-GCM; if this machine is in FIPS mode, "
            "upgrade Shoal there"};
  }
  // The server has sent a TLS alert (see SSL_alert_type_string(3)). A Shoal server does that when it can't decrypt the
  // identity, so report a different key.
  if (client_ && ERR_GET_LIB(error) == ERR_LIB_SSL && reason > SSL_AD_REASON_OFFSET)
    return {ErrorCode::kAuthFailed, "it has a different cluster key"};
  return {ErrorCode::kBadMessage, "TLS: " + text};
}

std::string TlsHandshake::Output() { return set_up_ ? ReadAll(SSL_get_wbio(ssl_.get())) : ""; }

Result<std::unique_ptr<TlsStream>> TlsHandshake::Finish(uint64_t records_per_key) {
  const std::string rest = ReadAll(SSL_get_rbio(ssl_.get()));
  return TlsStream::Make(std::move(ssl_), rest, records_per_key);
}

}  // namespace shoal::rpc_internal
