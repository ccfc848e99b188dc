// How a keeper (a mount's supervisor process) replaces its worker, and is itself replaced by another keeper. At most
// one worker serves at any time.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <thread>

#include "common/base/log.h"
#include "fuse/base/control.h"
#include "fuse/keeper/keeper.h"
#include "fuse/keeper/mount_process.h"
#include "fuse/mounting/attach.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {
namespace {

constexpr size_t kMaxCrashes = 3;
constexpr Duration kCrashesCountFor = 60s;
constexpr Duration kLookWhileWaiting = 20ms;
constexpr Duration kTakeOverTime = 10s;  // timeout for a new worker to start serving; programs are blocked meanwhile
constexpr Duration kOrphanTime = 500ms;
constexpr int kFirstInherited = STDERR_FILENO + 1;

Result<HandoverFds> InheritedFds(uint32_t count) {
  HandoverFds fds;
  for (int fd = kFirstInherited; fds.size() < count; ++fd) {
    struct stat st {};
    const bool inherited = fcntl(fd, F_GETFD) == 0 && fstat(fd, &st) == 0;
    const bool fits = fds.empty() ? S_ISCHR(st.st_mode) : fds.size() >= kHandoverFds || S_ISREG(st.st_mode);
    if (!inherited || count < 2 || !fits) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("--inherit {}: descriptor {} is not what a mount's socket gives", count, fd));
    }
    fcntl(fd, F_SETFD, FD_CLOEXEC);
    fds.emplace_back(fd);
  }
  return fds;
}

// Waits up to kOrphanTime for the worker process of a dead supervisor (keeper) to exit, which releases the worker's
// lock on `memory`. A killed keeper releases its own lock a moment before its worker is killed. A worker that stays
// longer is stuck in the kernel.
void OutwaitOrphan(const Descriptor& memory) {
  for (Duration waited = 0s; waited < kOrphanTime && !LockByte(memory, kWorkersByte, F_WRLCK); waited += 1ms)
    std::this_thread::sleep_for(1ms);
  LockByte(memory, kWorkersByte, F_UNLCK);
}

}  // namespace

Result<Inheritance> FindInheritance(const MountOptions& options) {
  Inheritance found;
  if (options.socket.empty()) return found;
  TRY_ASSIGN(found.fds, InheritedFds(options.inherit));
  found.keeper = Channel::Connect(options.socket);
  if (found.keeper) {
    if (!IsTrusted(found.keeper.fd())) return Fail(ErrorCode::kNotPermitted, options.socket + " is another user's");
    TRY_ASSIGN(Message held, found.keeper.Ask(word::kHold, kUpgradeTime));
    found.fds = std::move(held.descriptors);
  }
  if (found.fds.empty() || !Stands(found.fds[0])) return Inheritance();
  return found;
}

Status Keeper::LockMount(bool lock) {
  if (LockByte(fds_[kLedgerIndex], kKeeperByte, lock ? F_WRLCK : F_UNLCK)) return {};
  return Fail(ErrorCode::kBusy, "another process keeps the mount on " + options_.mountpoint);
}

Result<std::unique_ptr<Worker>> Keeper::Start(const Descriptor& program) {
  if (program) return Worker::Execute(program, options_);
  return Worker::Fork([this](Channel& keeper) {
    // Close the child's copies of these descriptors: other processes learn from their closing that the keeper or the
    // file system has ended.
    by_device_ = Descriptor();
    by_path_ = Descriptor();
    peers_.clear();
    fds_.clear();
    return MountProcess(options_, keeper).Succeed();
  });
}

Result<std::unique_ptr<Worker>> Keeper::StartChecked(const Descriptor& program) {
  TRY_ASSIGN(std::unique_ptr<Worker> next, Start(program));
  next->channel().Send(word::kCheck, {}, DescriptorsOf(fds_));
  TRY(Await(*next, word::kOk, kUpgradeStep));
  return next;
}

// Waits up to `timeout` for the message `wanted` from `worker`. Fails with kInterrupted if the worker has died.
Result<Message> Keeper::Await(Worker& worker, std::string_view wanted, Duration timeout) {
  for (const SteadyTime begin = std::chrono::steady_clock::now(); std::chrono::steady_clock::now() - begin < timeout;) {
    OnSignals();
    const bool dead = worker.IsDead();
    std::optional<Message> message = worker.channel().Receive(kLookWhileWaiting);
    if (!message && dead) {
      return Fail(ErrorCode::kInterrupted,
                  fmt::format("the mount's process {} {}", worker.pid(), DescribeEnd(worker.End())));
    }
    if (!message) continue;
    if (message->word == wanted) return std::move(*message);
    if (message->word == word::kAttach && !message->descriptors.empty())
      to_attach_ = {std::move(message->descriptors[0]), static_cast<Place>(message->text[0]), message->text.substr(1)};
    if (message->word == word::kFailed || message->word == word::kEnded) {
      TRY(DecodeStatus(message->text));
    }
    if (message->word == word::kEnding) {
      Hear(*message);
      TRY(CheckServing());
    }
  }
  return Fail(ErrorCode::kTimeout, fmt::format("the mount's process {} does not answer", worker.pid()));
}

void Keeper::Dismiss(std::unique_ptr<Worker> worker) {
  if (!worker->End()) unreaped_.push_back(worker->pid());
}

