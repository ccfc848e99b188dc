#include "chunkserver/ops/pass_control.h"

#include <fmt/format.h>

namespace shoal {

void PassControl::Hear(const pb::PassRules& told) {
  auto rules = std::make_shared<Rules>();
  rules->epoch = told.epoch();
  rules->ended = {told.ended().begin(), told.ended().end()};
  rules->secrets = PassSecrets(*context_.current_key());
  const MutexLock lock(mutex_);
  rules_ = std::move(rules);
}

std::shared_ptr<const PassControl::Rules> PassControl::rules() const {
  const MutexLock lock(mutex_);
  return rules_;
}

// Checks that the client's key and its capability `pass` are still valid. `terms` is null if `pass` failed to verify.
Status PassControl::CheckTerms(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                               std::string_view pass, const PassTerms* terms) {
  if (rules.ended.contains(rights.serial()))
    return Fail(ErrorCode::kAccessDenied, fmt::format("the key '{}' was revoked or has expired", rights.name()));
  // A capability issued before the cluster key changed looks like a forged one, so let the client ask for a new one.
  if (!terms) {
    return Fail(pass.empty() ? ErrorCode::kAccessDenied : ErrorCode::kLeaseLapsed,
                fmt::format("the metaserver has not given chunk {:016x} to the key '{}' like that", subject.chunk.value,
                            rights.name()));
  }
  if (rules.IsOld(terms->epoch)) return Fail(ErrorCode::kLeaseLapsed, "the client's pass for the chunk is too old");
  return {};
}

Status PassControl::CheckPass(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                              std::string_view pass, bool reads) {
  PassTerms terms;
  const bool good = OpenPass(rules.secrets, subject, pass, &terms);
  TRY(CheckTerms(rules, rights, subject, pass, good ? &terms : nullptr));
  if (!reads || terms.reads) return {};
  return Fail(ErrorCode::kAccessDenied, fmt::format("the key '{}' may not read this file", rights.name()));
}

Status PassControl::Check(const Connection& client, ChunkId chunk, ChunkVersion version, std::string_view pass,
                          bool reads) const {
  const pb::ClientRights* rights = client.rights();
  return rights ? CheckPass(*rules(), *rights, {rights->serial(), chunk, version}, pass, reads) : Status();
}

Status PassControl::CheckWrite(const Connection& client, const pb::WriteChunkRequest& request) const {
  const pb::ClientRights* rights = client.rights();
  if (!rights) return {};
  // Reject fields that a client may not choose: write numbers are assigned by the first server of the replication
  // chain, and only the metaserver writes without a session.
  if (request.number() != 0 || request.numbering() != 0 || request.session() == 0)
    return Fail(ErrorCode::kAccessDenied, "a client's write goes to the first server of its chain");
  const std::shared_ptr<const Rules> now = rules();
  const PassSubject subject{rights->serial(), ChunkId(request.chunk()), ChunkVersion(request.version())};
  PassTerms terms;
  const bool good = OpenWritePass(now->secrets, subject, request, &terms);
  TRY(CheckTerms(*now, *rights, subject, request.pass(), good ? &terms : nullptr));
  if (!request.has_source()) return {};
  const pb::WriteSource& source = request.source();
  const PassSubject from{rights->serial(), ChunkId(source.chunk()), ChunkVersion(source.version())};
  // This server will connect to the source with the cluster key, so the client must not choose the address freely.
  // Require proof that the address came from the metaserver.
  uint32_t epoch = 0;
  const bool there = OpenPlaceProof(now->secrets, source.address(), source.proof(), &epoch) && !now->IsOld(epoch);
  if (Status may = CheckPass(*now, *rights, from, source.pass(), true); !may)
    return Fail(ErrorCode::kNoData, may.error().message);
  return there ? Status() : Fail(ErrorCode::kNoData, "the source of a copy is not known to be there");
}

}  // namespace shoal
