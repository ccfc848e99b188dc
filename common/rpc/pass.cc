#include "common/rpc/pass.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <cstring>

#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"

namespace shoal {
namespace {

constexpr size_t kTermsSize = 5;  // bytes of the encoded PassTerms: the epoch (4) and `reads` (1)
constexpr size_t kHashSize = 16;  // the keyed hash is truncated to this many bytes

template <typename T>
void Append(std::string* text, T number) {
  text->append(reinterpret_cast<const char*>(&number), sizeof number);
}

// Returns `said` followed by a keyed hash over `said` and `about`. The result does not contain `about`, which the
// verifier must know.
std::string Prove(const ClusterKey::Secret& secret, const std::string& said, const std::string& about) {
  const auto hash = rpc_internal::KeyedHash(secret, said + about);
  return said + std::string(hash.begin(), hash.begin() + kHashSize);
}

// Returns whether `proof` is what Prove returns for `about` with one of `secrets`. `size` is the length of the text
// before the hash.
bool IsProved(const std::vector<ClusterKey::Secret>& secrets, std::string_view proof, size_t size,
              const std::string& about) {
  if (proof.size() != size + kHashSize) return false;
  const std::string said(proof.substr(0, size));
  return std::ranges::any_of(secrets, [&](const ClusterKey::Secret& secret) {
    return CRYPTO_memcmp(Prove(secret, said, about).data(), proof.data(), proof.size()) == 0;
  });
}

std::string TermsText(const PassTerms& terms) {
  std::string text;
  Append(&text, terms.epoch);
  text += static_cast<char>(terms.reads);
  return text;
}

void AppendReplica(std::string* text, uint64_t instance, const std::string& address) {
  Append(text, instance);
  Append(text, static_cast<uint32_t>(address.size()));
  text->append(address);
}

// Returns the text that binds a capability to its client key and chunk. `chain` is empty for a read, and encodes the
// fencing token and the replicas for a write.
std::string AboutChunk(const PassSubject& subject, const std::string& chain) {
  std::string text = chain.empty() ? "read" : "write";
  Append(&text, subject.serial);
  Append(&text, subject.chunk.value);
  Append(&text, subject.version.value);
  return text + chain;
}

bool Open(const std::vector<ClusterKey::Secret>& secrets, const PassSubject& subject, std::string_view pass,
          const std::string& chain, PassTerms* terms) {
  if (!IsProved(secrets, pass, kTermsSize, AboutChunk(subject, chain))) return false;
  std::memcpy(&terms->epoch, pass.data(), sizeof terms->epoch);
  terms->reads = pass[sizeof terms->epoch] != 0;
  return true;
}

}  // namespace

std::vector<ClusterKey::Secret> PassSecrets(const ClusterKey& key) {
  std::vector<ClusterKey::Secret> secrets;
  for (const ClusterKey::Secret& secret : SecretsOf(key))
    secrets.push_back(rpc_internal::KeyedHash(secret, "shoal passes"));
  return secrets;
}

std::string MakePass(const ClusterKey::Secret& secret, const PassSubject& subject, const PassTerms& terms) {
  return Prove(secret, TermsText(terms), AboutChunk(subject, ""));
}

std::string MakeWritePass(const ClusterKey::Secret& secret, const PassSubject& subject, const PassTerms& terms,
                          const pb::Extent& extent) {
  std::string chain;
  Append(&chain, extent.lease());
  // Sign the chain of replicas without the first one's address, as the write request that is checked against the
  // signature does not carry that address.
  for (int i = 0; i < extent.replicas_size(); ++i) {
    const pb::Replica& replica = extent.replicas(i);
    AppendReplica(&chain, replica.instance(), i == 0 ? std::string() : replica.address());
  }
  return Prove(secret, TermsText(terms), AboutChunk(subject, chain));
}

bool OpenPass(const std::vector<ClusterKey::Secret>& secrets, const PassSubject& subject, std::string_view pass,
              PassTerms* terms) {
  return Open(secrets, subject, pass, "", terms);
}

bool OpenWritePass(const std::vector<ClusterKey::Secret>& secrets, const PassSubject& subject,
                   const pb::WriteChunkRequest& request, PassTerms* terms) {
  std::string chain;
  Append(&chain, request.lease());
  AppendReplica(&chain, request.instance(), "");
  for (const pb::Replica& replica : request.chain()) AppendReplica(&chain, replica.instance(), replica.address());
  return Open(secrets, subject, request.pass(), chain, terms);
}

std::string MakePlaceProof(const ClusterKey::Secret& secret, uint32_t epoch, std::string_view address) {
  std::string said;
  Append(&said, epoch);
  return Prove(secret, said, "place" + std::string(address));
}

bool OpenPlaceProof(const std::vector<ClusterKey::Secret>& secrets, std::string_view address, std::string_view proof,
                    uint32_t* epoch) {
  if (!IsProved(secrets, proof, sizeof *epoch, "place" + std::string(address))) return false;
  std::memcpy(epoch, proof.data(), sizeof *epoch);
  return true;
}

}  // namespace shoal
