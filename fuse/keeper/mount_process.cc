#include "fuse/keeper/mount_process.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <ranges>

#include "client/sync/own_sync.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/daemon/server_main.h"
#include "common/os/descriptors.h"
#include "common/os/system_calls.h"
#include "common/proto/meta.pb.h"
#include "fuse/mounting/loss_notes.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/mounting/overlap.h"

namespace shoal::fuse {
namespace {

constexpr Duration kTakeAwayTimeout = 30s;  // how long an unmount waits for the kernel to write back mmap pages
constexpr Duration kUsersTimeout = 1s;      // how long to go on serving the users of a busy mount after detaching it
// How long an unmount waits for a cluster that makes no progress: while writes are still unsent, and while only a sync
// remains.
constexpr Duration kWriteOutTimeout = 60s, kLastSyncPatience = 10s;
// How long to wait for the first mount of another, just started mount process to appear, in order to copy that mount.
constexpr Duration kFirstMountTime = 2s;
constexpr Duration kNothingToWriteTimeout = 2s;
constexpr Duration kParentCheck = 200ms;  // interval for checking that the mount command is still waiting
constexpr Duration kMountedCheck = 5ms;   // interval for polling whether a mount has been attached
constexpr Duration kLookAround = 10s;     // interval for checking which mounts this process serves
constexpr Duration kTick = 1s;
constexpr size_t kMaxNamed = 3;

KeyTree TreeOf(const client::Engine& engine) {
  return {engine.cluster_uuid(), engine.key_root(), engine.outer_key_roots()};
}

client::ClientOptions EngineOptions(const MountOptions& options) {
  client::ClientOptions engine;
  engine.meta = options.meta;
  engine.name = "mount:" + options.mountpoint;
  engine.subdir = options.subdir;
  engine.timeout = options.timeout;
  engine.threads = options.threads;
  engine.cache = options.cache;
  engine.cache_size = options.cache_size;
  engine.flush_on_close = options.flush_on_close == true;
  // As root, leave sequential read-ahead to the kernel; only root can raise its limit of 128 KiB. The engine then still
  // prefetches small files, which the kernel can't do.
  if (geteuid() == 0) engine.read_ahead = kSmallFileBytes;
  if (options.read_ahead_kib == 0) engine.read_ahead = 0;
  return engine;
}

// Logs a warning. If the mount runs in the foreground and logs to a file, also prints the warning on the terminal.
void Say(const MountOptions& options, const std::string& line) {
  LogWarning("{}", line);
  if (options.foreground && !options.log_file.empty()) std::fprintf(stderr, "%s\n", line.c_str());
}

// Logs a warning, and makes sure that it also appears on standard error. Use it while the mount command is still
// waiting.
void SayAtStart(const MountOptions& options, const std::string& line) {
  if (line.empty()) return;
  LogWarning("{}", line);
  if (!options.foreground || !options.log_file.empty()) std::fprintf(stderr, "%s\n", line.c_str());
}

// Warns of writes that earlier mounts of `cluster` have lost. Call it before mounting, since the mount may hide the
// directory with their notes.
void SayLosses(const MountOptions& options, const std::string& cluster) {
  if (options.warned) return;
  for (const std::string& note : ReadLossNotes(cluster)) SayAtStart(options, "Warning: " + note);
}

// Makes the kernel write back the dirty pages of shared mappings, with syncfs(2). No signal ends a FUSE request that
// this process has read, so if the process is killed meanwhile, the calling thread waits until /dev/fuse is closed. It
// therefore runs with its own descriptor table, which does not keep /dev/fuse open. It uses raw system calls, because
// TSan assumes a single table.
void WriteBackMappings(const std::string& mountpoint) {
  std::thread([&] {
    CloseFromInThread(STDERR_FILENO + 1);
    const long root = syscall(SYS_openat, AT_FDCWD, mountpoint.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root < 0) return;
    syscall(SYS_syncfs, root);
    syscall(SYS_close, root);
  }).join();
}

void SyncAndUnmountOne(const MountOptions& options, const MountEntry& mount) {
  const std::string& mountpoint = mount.mountpoint;
  auto now = FindMount(mountpoint);
  if (!now || now->device != mount.device) return;
  WriteBackMappings(mountpoint);
  Status taken = TakeMountAway(mountpoint, false);
  if (!taken && taken.error().code == ErrorCode::kBusy) {
    std::string users = Describe(UsersOfMount(mount));
    Say(options, mountpoint + " is still in use" + (users.empty() ? "" : " by " + users) +
                     ". It is detached: written data is being flushed, and their open files fail from now on");
    taken = TakeMountAway(mountpoint, true);
  }
  if (!taken) LogError("unmounting: {}", ToString(taken.error()));
}

// Flushes and unmounts all mounts of the file system `device`. Must run on a separate thread, because it waits for
// requests that the event loop answers.
void SyncAndUnmount(const MountOptions& options, const std::string& device) {
  for (const MountEntry& mount : MountsOf(device) | std::views::reverse) SyncAndUnmountOne(options, mount);
}

}  // namespace

Result<Descriptor> CatchMountSignals() {
  sigset_t set;
  sigemptyset(&set);
  for (int signal : {SIGINT, SIGTERM, SIGHUP, SIGUSR1}) sigaddset(&set, signal);
  if (pthread_sigmask(SIG_BLOCK, &set, nullptr) != 0) return Fail(ErrorCode::kInternal, "blocking signals");
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);  // `ulimit -f` also limits the mount's memfds; don't die of that
  Descriptor signals(signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!signals) return Fail(ErrnoError(errno, "signalfd"));
  return signals;
}

