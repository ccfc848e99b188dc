// How a worker leaves a mount to the next one, and how it takes one over (docs/internals/mount-handover.md).
#include <sys/mman.h>

#include <cerrno>

#include "client/journal/journal.h"
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/daemon/version.h"
#include "common/rpc/client_key.h"
#include "fuse/mount_process.h"

namespace shoal::fuse {
namespace {

// Together below kUpgradeStep. Programs wait during the last two.
constexpr Duration kWriteAhead = 20s, kFinishRequests = 4s, kFreeze = 4s;
constexpr Duration kReachCluster = 5s;
constexpr Duration kLookAtRequests = 2ms;
constexpr Duration kLookAtKey = 1s;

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

void MountProcess::OnKeeper() {
  while (std::optional<Message> message = keeper_.Receive()) {
    if (message->word == word::kStop) OnStop(std::stoi(message->text), ++stops_told_);
    if (message->word == word::kRetire) tasks_.Spawn(Retire());
    if (message->word == word::kCheck) tasks_.Spawn(AnswerCheck(std::move(message->descriptors)));
    if (message->word == word::kGo) {
      estate_ = std::move(message->descriptors);
      changed_.WakeAll();
    }
  }
}

Status MountProcess::OpenEstate() {
  if (!succeeds_) {
    estate_.resize(kEstateSize);
    estate_[kEstateJournal] = Descriptor(memfd_create("shoal-journal", MFD_CLOEXEC));
    estate_[kEstateLedger] = Descriptor(memfd_create("shoal-ledger", MFD_CLOEXEC));
    if (!estate_[kEstateJournal] || !estate_[kEstateLedger]) return Fail(ErrnoError(errno, "memfd_create"));
  }
  LockByte(estate_[kEstateLedger], kWorkersByte, F_RDLCK);
  TRY_ASSIGN(ledger_, Ledger::Open(std::move(estate_[kEstateLedger])));
  client::ClientOptions options = engine_options_;
  TRY_ASSIGN(options.journal, client::Journal::Open(estate_[kEstateJournal].get()));
  engine_ = std::make_unique<client::Engine>(loop_, std::move(options), metrics_);
  return {};
}

void MountProcess::Bequeath() {
  facts_ = {.mountpoint = options_.mountpoint,
            .subdir = options_.subdir,
            .device = device_,
            .cluster = engine_->cluster_uuid(),
            .init = fs_->wire().init,
            .flags = KernelFlags(options_, geteuid() == 0),
            .key = {},
            .shared = sharing_ != nullptr,
            .has_top = fs_->has_top()};
  SaveKey();
  const int estate[kEstateSize] = {session_->fd(), estate_[kEstateJournal].get(), ledger_->fd()};
  keeper_.Send(word::kServing, device_, estate);
}

void MountProcess::SaveKey() {
  const std::string key = engine_->current_key()->ToText();
  if (std::exchange(facts_.key, key) != key) ledger_->WriteFacts(facts_);
  key_timer_ = loop_.RunAfter(kLookAtKey, [this] { SaveKey(); });
}

// ---- taking over ----

// As for a running mount, the key file counts only if it has a key of the same owner.
Status MountProcess::Learn(const Estate& estate) {
  TRY_ASSIGN(facts_, ReadFacts(estate));
  engine_options_.cluster = facts_.cluster;
  ClusterKey& key = engine_options_.key;
  TRY_ASSIGN(key, ClusterKey::Parse(facts_.key, "the mount's saved key"));
  key.file = options_.key_file;
  if (Result<ClusterKey> read = ClusterKey::Load(key.file); read && HasSameOwner(key, *read)) key = std::move(*read);
  return {};
}

Task<Status> MountProcess::Check(const Estate& estate) {
  CO_TRY(Learn(estate));
  CO_TRY(client::Journal::Check(estate[kEstateJournal].get()));
  co_return co_await ReachCluster(loop_, engine_options_);
}

Task<void> MountProcess::AnswerCheck(Estate estate) {
  const Status able = co_await Check(estate);
  keeper_.Answer(able);
}

Task<Status> MountProcess::TakeOver() {
  while (estate_.empty()) co_await changed_.Wait();
  CO_TRY(Learn(estate_));
  device_ = facts_.device;
  cluster_ = facts_.cluster;
  CO_TRY(OpenEstate());
  fs_ = std::make_unique<MountFs>(loop_, *engine_, *ledger_, options_, metrics_);
  CO_TRY_ASSIGN(inheritance_, co_await engine_->Succeed());
  started_ = true;
  fs_->SetRoot(facts_.shared ? kRootInode : engine_->root(), facts_.has_top);
  fs_->SetDevice(device_);
  if (facts_.shared) sharing_ = std::make_unique<Sharing>(loop_, SharingName(facts_.cluster, options_));
  CO_TRY(StartSession(std::move(estate_[kEstateFuse])));
  CO_TRY(session_->RepeatInit(facts_.init));
  CO_TRY(fs_->Inherit(inheritance_));
  inheritance_ = {};
  if (LEFT_OUT("mount:take-over")) co_return Fail(ErrorCode::kInternal, "a test has left out taking over");
  CO_TRY(session_->RepeatRequests());
  LogInfo("process {} (version {}) has taken {} over", getpid(), Version(), options_.mountpoint);
  co_return Status();
}

// ---- retiring ----

Task<void> MountProcess::Retire() {
  if (std::exchange(retiring_, true)) co_return;
  const Status frozen = co_await Freeze();
  keeper_.Answer(frozen);
  if (frozen) fs_->sync_hook().End();
  if (frozen) _exit(0);  // destructors would empty the ledger
  session_->Pause(false);
  fs_->lock_waits().Resume();
  retiring_ = false;
  changed_.WakeAll();
}

Task<Status> MountProcess::Freeze() {
  if (stop_ > 0 || ended_) co_return Fail(ErrorCode::kUnavailable, "the mount is ending");
  co_await fs_->FlushAtimes();
  CO_TRY(co_await engine_->WriteOut(kWriteAhead));
  session_->Pause(true);
  const SteadyTime end = std::chrono::steady_clock::now() + kFinishRequests;
  while (!fs_->IsQuiet()) {
    if (std::chrono::steady_clock::now() > end)
      co_return Fail(ErrorCode::kTimeout, "the mount has requests that wait for the cluster");
    fs_->lock_waits().Suspend();
    const bool waited = fs_->caches().WaitsForKernel();
    co_await loop_.Sleep(kLookAtRequests);
    // Dropping pages waits for requests that have not been read yet.
    if (waited && fs_->caches().WaitsForKernel() && !fs_->IsQuiet()) session_->Serve();
  }
  if (stop_ > 0 || ended_) co_return Fail(ErrorCode::kUnavailable, "the mount is ending");
  if (!ledger_->complete()) co_return Fail(ErrorCode::kNotSupported, "the mount's saved state is incomplete");
  co_return co_await engine_->Freeze(kFreeze);
}

}  // namespace shoal::fuse
