// Waits until a write with all copies works: a file is made, synced, looked at, and removed.
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <set>
#include <thread>

#include "common/cluster/states.h"
#include "common/proto/meta.pb.h"
#include "common/report/standbys.h"
#include "tools/cli/dev/process.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli::dev {
namespace {

using client::Engine;

constexpr Duration kAnswerPatience = 10s;  // for the metaserver's answer, between two looks at whether it still runs

// Number of live copies that the chunk of a freshly written file has.
Task<Result<uint32_t>> Probe(Engine& engine, std::string name) {
  client::Cred root;
  auto made = co_await engine.Create(root, engine.root(), name, 0600, O_RDWR | O_CREAT | O_EXCL);
  if (!made) co_return Fail(std::move(made).error());
  Buffer data = Buffer::Zeros(4096);
  client::Handle& handle = *made->handle;
  auto written = co_await engine.Write(handle, 0, data);
  Status synced;
  if (written) synced = co_await engine.Fsync(handle, false);
  std::string_view by_inode;
  auto stat = co_await engine.StatPath(root, by_inode, made->attr.inode, 0, 1);
  client::HandlePtr closing = std::move(made->handle);
  Status released = co_await engine.Release(std::move(closing));
  auto unlinked = co_await engine.Unlink(root, engine.root(), name);
  if (!written) co_return Fail(std::move(written).error());
  CO_TRY(synced);
  CO_TRY(released);
  CO_TRY(unlinked);
  if (!stat) co_return Fail(std::move(stat).error());
  uint32_t live = 0;
  for (const auto& extent : stat->extents()) {
    for (const auto& replica : extent.replicas()) live += replica.live() ? 1 : 0;
  }
  co_return live;
}

// The chunkservers of the layout that the metaserver takes for live.
Result<std::set<std::string>> LiveServers(Cluster& cluster) {
  auto servers = cluster.Run(cluster.engine().ListServers());
  if (!servers) return Fail(servers.error());
  std::set<std::string> live;
  for (const auto& server : servers->servers()) {
    if (StateIn(server) == ServerState::kLive) live.insert(server.name());
  }
  return live;
}

// An error when one of the servers has ended.
Status AllRun(const Layout& layout) {
  for (const Server& server : layout.Servers()) {
    if (Running(layout, server.name) || WasRemoved(layout, server)) continue;
    std::string last = LastLines(layout, server.name, 3);
    return Fail(ErrorCode::kUnavailable,
                fmt::format("{} has exited{}{} (log: {})", server.name, last.empty() ? "" : "; the end of its log:\n",
                            last, layout.LogPath(server.name)));
  }
  return {};
}

// One wait: what has been seen so far.
class Waiter {
 public:
  explicit Waiter(const Layout& layout) : layout_(layout), settings_(layout.Client()) {
    settings_.patience = kAnswerPatience;
  }

  // True: a write with all copies works. False: not yet. An error: there is no use in waiting.
  Result<bool> Try() {
    TRY(AllRun(layout_));
    if (!cluster_) {
      auto connected = Cluster::Connect(settings_, "dev start", true);
      if (!connected) {
        why_ = connected.error().message;
        const std::string& code = connected.error().code;
        if (code != ErrorName(ErrorCode::kAuthFailed) && code != ErrorName(ErrorCode::kWrongCluster)) return false;
        return Fail(ErrorCode::kUnavailable, why_);
      }
      cluster_ = std::move(*connected);
    }
    auto live = LiveServers(*cluster_);
    if (!live) {
      why_ = ToString(live.error());
      return false;
    }
    live_ = std::move(*live);
    for (const Server& server : layout_.chunkservers) {
      if (!live_.contains(server.name)) return false;
    }
    return StandbysAreReady() ? Write() : false;
  }

  std::string Missing() const {
    for (const Server& server : layout_.Servers()) {
      if (const auto pid = Running(layout_, server.name); StateOfProcess(pid) == ProcessState::kFrozen)
        return fmt::format("{}, which is suspended; to resume it, run kill -CONT {}", server.name, *pid);
    }
    if (!cluster_) return "the metaserver: " + why_;
    for (const Server& server : layout_.chunkservers) {
      if (live_.contains(server.name)) continue;
      return fmt::format("{} to register; the last line of its log:\n  {}", server.name,
                         LastLines(layout_, server.name, 1));
    }
    if (!standby_.empty()) return standby_;
    return fmt::format("a new file to have {} copies: it has {}{}", layout_.replicas, copies_,
                       why_.empty() ? "" : ", " + why_);
  }

  // Grows while standbys copy the metadata.
  uint64_t copied_bytes() const { return copied_bytes_; }

 private:
  bool StandbysAreReady() {
    if (layout_.standbys.empty()) return true;
    const auto status = AwaitMembers(settings_, "dev start", [](const auto&) { return true; });
    standby_ = !status ? "a primary" : !status->record_problem().empty() ? "a majority of etcd" : "";
    copied_bytes_ = 0;
    for (int i = 0; status && i < status->members_size(); ++i) {
      const pb::MemberStatus& one = status->members(i);
      copied_bytes_ += one.condition().copied_bytes();
      const std::string& problem = one.condition().etcd_problem();
      if (one.state() != pb::MemberStatus::PRIMARY && one.state() != pb::MemberStatus::IN_SYNC) {
        standby_ = fmt::format("{} to be in sync: it is {}", one.member().name(), MemberText(one));
      } else if (!problem.empty()) {
        standby_ = fmt::format("the etcd of {}: {}", one.member().name(), problem);
      }
    }
    return standby_.empty();
  }

  Result<bool> Write() {
    auto probe = cluster_->Run(Probe(cluster_->engine(), fmt::format(".shoal-dev-probe-{}-{}", getpid(), attempt_++)));
    copies_ = probe ? *probe : 0;
    why_ = probe ? "" : ToString(probe.error());
    const ErrorCode code = probe ? ErrorCode::kOk : probe.error().code;
    if (code == ErrorCode::kNoSpace || code == ErrorCode::kReadOnly) return Fail(code, probe.error().message);
    return copies_ >= layout_.replicas;
  }

  const Layout& layout_;
  ClientSettings settings_;
  std::unique_ptr<Cluster> cluster_;
  std::set<std::string> live_;
  uint32_t copies_ = 0;
  uint64_t copied_bytes_ = 0;
  int attempt_ = 0;
  std::string why_;
  std::string standby_;  // what is missing among the metaservers
};

}  // namespace

Status AwaitWritable(const Layout& layout, Duration timeout) {
  ProgressTimeout patience(timeout);
  Waiter waiter(layout);
  while (!patience.over()) {
    TRY_ASSIGN(bool works, waiter.Try());
    if (works) return {};
    patience.NoteProgress(waiter.copied_bytes());
    patience.Say([&] { return waiter.Missing(); });
    std::this_thread::sleep_for(20ms);
  }
  return Fail(ErrorCode::kTimeout, fmt::format("gave up after {}, still waiting for {} (logs: {}/log)",
                                               FormatDuration(timeout), waiter.Missing(), layout.dir));
}

}  // namespace shoal::cli::dev
