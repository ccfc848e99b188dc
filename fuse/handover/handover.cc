#include "fuse/handover/handover.h"

#include <sys/mman.h>

#include <cerrno>

#include "client/journal/journal.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/version.h"
#include "common/os/system_calls.h"
#include "common/rpc/client_key.h"

namespace shoal::fuse {
namespace {

// Timeouts for the three phases in which a mount's worker process prepares to be replaced: flush buffered writes
// (kWriteAhead), finish running requests (kFinishRequests), stop the client engine (kFreeze). Their sum must stay below
// kUpgradeStep, the time for which the supervising process waits. Programs that use the mount are blocked during the
// last two phases.
constexpr Duration kWriteAhead = 20s, kFinishRequests = 4s, kFreeze = 4s;
constexpr Duration kReachCluster = 5s;
constexpr Duration kLookAtRequests = 2ms;

Task<Status> ReachCluster(EventLoop& loop, client::ClientOptions options) {
  Metrics metrics;
  options.open_session = false;
  options.timeout = kReachCluster;
  client::Engine engine(loop, std::move(options), metrics);
  const Status reached = co_await engine.Start();
  static_cast<void>(co_await engine.Stop(kReachCluster));
  co_return reached;
}

}  // namespace

Status Handover::CreateMemory() {
  fds_.resize(kHandoverFds);
  fds_[kJournalIndex] = Descriptor(memfd_create("shoal-journal", MFD_CLOEXEC));
  fds_[kLedgerIndex] = Descriptor(memfd_create("shoal-ledger", MFD_CLOEXEC));
  if (!fds_[kJournalIndex] || !fds_[kLedgerIndex]) return Fail(ErrnoError(errno, "memfd_create"));
  return {};
}

Result<client::ClientOptions> Handover::Open() {
  LockByte(fds_[kLedgerIndex], kWorkersByte, F_RDLCK);
  TRY_ASSIGN(ledger_, Ledger::Open(std::move(fds_[kLedgerIndex])));
  client::ClientOptions options = engine_options_;
  TRY_ASSIGN(options.journal, client::Journal::Open(fds_[kJournalIndex].get()));
  return options;
}

void Handover::Publish(MountFs& fs, const FuseSession& session, bool shared) {
  facts_ = {.mountpoint = options_.mountpoint,
            .subdir = options_.subdir,
            .device = fs.device(),
            .cluster = fs.engine().cluster_uuid(),
            .init = fs.wire().init,
            .flags = KernelFlags(options_, geteuid() == 0),
            .key = {},
            .shared = shared,
            .has_top = fs.has_top()};
  SaveKey(fs.engine());
  std::vector<int> fds = DescriptorsOf(fds_);
  fds[kFuseIndex] = session.fd();
  fds[kLedgerIndex] = ledger_->fd();
  keeper_.Send(word::kServing, fs.device(), fds);
  fds_.resize(kHandoverFds);
}

void Handover::SaveKey(const client::Engine& engine) {
  const std::string key = engine.current_key()->ToText();
  if (std::exchange(facts_.key, key) != key) ledger_->WriteFacts(facts_);
}

// ---- taking over ----

// Loads the cluster id and key that the mount's previous worker process saved. The key file overrides the saved key
// only if both belong to the same client, or are cluster keys that share a secret. A running mount reloads its key by
// the same rule.
Status Handover::Learn(const HandoverFds& fds) {
  TRY_ASSIGN(facts_, ReadFacts(fds));
  engine_options_.cluster = facts_.cluster;
  ClusterKey& key = engine_options_.key;
  TRY_ASSIGN(key, ClusterKey::Parse(facts_.key, "the mount's saved key"));
  key.file = options_.key_file;
  if (Result<ClusterKey> read = ClusterKey::Load(key.file); read && HasSameOwner(key, *read)) key = std::move(*read);
  return {};
}

Task<Status> Handover::Check(EventLoop& loop, const HandoverFds& fds) {
  CO_TRY(Learn(fds));
  CO_TRY(client::Journal::Check(fds[kJournalIndex].get()));
  co_return co_await ReachCluster(loop, engine_options_);
}

Task<void> Handover::AnswerCheck(EventLoop& loop, HandoverFds fds) {
  const Status able = co_await Check(loop, fds);
  keeper_.Answer(able);
}

Task<Status> Handover::SucceedEngine(MountFs& fs) {
  fs.nodes().Inherit();  // first, since the engine reports the kernel's files when it resumes the session
  CO_TRY_ASSIGN(inheritance_, co_await fs.engine().Succeed());
  fs.SetRoot(facts_.shared ? fs.engine().key_root() : fs.engine().root(), facts_.has_top);
  fs.SetDevice(facts_.device);
  co_return Status();
}

Status Handover::Resume(MountFs& fs, FuseSession& session) {
  if (fds_.size() == kHandoverFds + SyncDevice::kKeptFds) {
    TRY_ASSIGN(std::unique_ptr<SyncDevice> device, SyncDevice::Adopt(std::span(fds_).subspan(kHandoverFds)));
    fs.sync_hook().MountedOn(std::move(device));
  }
  TRY(session.RepeatInit(facts_.init));
  TRY(fs.Inherit(inheritance_));
  inheritance_ = {};
  if (LEFT_OUT("mount:take-over")) return Fail(ErrorCode::kInternal, "a test has left out taking over");
  TRY(session.RepeatRequests());
  LogInfo("process {} (version {}) has taken {} over", getpid(), Version(), options_.mountpoint);
  return {};
}

// ---- retiring ----

Task<void> Handover::Retire(MountFs& fs, FuseSession& session, const std::function<bool()>& is_ending) {
  const Status frozen = co_await Freeze(fs, session, is_ending);
  keeper_.Answer(frozen);
  if (frozen) fs.sync_hook().End();
  // Close all descriptors before exiting. A thread that is stuck in I/O on the local cache disk would otherwise keep
  // them open, and the next worker process could not reuse the sockets.
  if (frozen && !options_.cache.empty()) CloseFrom(STDERR_FILENO + 1);
  if (frozen) _exit(0);  // skip the destructors: they would erase the state saved for the next worker
  session.Pause(false);
  fs.lock_waits().Resume();
}

Task<Status> Handover::Freeze(MountFs& fs, FuseSession& session, const std::function<bool()>& is_ending) {
  if (is_ending()) co_return Fail(ErrorCode::kUnavailable, "the mount is ending");
  co_await fs.engine().atimes().Flush();
  CO_TRY(co_await fs.engine().WriteOut(kWriteAhead));
  session.Pause(true);
  const SteadyTime end = std::chrono::steady_clock::now() + kFinishRequests;
  while (!fs.IsQuiet() || fs.sync_hook().IsSyncing()) {
    if (std::chrono::steady_clock::now() > end)
      co_return Fail(ErrorCode::kTimeout, "the mount has requests that wait for the cluster");
    fs.lock_waits().Suspend();
    const bool waited = fs.caches().WaitsForKernel();
    co_await fs.loop().Sleep(kLookAtRequests);
    // A page cache invalidation can block on FUSE requests that this paused session has not read, so serve those.
    if (waited && fs.caches().WaitsForKernel() && !fs.IsQuiet()) session.Serve();
  }
  if (is_ending()) co_return Fail(ErrorCode::kUnavailable, "the mount is ending");
  if (!ledger_->complete()) co_return Fail(ErrorCode::kNotSupported, "the mount's saved state is incomplete");
  co_return co_await fs.engine().Freeze(kFreeze);
}

}  // namespace shoal::fuse
