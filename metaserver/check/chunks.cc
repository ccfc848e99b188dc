// Chunks: each is shared or belongs to one place of one file, and its replicas or parts stand in the index by server.
#include <fmt/format.h>

#include <set>

#include "common/erasure/stripe.h"
#include "metaserver/check/invariants.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

Status CheckOwner(CheckRun& run, const Key& key, const pb::ChunkRecord& chunk) {
  TRY_ASSIGN(auto extent, run.Get<pb::ExtentRecord>(ExtentKey(InodeId(chunk.inode()), chunk.index())));
  if (!extent || extent->chunk() != key.number(0)) {
    run.Problem("chunks", key,
                fmt::format("no file uses it, and its space is never freed: inode {:x} has another chunk at index {}",
                            chunk.inode(), chunk.index()),
                kNext);
  }
  return {};
}

Status CheckReplica(CheckRun& run, const Key& key, const pb::ChunkRecord& chunk, const pb::ReplicaRecord& replica) {
  ++run.result.replicas;
  const ServerId server(replica.server());
  const ChunkId id(key.number(0));
  // A restore adopts replicas that were made after its backup. The numbers of their incarnation are not given again.
  const bool earlier = IncarnationOfId(replica.instance()) < run.life.incarnation();
  if (!IdWasGiven(run, replica.instance(), earlier ? UINT64_MAX : run.ids.instance())) {
    run.Problem(
        "ids", key,
        fmt::format("the number of its replica {:x} was never allocated, and may be used again", replica.instance()),
        kNext);
  }
  if (!run.servers.contains(server.value)) {
    TRY_ASSIGN(auto known, run.Get<pb::ServerRecord>(ServerKey(server)));
    if (known) run.servers.insert(server.value);
    else run.Problem("chunks", key, fmt::format("a replica is on server {}, which has no record", server.value), kNext);
  }
  TRY_ASSIGN(auto entry, run.Get<pb::ByServerRecord>(ByServerKey(server, id)));
  if (entry && entry->instance() == replica.instance() && entry->version() == chunk.version()) return {};
  pb::ByServerRecord right;
  right.set_instance(replica.instance());
  right.set_version(chunk.version());
  run.Mendable(
      "by_server", key,
      fmt::format("its replica on server {} {} in the index by server", server.value, entry ? "differs" : "is missing"),
      ByServerKey(server, id), [bytes = right.SerializeAsString()](const std::string&) { return bytes; });
  return {};
}

void CheckCoding(CheckRun& run, const Key& key, const pb::ChunkRecord& chunk) {
  auto problem = [&](std::string what) { run.Problem("parts", key, std::move(what), kNext); };
  if (!IsCoded(chunk)) {
    if (!chunk.parts().empty()) problem("it has parts, but no coding");
    return;
  }
  run.NeedFeature(kPoliciesFeature, key);
  if (!chunk.replicas().empty()) problem("it is coded, and has replicas as well");
  if (!chunk.written()) problem("it is coded, but marked as never written");
  if (!chunk.writers().empty()) problem("it is coded, but has writers");
  const Result<Stripe> stripe = Stripe::Of(chunk.coding());
  if (!stripe) return problem("its coding is not valid: " + stripe.error().message);
  std::set<uint32_t> numbers;
  for (const pb::ReplicaRecord& part : chunk.parts()) {
    if (!stripe->HasPart(part.part())) {
      problem(fmt::format("its code {} has no part {}", stripe->shape().ToString(), part.part()));
    } else if (!numbers.insert(part.part()).second) {
      problem(fmt::format("it has part {} twice", part.part()));
    }
  }
  if (numbers.size() >= stripe->shape().k) return;
  run.Problem("parts", key, fmt::format("it has {} parts, but needs {} to be read", numbers.size(), stripe->shape().k),
              "start all chunkservers, and look for its parts with 'shoal meta unknown'; or restore a backup");
}

Status CheckChunk(CheckRun& run, const Key& key, const pb::ChunkRecord& chunk) {
  if (!IdWasGiven(run, key.number(0), run.ids.chunk())) {
    run.Problem("ids", key, "its number was never allocated, and may be used again", kNext);
  }
  if (chunk.version() == 0) run.Problem("chunks", key, "it has no version", kNext);
  if (chunk.pending_version() && chunk.pending_version() < chunk.version() + (chunk.adopted() ? 0 : 1)) {
    run.Problem("chunks", key,
                fmt::format("a recovery from version {} to {} has started", chunk.version(), chunk.pending_version()),
                kNext);
  }
  CheckPolicyExists(run, key, chunk.policy());
  CheckCoding(run, key, chunk);
  if (chunk.written() && !IsCoded(chunk) && chunk.replicas().empty()) {
    run.Problem(
        "chunks", key, "it has data but no replica: these 64 MiB of its file are lost",
        "look for its replicas with 'shoal meta unknown', or restore a backup; delete the file only when you have saved the rest of it");
  }
  std::set<uint32_t> servers;
  for (const pb::ReplicaRecord& replica : PiecesOf(chunk)) {
    if (!servers.insert(replica.server()).second) {
      run.Problem("chunks", key,
                  fmt::format("two {} are on server {}", IsCoded(chunk) ? "parts" : "replicas", replica.server()),
                  kNext);
    }
    TRY(CheckReplica(run, key, chunk, replica));
  }
  return chunk.references() > 0 ? Status() : CheckOwner(run, key, chunk);
}

}  // namespace

Status CheckChunks(CheckRun& run) {
  return ForEachInParts<pb::ChunkRecord>(run, KeyKind::kChunk,
                                         [](CheckRun& part, const Key& key, const pb::ChunkRecord& chunk) {
                                           ++part.chunks;
                                           return CheckChunk(part, key, chunk);
                                         });
}

}  // namespace shoal::meta
