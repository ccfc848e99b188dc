#include "metaserver/survey/policy_check.h"

#include <algorithm>

#include "metaserver/placement/replica_list.h"
#include "metaserver/transfers/set_copies.h"

namespace shoal::meta {

Status PolicyVisitor::BeginPage(const pb::CheckPolicyRequest& request, pb::CheckPolicyResponse*) {
  if (request.policy().m() > kMaxParityParts || request.copies() > kMaxCopies)
    return Fail(ErrorCode::kInvalidArgument, "the policy has too many parity parts or copies");
  request_ = request;
  context_ = sweeper_.Context();
  return {};
}

void PolicyVisitor::EndPage(const FileWalk& walk, pb::CheckPolicyResponse* response) {
  *response = sums_;
  sweeper_.Fill(tally_, context_.now_ns, response->mutable_overview());
  if (walk.done() && request_.awaited() && response->overview().left_chunks() > 0) sweeper_.Hurry();
}

void PolicyVisitor::BeginFile(const std::string&, InodeId, const pb::InodeRecord& record) {
  size_ = record.size();
  policy_ = record.policy();
  sums_.set_files(sums_.files() + 1);
  sums_.set_other_files(sums_.other_files() + !IsSamePolicy(context_.policies.Of(policy_), request_.policy()));
}

void PolicyVisitor::Chunk(uint64_t, ChunkId chunk, const pb::ChunkRecord& record) {
  if (held_ || !record.written() || !IsFirstVisit(chunk, record)) return;
  tally_.Add(request_.forecast() ? Forecast(record) : context_.Judge(chunk, record, size_));
}

Verdict PolicyVisitor::Forecast(pb::ChunkRecord record) {
  const uint32_t copies_before = record.copies();
  const ChunkFacts facts{DataBytes(record, size_), true, record.references() > 0};
  if (request_.copies() > (facts.shared ? copies_before : 0)) record.set_copies(request_.copies());
  if (request_.has_policy() || policy_) record.set_policy(request_.has_policy() ? UINT32_MAX : policy_);
  const pb::PolicyRecord& policy = request_.has_policy() ? request_.policy() : context_.policies.Of(record.policy());
  const Verdict verdict = JudgeChunk(context_.fleet, policy, record, facts);
  sums_.set_disk_bytes(sums_.disk_bytes() + DiskBytes(facts.bytes, verdict.shape, copies_before));
  sums_.set_disk_bytes_after(sums_.disk_bytes_after() + DiskBytes(facts.bytes, verdict.next, record.copies()));
  const auto machines = static_cast<uint32_t>(context_.fleet.ClassNamed("").machines.size());
  const auto live = static_cast<uint32_t>(std::ranges::count_if(
      PiecesOf(record), [this](const auto& piece) { return context_.fleet.IsLive(ServerId(piece.server())); }));
  const uint32_t spare = live - std::min(live, std::max(1u, verdict.shape.k));
  const uint32_t before = std::min(spare, FailuresSurvived(verdict.shape, std::min(machines, copies_before)));
  const uint32_t after = FailuresSurvived(verdict.next, std::min(machines, record.copies()));
  sums_.set_survives(sums_.has_survives() ? std::min(sums_.survives(), before) : before);
  sums_.set_survives_after(sums_.has_survives_after() ? std::min(sums_.survives_after(), after) : after);
  return verdict;
}

}  // namespace shoal::meta
