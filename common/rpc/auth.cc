#include "common/rpc/auth.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "common/rpc/openssl_call.h"
#include "common/rpc/tls_stream.h"

namespace shoal {
namespace rpc_internal {
namespace {

std::string Hmac(const ClusterKey::Secret& key, const std::string& text) {
  const auto hash = KeyedHash(key, text);
  return {hash.begin(), hash.end()};
}

}  // namespace

std::array<uint8_t, 32> KeyedHash(std::span<const uint8_t> key, std::string_view text) {
  const OpenSslCall call;
  std::array<uint8_t, 32> out;
  unsigned size = 0;
  const auto* in = reinterpret_cast<const unsigned char*>(text.data());
  CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), in, text.size(), out.data(), &size) &&
        size == out.size());
  return out;
}

std::string MakeNonce() {
  const OpenSslCall call;
  std::string nonce(kNonceSize, '\0');
  CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(nonce.data()), static_cast<int>(nonce.size())) == 1);
  return nonce;
}

std::string ServerProof(const ClusterKey::Secret& key, const std::string& client_nonce, const std::string& server_nonce,
                        pb::Role client_role) {
  return Hmac(key, "shoal server" + client_nonce + server_nonce + static_cast<char>(client_role));
}

std::string ClientProof(const ClusterKey::Secret& key, const std::string& client_nonce, const std::string& server_nonce,
                        pb::Role client_role) {
  return Hmac(key, "shoal client" + server_nonce + client_nonce + static_cast<char>(client_role));
}

bool SameProof(const std::string& a, const std::string& b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace rpc_internal

Status ClusterKey::CheckCrypto() {
  const rpc_internal::OpenSslCall call;
  Secret random, hash;
  const std::unique_ptr<EVP_CIPHER, decltype(&EVP_CIPHER_free)> cipher(
      EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr), EVP_CIPHER_free);
  if (cipher && RAND_bytes(random.data(), sizeof random) == 1 &&
      HMAC(EVP_sha256(), random.data(), sizeof random, random.data(), sizeof random, hash.data(), nullptr))
    return {};
  return Fail(ErrorCode::kNotSupported,
              "OpenSSL has no random numbers, SHA-256 or AES-GCM: check that the providers which openssl.cnf asks for "
              "are installed (" +
                  rpc_internal::TakeSslError() + ")");
}

RpcContext::RpcContext() : instance(rpc_internal::MakeNonce()) {}

}  // namespace shoal