bool AsksToUnmount(int signal, const MountOptions& options) {
  return signal == SIGINT || signal == SIGTERM || (signal == SIGHUP && options.foreground);
}

void LeaveTerminal() {
  int null = open("/dev/null", O_RDWR);
  for (int fd : {0, 1, 2}) dup2(null, fd);
  if (null > 2) close(null);
}

MountProcess::MountProcess(const MountOptions& options, Channel& keeper)
    : options_(options),
      keeper_(keeper),
      engine_options_(EngineOptions(options)),
      handover_(options, keeper, engine_options_),
      loop_("mount"),
      changed_(loop_),
      tasks_(loop_) {}

MountProcess::~MountProcess() {
  if (unmounter_.joinable()) unmounter_.join();
}

Status MountProcess::Mount(int parent) {
  parent_ = parent;
  TRY_ASSIGN(engine_options_.key, ClusterKey::Load(options_.key_file));
  return Run();
}

Status MountProcess::Succeed() {
  succeeds_ = true;
  return Run();
}

Status MountProcess::Run() {
  TRY(WatchSignals());
  AllowDescriptors(kDescriptors);
  // Tell the kernel that this process writes out dirty pages, so that its memory allocations don't wait for that
  // write-out and deadlock.
  prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0);
  TaskGroup group(loop_);
  loop_.Post([&] { group.Spawn(Main()); });
  loop_.Run();
  http_.Stop();
  control_.reset();
  sharing_.reset();
  session_.reset();
  fs_.reset();
  engine_.reset();
  return result_;
}

Status MountProcess::WatchSignals() {
  TRY_ASSIGN(signals_, CatchMountSignals());
  loop_.WatchReadable(signals_.get(), [this] { OnSignals(); });
  loop_.WatchReadable(keeper_.fd(), [this] { OnKeeper(); });
  CheckParent();
  return {};
}

