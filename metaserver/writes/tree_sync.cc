#include "metaserver/writes/tree_sync.h"

#include "common/base/limits.h"
#include "common/base/printable.h"
#include "common/base/test_cap.h"
#include "common/proto/chunk.pb.h"
#include "metaserver/chunks/records.h"
#include "metaserver/events/paths.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/damage.h"
#include "metaserver/writes/sync_rule.h"

namespace shoal::meta {
namespace {

constexpr Duration kTreeSyncTime = 60s;
// How long to wait for the chunkservers to sync everything (SYNC_REPLICAS) before syncing chunk by chunk. Most answer
// sooner.
constexpr Duration kBeforeSearch = 300ms;
constexpr Duration kReplicaSyncTry = 5s;
const size_t kServerPage = TestCap<size_t>(256);

}  // namespace

TreeToSync TreeOf(const pb::SyncAllRequest& request) {
  // A caller whose client key remaps user ids may not be allowed to see file names. Leave `root` empty for it, so that
  // error messages show inode numbers instead of paths.
  const pb::Caller& caller = request.caller();
  const InodeId root = caller.squashed() ? InodeId() : caller.root() ? InodeId(caller.root()) : kRootInode;
  return {.top = InodeId(request.inode()), .root = root, .deadline = Now() + kTreeSyncTime};
}

Task<Status> TreeSync::Sync(TreeToSync tree) {
  Job job{.tree = tree, .round = BeginRound(tree.recorded)};
  const std::set<ServerId>& unfinished = job.round->unfinished;
  const auto may_answer = [this](ServerId id) { return !servers_.IsDead(id.value); };
  const SteadyTime search_at = Now() + kBeforeSearch;
  while (Now() < search_at && std::ranges::any_of(unfinished, may_answer)) co_await background_.WaitForChange();

  for (const ServerId id : unfinished) job.unsearched.emplace(id, Key(KeyKind::kByServer, id.value));
  for (uint64_t before = 0;;) {
    CO_TRY_ASSIGN(const uint64_t digest, co_await Walk(&job));
    if (digest == 0 || digest == before) co_return Status();
    if (std::exchange(before, digest) == 0) continue;
    if (Now() >= tree.deadline) {
      co_return Fail(ErrorCode::kBusy,
                     fmt::format("its directories keep changing, and chunkserver {} can't sync: see 'shoal health'",
                                 Printable(servers_.NameOf(job.unsearched.begin()->first.value))));
    }
    co_await background_.WaitForChange();
  }
}

Task<Result<uint64_t>> TreeSync::Walk(Job* job) {
  const TreeToSync& tree = job->tree;
  TreeChunks chunks(driver_, store_, tree.top, tree.snapshot);
  while (!chunks.done()) {
    CO_TRY(co_await SearchServers(job));
    if (job->unsearched.empty() && (!tree.snapshot || damage_.doubt_txn <= tree.began)) co_return 0;
    if (background_.stopping()) co_return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
    CO_TRY_ASSIGN(const std::vector<FileChunk> page, co_await chunks.Next());
    TaskGroup group(background_.loop());
    for (const FileChunk& chunk : page) group.Spawn(SyncInto(job, chunk));
    co_await group.Join();
    CO_TRY(job->status);
  }
  co_return chunks.digest();
}

Task<Status> TreeSync::SyncNextChunks(Pages& chunks) {
  std::vector<FileChunk> unsynced;
  auto look = [&](const Key& key, const pb::ChunkRecord& record) {
    if (record.unsynced()) unsynced.push_back({.chunk = ChunkId(key.number(1))});
  };
  CO_TRY(co_await VisitNextChunks(driver_, chunks, look));
  Job job{.tree = {.deadline = Now() + kReplicaSyncTry}, .round = std::make_shared<Round>()};
  TaskGroup group(background_.loop());
  for (const FileChunk& chunk : unsynced) group.Spawn(SyncInto(&job, chunk));
  co_await group.Join();
  co_return job.status;
}

std::shared_ptr<TreeSync::Round> TreeSync::BeginRound(TxnId recorded) {
  std::shared_ptr<Round> round = last_round_.lock();
  if (round && recorded && round->recorded == recorded) return round;
  last_round_ = round = std::make_shared<Round>();
  round->recorded = recorded;
  for (const auto& [id, entry] : servers_.registry().all()) {
    round->unfinished.insert(id);
    if (!background_.stopping()) background_.Spawn(AskServer(background_, servers_, id, round));
  }
  return round;
}

// Asks server `id` to sync all its replicas, and records the result in the Round that `weak` points to. Retries until
// the server answers, that Round is destroyed, or the metaserver stops.
Task<void> TreeSync::AskServer(Background& background, Chunkservers& servers, ServerId id, std::weak_ptr<Round> weak) {
  const pb::SyncReplicasRequest request;
  while (!weak.expired() && !background.stopping()) {
    Result<pb::SyncReplicasResponse> answer = Fail(ErrorCode::kUnavailable);
    if (!servers.IsDead(id.value))
      answer = co_await servers.Call<pb::SyncReplicasResponse>(id.value, pb::SYNC_REPLICAS, request, kTreeSyncTime);
    if (!answer && !IsReplicaError(answer.error().code)) {
      co_await background.WaitForChange();
      continue;
    }
    const std::shared_ptr<Round> round = weak.lock();
    if (!round) break;
    if (!answer) {
      round->failed.insert(id);
      // The server lists the replicas that may have lost writes. A list of the maximum length may be truncated, so then
      // the server does not count as synced.
    } else if (static_cast<size_t>(answer->in_doubt_size()) < kMaxInDoubt) {
      round->synced.insert(id);
      for (const pb::ReplicaReport& replica : answer->in_doubt()) round->in_doubt.emplace(replica.instance());
      if (answer->in_doubt().empty()) round->unfinished.erase(id);
    }
    background.Changed();
    break;
  }
}

Result<std::optional<TreeSync::Unsynced>> TreeSync::FindUnsynced(View& view, const Round& round, ChunkId chunk) const {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  if (!record || !record->unsynced() || !record->written()) return std::nullopt;
  std::vector<const pb::ReplicaRecord*> current;
  std::vector<ReplicaSync> states;
  for (const pb::ReplicaRecord& replica : record->replicas()) {
    const ServerId server(replica.server());
    const InstanceId instance(replica.instance());
    if (Lags(replica) || !servers_.registry().Find(server)) continue;
    const bool bad = damage_.IntegrityOf(instance) == Integrity::kBad;
    const bool with_others = round.synced.contains(server) && !round.in_doubt.contains(instance) && !bad;
    current.push_back(&replica);
    if (with_others || round.synced_alone.contains(instance)) states.push_back(ReplicaSync::kSynced);
    else if (servers_.IsDead(server.value)) states.push_back(ReplicaSync::kDead);
    else if (bad || round.failed.contains(server)) states.push_back(ReplicaSync::kFailed);
    else states.push_back(ReplicaSync::kPending);
  }
  const std::optional<size_t> next = NextToSync(states);
  if (!next) return std::nullopt;
  return Unsynced{*current[*next], record->version()};
}

// Checks whether one page of a slow server's chunks is already durable, and removes the server from `job->unsearched`
// after its last page. Stops at the first chunk that is not durable, even one outside the tree; the next call resumes
// at that chunk.
Task<Status> TreeSync::SearchServers(Job* job) {
  std::erase_if(job->unsearched, [job](const auto& entry) { return !job->round->unfinished.contains(entry.first); });
  if (job->unsearched.empty()) co_return Status();
  const auto server = job->unsearched.begin();
  const ScanRange range(server->second, Key(KeyKind::kByServer, server->first.value).PrefixEnd());
  CO_TRY_ASSIGN(const Store::ScanResult page, co_await store_.Scan(range, kServerPage));
  auto search = [&](View& view) -> Status {
    for (const ScannedRecord& one : page.records) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(one.key.number(1))));
    for (const ScannedRecord& one : page.records) {
      server->second = one.key;
      TRY_ASSIGN(const auto unsynced, FindUnsynced(view, *job->round, ChunkId(one.key.number(1))));
      if (unsynced) return {};
    }
    server->second = page.next;
    return {};
  };
  CO_TRY(co_await driver_.Execute(search));
  if (server->second.empty()) job->unsearched.erase(server);
  co_return Status();
}