Status Keeper::Install(std::unique_ptr<Worker> worker, Duration timeout) {
  worker_ = std::move(worker);
  worker_->channel().Send(word::kGo, {}, DescriptorsOf(fds_));
  if (stop_signal_ != 0) worker_->channel().Send(word::kStop, std::to_string(stop_signal_));
  Result<Message> serving = Await(*worker_, word::kServing, timeout);
  if (serving) return {};
  Dismiss(std::move(worker_));
  return Fail(std::move(serving).error());
}

// Asks the worker to finish its requests and exit. If it does so only after the timeout, it is replaced as if it had
// crashed.
Status Keeper::Retire() {
  worker_->channel().Send(word::kRetire);
  TRY(Await(*worker_, word::kOk, kUpgradeStep));
  Dismiss(std::move(worker_));
  return {};
}

// Starts a new worker, retrying after crashes. Afterwards either worker_ is serving, or result_ holds the error that
// ends the mount.
void Keeper::Restart() {
  Status status;
  if (worker_) {
    status = Fail(ErrorCode::kInterrupted,
                  fmt::format("the mount's process {} {}", worker_->pid(), DescribeEnd(worker_->End())));
    Dismiss(std::move(worker_));
  }
  while (!fds_.empty() && (status || status.error().code == ErrorCode::kInterrupted)) {
    if (!status) {
      crashes_.push_back(std::chrono::steady_clock::now());
      while (crashes_.back() - crashes_.front() > kCrashesCountFor) crashes_.pop_front();
      if (crashes_.size() >= kMaxCrashes) {
        status.error().message += ", which is the third crash within a minute";
        break;
      }
      LogError("{}: {}; another takes over", options_.mountpoint, status.error().message);
    }
    Result<std::unique_ptr<Worker>> next = Start(program_);
    status = next ? Install(std::move(*next), options_.timeout + kUpgradeStep) : Fail(next.error());
    if (status) return;
  }
  result_ = Fail(ErrorCode::kIo, fmt::format("the mount on {} is dead, and its buffered writes are lost: {}",
                                             options_.mountpoint, status ? "it has ended" : status.error().message));
  LogError("{}", result_->error().message);
}

Status Keeper::CheckServing() const {
  if (!result_ && !fds_.empty() && stop_signal_ == 0) return {};
  return Fail(ErrorCode::kUnavailable, "the mount is ending");
}

Status Keeper::Upgrade(Descriptor program) {
  if (DeviceOf(program).value_or("") == device_)
    return Fail(ErrorCode::kInvalidArgument, "the new program lies in the mount itself: copy it to a local disk");
  TRY_ASSIGN(std::unique_ptr<Worker> next, StartChecked(program));
  TRY(Retire());
  if (Status installed = Install(std::move(next), kTakeOverTime); !installed) {
    Restart();
    return result_.value_or(installed);
  }
  program_ = std::move(program);
  crashes_.clear();
  return {};
}

Status Keeper::Inherit(Inheritance inheritance) {
  fds_ = std::move(inheritance.fds);
  TRY_ASSIGN(const MountFacts facts, ReadFacts(fds_));
  if (facts.mountpoint != options_.mountpoint || facts.subdir != options_.subdir) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{} belongs to the mount of {} on {}: name that, or another socket", options_.socket,
                            facts.subdir.empty() ? "/" : facts.subdir, facts.mountpoint));
  }
  if (facts.flags != KernelFlags(options_, geteuid() == 0)) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{} was mounted with defaults{}: give the same flags, or unmount it first",
                            facts.mountpoint, facts.flags));
  }
  device_ = facts.device;
  if (!inheritance.keeper) {
    TRY(LockMount(true));
    OutwaitOrphan(fds_[kLedgerIndex]);
    Restart();
    if (!result_) return Announce();
    Finish();
    return *result_;
  }
  Channel& old = peers_.emplace_back(Peer{std::move(inheritance.keeper)});
  TRY_ASSIGN(std::unique_ptr<Worker> next, StartChecked(program_));
  TRY(old.Ask(word::kYield, kUpgradeTime));
  TRY(LockMount(true));
  TRY(Install(std::move(next), kTakeOverTime));
  TRY(Announce());
  old.Send(word::kTaken);
  return {};
}

void Keeper::Yield(Channel& successor) {
  Status retired = Retire();
  if (retired) retired = LockMount(false);
  successor.Answer(retired);
  if (worker_) return;
  std::optional<Message> verdict = successor.Receive(kUpgradeTime);
  const auto taken = [&verdict] { return verdict && verdict->word == word::kTaken; };
  // Wait until the new keeper confirms the takeover, or this one gets the mount's lock back. A timeout is not enough: a
  // slow successor that holds the lock may still succeed.
  while (!taken() && !LockMount(true)) {
    std::this_thread::sleep_for(kLookWhileWaiting);
    verdict = successor.Receive();
  }
  if (taken()) {
    LogInfo("{} is handed over to process {}", options_.mountpoint, successor.peer().pid);
    handed_over_ = true;
    result_ = Status();
    return;
  }
  LogWarning("process {} has failed to take {} over", successor.peer().pid, options_.mountpoint);
  OutwaitOrphan(fds_[kLedgerIndex]);
  Restart();
  // If this process still listens at options_.socket, don't bind it again: that would leave a moment in which the next
  // supervisor process could not connect.
  if (const Channel there = Channel::Connect(options_.socket); there && there.peer().pid == getpid()) return;
  if (const Status announced = Announce(); !announced) LogError("{}", announced.error().message);
}

}  // namespace shoal::fuse
