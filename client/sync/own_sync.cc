#include "client/sync/own_sync.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/state/pin.h"

namespace shoal::client {
namespace {

constexpr size_t kFewFiles = 256, kFilesAtOnce = 32;
constexpr Duration kLookAtProgress = 250ms;

bool IsRemoved(const Error& error) { return error.code == ErrorCode::kStale || error.code == ErrorCode::kNotFound; }

bool IsRefused(const Error& error) {
  return error.code == ErrorCode::kAccessDenied || error.code == ErrorCode::kNotPermitted;
}

}  // namespace

Status ExplainLastSync(const Status& synced) {
  // kRestored is no failure here: a restore of the metadata from a backup has left this client nothing to sync.
  if (synced || synced.error().code == ErrorCode::kRestored) return {};
  return Fail(ErrorCode::kUnavailable,
              "the last changes are on the servers, but are not synced, so a power cut could lose them (" +
                  ToString(synced.error()) + "): see 'shoal health', then run 'shoal sync'");
}

// A sync round that is already running may miss the latest changes, so callers wait for the next round and share it.
Task<Status> OwnSync::Sync(InodeId root, Duration timeout) {
  if (!next_) next_ = std::make_shared<std::optional<Status>>();
  const Outcome outcome = next_;
  if (!std::exchange(running_, true)) core_.tasks.Spawn(RunRounds(root));
  for (SteadyTime since = Core::Now(); !*outcome;) {
    // A sync of the whole cluster (SYNC_ALL) reports no progress and has its own time limit. So while one is running
    // and the metaserver is responsive, keep restarting the timeout.
    const bool answers = in_sync_all_ && core_.session.connected() && !core_.session.Silent();
    since = answers ? Core::Now() : std::max(since, core_.progressed);
    if (Core::Now() - since >= timeout)
      co_return last_ = Fail(ErrorCode::kTimeout, fmt::format("the cluster has stored nothing for {} s", timeout / 1s));
    const auto alarm = core_.loop.RunAfter(kLookAtProgress, [this] { ended_.WakeAll(); });
    co_await ended_.Wait();
  }
  co_return **outcome;
}

Task<void> OwnSync::RunRounds(InodeId root) {
  while (const Outcome outcome = std::exchange(next_, nullptr)) {
    const Status synced = co_await Round(root);
    *outcome = synced;
    if (synced || !core_.stopping) last_ = synced;  // don't record a round that failed because the client is stopping
    ended_.WakeAll();
  }
  running_ = false;
}

Task<Status> OwnSync::Round(InodeId root) {
  if (core_.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
  const Status flushed = co_await writer_.FlushAll();  // if one file is stuck, still sync the others
  CO_TRY(co_await SyncSent(root));
  co_return flushed;
}

Task<Status> OwnSync::SyncSent(InodeId root) {
  co_await core_.session.EarlyAnswered();
  std::vector<InodeId> files = UnsyncedFiles(kFewFiles + 1);
  if (files.size() > kFewFiles) co_return co_await SyncCluster();
  Status result;
  TaskGroup group(core_.loop);
  for (size_t i = std::min(files.size(), kFilesAtOnce); i > 0; --i) group.Spawn(SyncFiles(&files, &result));
  co_await group.Join();
  // If access to a file was denied, sync the whole cluster instead, which needs no access to the file. The user who
  // wrote the file may have lost the permission since, or be unknown because the mount's process was replaced.
  if (!result && IsRefused(result.error())) co_return co_await SyncCluster();
  if (!core_.session.HasUnsynced()) co_return result;
  // Tell the metaserver which files were closed. After a crash it gives new timestamps to files that it believes to be
  // open for writing.
  co_await core_.session.SendReleases();
  const Cred cred;
  // The metaserver has a single log, so an fsync of any directory makes all metadata changes durable.
  pb::FsyncRequest request;
  request.set_inode(root.value);
  const Result<pb::FsyncResponse> answer =
      co_await core_.session.Call<pb::FsyncResponse>(pb::FSYNC, request, cred, CallKind::kMutate);
  // If the root directory was removed, or the request is refused, sync the whole cluster.
  if (!answer && (IsRemoved(answer.error()) || IsRefused(answer.error()))) co_return co_await SyncCluster();
  CO_TRY(answer);
  co_return result;
}

// Syncs the whole cluster. This SYNC_ALL request names no file, so any client may send it, whatever its key permits.
Task<Status> OwnSync::SyncCluster() {
  const Cred anybody;
  in_sync_all_ = true;
  const Status synced = co_await sync_all_.Sync(anybody);
  in_sync_all_ = false;
  co_return synced;
}

std::vector<InodeId> OwnSync::UnsyncedFiles(size_t limit) const {
  std::vector<InodeId> files;
  for (const auto& [inode, state] : core_.states) {
    if (!state->writers.AllSynced() || state->writers.HasUnstable()) files.push_back(inode);
  }
  for (auto closed = core_.unsynced.begin(); closed != core_.unsynced.end() && files.size() < limit; ++closed)
    files.push_back(closed->first);
  return files;
}

Task<void> OwnSync::SyncFiles(std::vector<InodeId>* left, Status* result) {
  while (!left->empty()) {
    const StatePtr state = core_.State(left->back());
    left->pop_back();
    Pin pin(core_, state);
    const Status synced = co_await fsync_.Stabilize(state);
    const bool gone = !synced && IsRemoved(synced.error());
    if (!synced && !gone) *result = synced;
    // If a replica failed during the sync, reporting that to the metaserver also gave this client permission to write
    // the chunk (a grant). Discard such grants unless the file is open.
    if (state->opens.count() == 0) state->locations.DropGrants();
    pin.Release();
    if (gone) core_.unsynced.erase(state->inode);
  }
}

}  // namespace shoal::client