Task<void> TreeSync::SyncInto(Job* job, FileChunk chunk) {
  Status synced = co_await SyncChunk(job, chunk);
  if (synced && job->tree.snapshot && damage_.IsDoubtedSince(chunk.chunk, job->tree.began))
    synced = Fail(ErrorCode::kNotReady, "its chunkservers may have lost writes meanwhile: try again");
  if (synced || !job->status) co_return;
  job->status = std::move(synced);
  const std::string file = co_await DescribeFile(driver_, store_, chunk.file, job->tree.root);
  job->status.error().message.insert(0, file + ": ");
}

Task<Status> TreeSync::SyncChunk(Job* job, FileChunk chunk) {
  std::optional<Unsynced> unsynced;
  auto find = [&](View& view) -> Status {
    TRY_ASSIGN(unsynced, FindUnsynced(view, *job->round, chunk.chunk));
    return {};
  };
  while (!background_.stopping()) {
    CO_TRY(co_await driver_.Execute(find));
    if (!unsynced) co_return Status();
    const Result<bool> whole = co_await SyncReplica(job->round.get(), chunk.chunk, *unsynced);
    if (whole && *whole) co_return Status();
    if (whole) continue;
    if (Now() >= job->tree.deadline) {
      co_return Fail(ErrorCode::kBusy,
                     fmt::format("its data can't be synced on chunkserver {} ({}): see 'shoal health'",
                                 Printable(servers_.NameOf(unsynced->replica.server())), whole.error().message));
    }
    co_await background_.loop().Sleep(100ms);
  }
  co_return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
}

// Syncs one replica with SYNC_CHUNK. Unlike SYNC_REPLICAS, that request does not wait for the server's other disks, or
// for the server to finish reading all replica headers. If the replica is faulty or may have lost writes, runs a chunk
// recovery instead.
Task<Result<bool>> TreeSync::SyncReplica(Round* round, ChunkId chunk, Unsynced unsynced) {
  const uint32_t server = unsynced.replica.server();
  if (!servers_.IsLive(server)) co_return Fail(ErrorCode::kUnavailable, "it is down");
  pb::SyncChunkRequest request;
  pb::SyncChunkRequest::One* one = request.add_chunks();
  one->set_chunk(chunk.value);
  one->set_version(unsynced.version);
  one->set_instance(unsynced.replica.instance());
  if (!round->in_doubt.contains(InstanceId(one->instance()))) {
    const Result<pb::SyncChunkResponse> answer =
        co_await servers_.Call<pb::SyncChunkResponse>(server, pb::SYNC_CHUNK, request, kReplicaSyncTry);
    if (answer) {
      round->synced_alone.emplace(one->instance());
      co_return false;
    }
    if (!IsReplicaError(answer.error().code)) co_return Fail(answer.error());
  }
  const RecoveryRequest recovery{.chunk = chunk, .version = unsynced.version, .for_write = false};
  CO_TRY(co_await recovery_.Recover(recovery));
  co_return true;
}

}  // namespace shoal::meta