// Polls whether the command that asked for the mount has ended. If it ends before the file system is ready, exits.
// After that, the command may still have to attach the mount, so the detached mount `whole_` stays open until the
// command ends. If it has attached nothing, closing `whole_` ends the file system.
void MountProcess::CheckParent() {
  if (parent_ < 0 || (ready_ && !whole_)) return;
  char byte;
  const bool gone = recv(parent_, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
  if (gone && !ready_) GiveUp(1);
  if (gone) mounting_ = Descriptor();
  if (gone) std::thread([whole = std::move(whole_)] {}).detach();  // see MakeMount
  else parent_timer_ = loop_.RunAfter(ready_ ? kMountedCheck : kParentCheck, [this] { CheckParent(); });
}

void MountProcess::GiveUp(int exit_status) {
  LogInfo("cancelled before {} was mounted", options_.mountpoint);
  if (session_ && session_->mounted() && !whole_) {
    Status taken = TakeMountAway(options_.mountpoint, true);
    if (!taken) LogError("unmounting: {}", ToString(taken.error()));
  }
  _exit(exit_status);
}

void MountProcess::OnSignals() {
  signalfd_siginfo info;
  while (read(signals_.get(), &info, sizeof info) == sizeof info) {
    const auto signal = static_cast<int>(info.ssi_signo);
    if (AsksToUnmount(signal, options_)) OnStop(signal, ++stops_caught_);
    else if (signal == SIGHUP) ReopenLog();
    else LogInfo("metrics:\n{}", metrics_.Text());
  }
}

void MountProcess::OnKeeper() {
  while (std::optional<Message> message = keeper_.Receive()) {
    if (message->word == word::kStop) OnStop(std::stoi(message->text), ++stops_told_);
    if (message->word == word::kRetire) tasks_.Spawn(Retire());
    if (message->word == word::kCheck) tasks_.Spawn(handover_.AnswerCheck(loop_, std::move(message->descriptors)));
    if (message->word == word::kGo) {
      handover_.Receive(std::move(message->descriptors));
      changed_.WakeAll();
    }
  }
}

void MountProcess::OnStop(int signal, int count) {
  if (count <= stop_) return;
  if (!ready_ && !succeeds_) GiveUp(128 + signal);
  // A worker that is taking over a mount may have data to write out, so it gives up only at the second signal.
  if (!ready_ && count > 1) ExitWorker(keeper_, Fail(ErrorCode::kCancelled, "it was stopped while it took over"));
  LogInfo("unmounting {1} on signal {0}", signal, options_.mountpoint);
  stop_ = count;
  changed_.WakeAll();
}

Task<void> MountProcess::Main() {
  if (succeeds_) {
    const Status taken = co_await TakeOver();
    if (!taken) ExitWorker(keeper_, taken);  // leaves the mount's state for the next worker
  } else {
    result_ = co_await Begin();
  }
  if (result_ && !succeeds_) TellTerminal();
  if (result_ && parent_ >= 0) LeaveTerminal();
  if (other_.descriptor) {
    LogInfo("{} is served by the process of another mount of this cluster", options_.mountpoint);
    SendAttachment(std::exchange(other_.descriptor, Descriptor()).get(), other_.place);
    keeper_.Send(word::kServing);
  } else if (result_) {
    OnUsable();
    co_await WaitForEnd();
  } else {
    LogError("{}: {}", options_.mountpoint, ToString(result_.error()));
  }
  co_await Finish();
  loop_.Stop();
}

void MountProcess::SendAttachment(int descriptor, Place place) {
  keeper_.Send(word::kAttach, static_cast<char>(place) + device_, std::array{descriptor});
}

void MountProcess::TellTerminal() {
  if (!options_.warned && other_.descriptor && options_.cache_root_acl && other_.place == Place::kBelowRoot) {
    SayAtStart(options_,
               "cache_root_acl is ignored, as " + options_.mountpoint + " shares the process of a mount without it");
  }
}

// Looks for a running process that serves this cluster and can serve this mount too. It first asks the cluster for its
// id. It looks up no directory, which could make that process lose cached state.
Task<Status> MountProcess::FindOther() {
  Metrics metrics;
  client::ClientOptions asking = engine_options_;
  asking.open_session = !asking.key.identity.empty();  // only a session tells the directory of a client key
  asking.subdir.clear();
  asking.cache.clear();
  client::Engine engine(loop_, std::move(asking), metrics);
  const Status asked = co_await engine.Start();
  tree_ = TreeOf(engine);
  static_cast<void>(co_await engine.Stop(kNothingToWriteTimeout));
  if (!asked || tree_.cluster.empty()) co_return asked;
  sharing_ = std::make_unique<Sharing>(loop_, SharingName(tree_.cluster, engine_options_.key.identity, options_));
  Result<Descriptor> found = co_await sharing_->Find();
  if (found && *found) co_await Join(std::move(*found));
  if (found) co_return Status();
  sharing_.reset();
  why_not_shared_ = found.error().message;
  LogWarning("{} gets a process of its own: {}", options_.mountpoint, why_not_shared_);
  co_return Status();
}

Task<void> MountProcess::Join(Descriptor fuse) {
  device_ = sharing_->facts().device;
  other_.place = sharing_->facts().has_top ? Place::kBelowUsedTop : Place::kBelowRoot;
  const bool copies = NeedsCopy(fuse.get(), device_, options_);
  for (Duration waited = 0s; copies && waited < kFirstMountTime && Stands(fuse); waited += kMountedCheck) {
    other_.descriptor = CopyMountOf(device_);
    if (other_.descriptor) co_return;
    co_await loop_.Sleep(kMountedCheck);
  }
  other_.descriptor = std::move(fuse);
}

// Creates the file system as the detached mount `whole_`, on `device` unless that is empty. Returns its /dev/fuse
// descriptor.
Result<Descriptor> MountProcess::MakeDetached(const std::string& device) {
  Descriptor fuse(open("/dev/fuse", O_RDWR | O_CLOEXEC));
  TRY_ASSIGN(Descriptor whole, MakeMount(fuse.get(), device, options_));
  TRY_ASSIGN(device_, DeviceOf(whole));
  whole_ = std::move(whole);
  return fuse;
}

// Creates the file system on a loop device, so that syncfs(2) waits for it. Unless the mount command `attaches` it,
// this process does.
Result<Descriptor> MountProcess::MakeOnDevice(bool attaches) {
  if (geteuid() != 0) return Fail(ErrorCode::kNotPermitted, "the mount is not root's");
  if (LEFT_OUT("mount:device")) return Fail(ErrorCode::kNotSupported, "a test has left the device out");
  HandoverFds kept;
  TRY_ASSIGN(std::unique_ptr<SyncDevice> device, SyncDevice::Make(&kept));
  TRY_ASSIGN(Descriptor fuse, MakeDetached(device->number()));
  if (!attaches) {
    TRY(MoveMount(std::exchange(whole_, Descriptor()), options_.mountpoint));
  }
  handover_.KeepDevice(std::move(kept));
  fs_->sync_hook().MountedOn(std::move(device));
  return fuse;
}

// Creates the file system, and returns its /dev/fuse descriptor. Returns an empty descriptor if the user, the kernel or
// the container can only mount through libfuse.
Descriptor MountProcess::MakeFileSystem(bool attaches) {
  Result<Descriptor> fuse = MakeOnDevice(attaches);
  if (!fuse) LogInfo("syncfs(2) does not wait for this mount, so use 'shoal sync': {}", fuse.error().message);
  if (!fuse && attaches) fuse = MakeDetached("");
  if (fuse) return std::move(*fuse);
  device_.clear();
  if (!sharing_) return Descriptor();
  why_not_shared_ = ToString(fuse.error());
  LogInfo("{} gets a process of its own: {}", options_.mountpoint, why_not_shared_);
  sharing_.reset();
  return Descriptor();
}

Status MountProcess::MakeEngine() {
  TRY_ASSIGN(client::ClientOptions options, handover_.Open());
  options.on_conflict = [this](auto&&... what) { SaveDiscarded(tree_.cluster, what...); };
  engine_ = std::make_unique<client::Engine>(loop_, std::move(options), metrics_);
  return {};
}

Task<Status> MountProcess::Begin() {
  why_not_shared_ = WhyNotShared(options_);
  if (why_not_shared_.empty()) {
    CO_TRY(co_await FindOther());
    if (other_.descriptor) {
      SayLosses(options_, tree_.cluster);
      mounting_ = co_await LockMounting(loop_, options_, tree_);
      const Status apart = CheckOverlap(options_, tree_, device_, "");
      if (!apart) other_.descriptor = Descriptor();
      co_return apart;
    }
  }
  CO_TRY(handover_.CreateMemory());
  CO_TRY(MakeEngine());
  CO_TRY(co_await engine_->Start());
  started_ = true;
  tree_ = TreeOf(*engine_);
  mounting_ = co_await LockMounting(loop_, options_, tree_);
  CO_TRY(CheckOverlap(options_, tree_, "", why_not_shared_));
  SayLosses(options_, tree_.cluster);
  if (const std::string trouble = engine_->DiskCacheTrouble(); !trouble.empty() && !options_.warned)
    SayAtStart(options_, "Warning: " + trouble);
  const bool wants_top = options_.cache_root_acl && options_.attach && !options_.foreground && geteuid() == 0;
  fs_ = std::make_unique<MountFs>(loop_, *engine_, handover_.ledger(), options_, metrics_);
  Descriptor fuse = MakeFileSystem(sharing_ || wants_top);
  fs_->SetRoot(sharing_ ? tree_.root : engine_->root(), fuse && wants_top);
  CO_TRY(StartSession(std::move(fuse)));
  while (!ready_ && !ended_) co_await changed_.Wait();
  if (ended_) {
    co_return Fail(ErrorCode::kNotSupported, "the kernel and libfuse could not agree on a protocol: see the log");
  }
  if (const auto mount = whole_ ? std::nullopt : FindMount(options_.mountpoint)) device_ = mount->device;
  fs_->SetDevice(device_);
  WarnOfTestHooks();
  std::string root = whole_ ? "/proc/self/fd/" + std::to_string(whole_.get()) : options_.mountpoint;
  static_cast<void>(co_await fs_->caches().ProbeExpiry(std::move(root), true));
  co_return Status();
}

Task<Status> MountProcess::TakeOver() {
  while (!handover_.received()) co_await changed_.Wait();
  CO_TRY(handover_.Learn());
  device_ = handover_.facts().device;
  tree_.cluster = handover_.facts().cluster;
  CO_TRY(MakeEngine());
  fs_ = std::make_unique<MountFs>(loop_, *engine_, handover_.ledger(), options_, metrics_);
  CO_TRY(co_await handover_.SucceedEngine(*fs_));
  started_ = true;
  tree_ = TreeOf(*engine_);
  if (handover_.facts().shared)
    sharing_ = std::make_unique<Sharing>(loop_, SharingName(tree_.cluster, engine_options_.key.identity, options_));
  CO_TRY(StartSession(handover_.TakeFuse()));
  co_return handover_.Resume(*fs_, *session_);
}

Task<void> MountProcess::Retire() {
  if (std::exchange(retiring_, true)) co_return;
  const std::function<bool()> is_ending = [this] { return stop_ > 0 || ended_; };
  co_await handover_.Retire(*fs_, *session_, is_ending);
  retiring_ = false;
  changed_.WakeAll();
}

Status MountProcess::StartSession(Descriptor fuse) {
  session_ = std::make_unique<FuseSession>(*fs_);
  auto ready = [this] {
    ready_ = true;
    changed_.WakeAll();
  };
  auto end = [this] {
    ended_ = true;
    changed_.WakeAll();
  };
  return session_->Mount(ready, end, std::move(fuse));
}

void MountProcess::StartHttp() {
  if (options_.http.empty()) return;
  const Result<Address> address = ParseAddressOption("-o http=", options_.http, 0);
  const Status started = address ? http_.Start(*address, "-o http=") : Fail(address.error());
  if (started) return;
  // After a take-over, retry once: the previous worker keeps the port until its last thread has left the kernel.
  if (succeeds_ && !http_timer_) http_timer_ = loop_.RunAfter(1s, [this] { StartHttp(); });
  else LogWarning("{}", ToString(started.error()));
}

void MountProcess::OnUsable() {
  http_.Standard(
      metrics_, [] { return Status(); }, [this] { return "{\"mountpoint\": " + JsonQuote(options_.mountpoint) + "}"; });
  StartHttp();
  if (!device_.empty()) ListenForUnmounts();
  if (succeeds_) {
    keeper_.Send(word::kServing, device_);
    Tick();
    if (sharing_) LookAround();
    if (engine_->HasUnsynced()) fs_->sync_hook().Changed();
    tasks_.Spawn(ProbeAnyMount());
  } else {
    SetReadAhead();
    LogInfo("cluster {} is mounted on {}", tree_.cluster, options_.mountpoint);
    if (whole_) {
      const bool copies = NeedsCopy(session_->fd(), device_, options_);
      const Place place = !fs_->has_top() ? Place::kBelowRoot : sharing_ ? Place::kBelowTop : Place::kTop;
      SendAttachment(copies ? whole_.get() : session_->fd(), place);
    }
    handover_.Publish(*fs_, *session_, sharing_ != nullptr);
    Tick();
  }
  if (!whole_ || parent_ < 0) mounting_ = Descriptor();
  CheckParent();
  if (!sharing_) return;
  sharing_->Offer(session_->fd(), {device_, fs_->has_top()},
                  [this] { look_timer_ = loop_.RunAfter(1s, [this] { LookAround(); }); });
}

// Tells the keeper that the event loop runs, and saves the key in use for the next worker. Repeats itself.
void MountProcess::Tick() {
  keeper_.Send(word::kAlive);
  handover_.SaveKey(*engine_);
  tick_timer_ = loop_.RunAfter(kTick, [this] { Tick(); });
}

Task<void> MountProcess::ProbeAnyMount() {
  const std::vector<MountEntry> mounts = MountsOf(device_);
  for (const MountEntry& mount : mounts) {
    const std::optional<MountEntry> topmost = FindMount(mount.mountpoint);
    if (ended_ || !topmost || topmost->id != mount.id) continue;
    const bool tried = co_await fs_->caches().ProbeExpiry(mount.mountpoint, false);
    if (tried) co_return;
  }
  if (!ended_) probe_timer_ = loop_.RunAfter(kLookAround, [this] { tasks_.Spawn(ProbeAnyMount()); });
}

void MountProcess::ListenForUnmounts() {
  control_ = std::make_unique<ControlSocket>();
  Status listens = control_->Listen(loop_, device_, OverlapTags(options_, tree_),
                                    [this](Descriptor asking) { tasks_.Spawn(WriteOut(std::move(asking))); });
  if (!listens) control_timer_ = loop_.RunAfter(kMountedCheck, [this] { ListenForUnmounts(); });
}

// Finds out which mounts this process serves now, and updates the client's name and whether reads update access times.
// Repeats itself every kLookAround.
void MountProcess::LookAround() {
  look_timer_ = loop_.RunAfter(kLookAround, [this] { LookAround(); });
  const std::vector<MountEntry> mounts = MountsOf(device_);
  if (mounts.empty()) return;
  std::string name;
  for (size_t i = 0; i < std::min(mounts.size(), kMaxNamed); ++i) name += (i ? ", " : "") + mounts[i].mountpoint;
  if (mounts.size() > kMaxNamed) name += " and " + std::to_string(mounts.size() - kMaxNamed) + " more";
  if (name != std::exchange(places_, name)) engine_->SetName("mount:" + name);
  fs_->KeepAtimes(
      std::ranges::any_of(mounts, [](const MountEntry& mount) { return !mount.options.contains("noatime"); }));
}

Task<Status> MountProcess::SyncLast() {
  return engine_->SyncOwn(engine_->HasUnwritten() ? kWriteOutTimeout : kLastSyncPatience);
}

// Flushes and syncs all writes for the unmount command that waits on the connection `asking`, and reports any loss to
// it. This is for an unmount that leaves other mounts of the file system running.
Task<void> MountProcess::WriteOut(Descriptor asking) {
  if (ended_) {  // no mount is left, so the command waits for this process's final flush
    leaving_.push_back(std::move(asking));
    co_return;
  }
  const std::string places = Places();
  if (sharing_) LookAround();
  const Descriptor answered = std::move(asking);  // closing it on return tells the command that we are done
  const Counter& losses = metrics_.counter("shoal_client_write_errors_total", "");
  const uint64_t before = losses.value();
  const Status synced = co_await SyncLast();
  // The sync also fails if a server has all the data but can't sync it. So flush, and find out below whether data was
  // lost.
  if (!synced) {
    LogWarning("writing out: {}", ToString(synced.error()));
    // The other mounts keep this process running, so overdue writes are not lost, and get no note.
    if (const Status flushed = co_await engine_->FlushAll(); !flushed) {
      const std::string why = "it is still trying to store " + flushed.error().message;
      co_return TellLoss(answered.get(), {ErrorCode::kUnavailable, why});
    }
  }
  const uint64_t early_losses = metrics_.counter("shoal_client_early_losses_total", "").value();
  if (std::exchange(told_early_losses_, early_losses) == early_losses && losses.value() == before) {
    if (const Status told = client::ExplainLastSync(synced); !told) TellLoss(answered.get(), told.error());
    co_return;
  }
  const Error loss{ErrorCode::kIo, "some data could not be written"};
  AlertAdministrator(places + ": " + loss.message);
  const LossNote note(options_, places, tree_.cluster);
  TellLoss(answered.get(), loss);
}

void MountProcess::SetReadAhead() {
  if (geteuid() != 0) return;
  std::ofstream file(BdiPath(device_) + "/read_ahead_kb");
  file << options_.read_ahead_kib << std::endl;
  if (!file) LogInfo("the kernel's read-ahead stays at 128 KiB, as /sys is not writable");
}

Task<void> MountProcess::WaitForEnd() {
  while ((!ended_ && stop_ == 0) || retiring_) co_await changed_.Wait();
  if (!ended_) co_await TakeAway();
}

// Unmounts after a signal such as SIGTERM. Keeps serving until the kernel has written back its pages and ended the FUSE
// session, but only for a limited time. A second signal ends the wait.
Task<void> MountProcess::TakeAway() {
  int signals = stop_;
  if (sharing_) sharing_->End();
  unmounter_ = std::thread([this, whole = std::move(whole_)]() mutable {
    whole = Descriptor();
    SyncAndUnmount(options_, device_);
    loop_.Post([this] {
      taken_away_ = true;
      changed_.WakeAll();
    });
  });
  bool late = false;
  auto timer = WakeAfter(loop_, kTakeAwayTimeout, changed_, &late);
  while (!ended_ && !taken_away_ && !late && stop_ == signals) co_await changed_.Wait();
  timer = WakeAfter(loop_, kUsersTimeout, changed_, &late);
  late = late && !taken_away_;
  while (!ended_ && !late && stop_ == signals) co_await changed_.Wait();
}

Task<Status> MountProcess::StopEngine() {
  if (!started_) {
    static_cast<void>(co_await engine_->Stop(kNothingToWriteTimeout));
    co_return Status();
  }
  const std::string places = Places();
  std::optional<LossNote> note;
  if (engine_->HasUnwritten()) note.emplace(options_, places, tree_.cluster);
  const Status synced = co_await SyncLast();
  if (!synced) LogWarning("{} could not be synced: {}", places, ToString(synced.error()));
  const bool stalled = !synced && synced.error().code == ErrorCode::kTimeout;
  Status written = co_await engine_->Stop(stalled ? kNothingToWriteTimeout : kWriteOutTimeout);
  if (!written && !note) note.emplace(options_, places, tree_.cluster);
  if (written && note) note->Withdraw();
  co_return written;
}

Task<void> MountProcess::Finish() {
  if (sharing_) sharing_->End();
  look_timer_.reset();
  control_timer_.reset();
  ended_ = true;
  http_timer_.reset();
  tick_timer_.reset();
  probe_timer_.reset();
  if (control_) control_->Release();
  if (result_) keeper_.Send(word::kEnding);
  if (session_) session_->Cut(device_);  // requests that are still waiting fail with ENOTCONN
  if (fs_) fs_->sync_hook().Unmounted();
  if (unmounter_.joinable()) unmounter_.join();
  if (fs_) fs_->ReleaseAll();
  if (engine_) {
    const Status written = co_await StopEngine();
    if (!written) {
      AlertAdministrator(options_.mountpoint + ": some data could not be written: " + ToString(written.error()));
      if (control_) control_->TellLoss(written.error());
      for (const Descriptor& waiting : leaving_) TellLoss(waiting.get(), written.error());
      if (result_) result_ = written;
    }
  }
  if (fs_) co_await fs_->Drain();
  co_await tasks_.Join();
  if (ready_) LogInfo("{} is unmounted", options_.mountpoint);
}

}  // namespace shoal::fuse
