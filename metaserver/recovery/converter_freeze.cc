// The requests that erasure coding sends to a chunk's replicas: beforehand, to stop writes and compare checksums;
// afterwards, to stop serving reads.
#include <algorithm>

#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/converter.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kTableTimeout = 5s, kRetireTimeout = 1s;

bool IsFitToCode(const pb::FreezeReplicaResponse& frozen, uint32_t version) {
  return frozen.exists() && frozen.has_table() && frozen.version() == version && !frozen.in_doubt() &&
         !frozen.damaged() && !frozen.failed();
}

}  // namespace

Task<Result<pb::FreezeReplicaResponse>> Converter::FreezeOne(const Job* job, const pb::ReplicaRecord* replica) {
  pb::FreezeReplicaRequest request;
  request.set_chunk(job->asked.chunk.value);
  request.set_version(job->record.version());
  request.set_instance(replica->instance());
  request.set_lease(job->record.lease());
  request.set_for_coding(true);
  co_return co_await servers_.Call<pb::FreezeReplicaResponse>(replica->server(), pb::FREEZE_REPLICA, request,
                                                              kTableTimeout);
}

Task<Status> Converter::FreezeAll(Job* job, Control* control) {
  const auto& replicas = job->record.replicas();
  control->frozen = HoldersOf(job->record);
  std::vector<Result<pb::FreezeReplicaResponse>> answers(replicas.size());
  TaskGroup group(background_.loop());
  for (int i = 0; i < replicas.size(); ++i) group.Spawn(FreezeOne(job, &replicas[i]), &answers[i]);
  co_await group.Join();
  if (control->cancelled) co_return Fail(ErrorCode::kCancelled, "the chunk is needed otherwise");

  std::vector<uint64_t> digests;
  for (int i = 0; i < replicas.size(); ++i) {
    if (!answers[i] || !IsFitToCode(*answers[i], job->record.version())) {
      co_return Fail(ErrorCode::kNotReady,
                     fmt::format("the copy on {} needs a recovery first", servers_.NameOf(replicas[i].server())));
    }
    digests.push_back(answers[i]->table().table_digest());
  }
  auto votes = [&](uint64_t digest) { return std::ranges::count(digests, digest); };
  const uint64_t common = std::ranges::max(digests, {}, votes);
  for (int i = 0; i < replicas.size(); ++i) {
    if (digests[i] == common) continue;
    if (2 * votes(common) > replicas.size()) control->outvoted = InstanceId(replicas[i].instance());
    co_return Fail(ErrorCode::kNotReady, "its copies differ");
  }
  job->coding = answers[0]->table();
  if (uint64_t{job->coding.blocks()} * kBlockSize < kMinCodedBytes)
    co_return Fail(ErrorCode::kNoData, "it is too small");
  co_return Status();
}

// Tells the replica's server to stop serving it but keep its file. Retries until the server answers or is dead. A dead
// server need not answer: it may not serve again until it has dropped the replica.
Task<void> Converter::Retire(const Job* job, const pb::ReplicaRecord* replica) {
  pb::DropReplicaRequest request;
  request.set_chunk(job->asked.chunk.value);
  request.set_instance(replica->instance());
  request.set_keep_file(true);
  while (!servers_.IsDead(replica->server()) && !background_.stopping()) {
    const Result<pb::DropReplicaResponse> retired =
        co_await servers_.Call<pb::DropReplicaResponse>(replica->server(), pb::DROP_REPLICA, request, kRetireTimeout);
    if (retired || !IsRetryable(retired.error().code)) break;
    co_await background_.WaitForChange();
  }
}

}  // namespace shoal::meta
