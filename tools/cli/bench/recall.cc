#include "tools/cli/bench/recall.h"

#include "tools/cli/files/interrupt.h"

namespace shoal::cli::bench {
namespace {

Task<void> TouchSome(client::Engine& engine, std::vector<InodeId>& left, Status& status) {
  const client::Cred cred = Cluster::Self();
  client::AttrChange change;
  change.mtime_now = change.atime_now = true;
  while (!left.empty() && status && !Interrupted()) {
    const InodeId inode = left.back();
    left.pop_back();
    auto touched = co_await engine.SetAttr(cred, inode, change);
    if (!touched) status = Fail(touched.error());
  }
}

Task<Status> TouchAll(Cluster& cluster, std::vector<InodeId> inodes) {
  constexpr int kAtOnce = 128;
  Status status;
  TaskGroup group(cluster.loop());
  for (int i = 0; i < kAtOnce; ++i) group.Spawn(TouchSome(cluster.engine(), inodes, status));
  co_await group.Join();
  co_return status;
}

}  // namespace

Status RecallLeases(const ClientSettings& settings, std::vector<InodeId> inodes) {
  if (!settings.LoadKey())
    return Fail(ErrorCode::kAccessDenied, "dropping them needs a key that you may read (--key FILE)");
  auto cluster = Cluster::Connect(settings, "bench", true);
  if (!cluster) return Fail(ErrorCode::kUnavailable, cluster.error().message);
  return (*cluster)->Run(TouchAll(**cluster, std::move(inodes)));
}

}  // namespace shoal::cli::bench
