// The main loop of the keeper, the process that supervises a mount's worker: signals, sockets and the worker's
// messages.
#include "fuse/keeper/keeper.h"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include <cerrno>
#include <csignal>

#include "common/base/held_file.h"
#include "common/base/log.h"
#include "fuse/base/control.h"
#include "fuse/keeper/mount_process.h"
#include "fuse/keeper/watchdog.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {
constexpr int kLookAtWorkerMs = 250;
constexpr Duration kLongestStandstill = 60s;
}  // namespace

Status Keeper::Run(Inheritance inheritance) {
  HoldFile(options_.key_file);
  TRY(WatchSignals());
  TRY(inheritance.fds.empty() ? MountAnew() : Inherit(std::move(inheritance)));
  on_usable_(std::move(to_attach_));
  while (!result_) {
    const SteadyTime before = std::chrono::steady_clock::now();
    Wait();
    const Duration waited = std::chrono::steady_clock::now() - before;
    OnSignals();
    const bool dead = worker_->IsDead();  // check before reading, or the worker's final messages could be missed
    while (const std::optional<Message> message = worker_->channel().Receive()) Hear(*message);
    if (!result_ && (dead || StandsStill(waited))) Restart();
    Accept();
    for (Peer& peer : peers_) Serve(peer);
    std::erase_if(peers_, [](const Channel& peer) { return !peer; });
    std::erase_if(unreaped_, [](pid_t pid) { return waitpid(pid, nullptr, WNOHANG) != 0; });
  }
  Finish();
  return *result_;
}

Status Keeper::WatchSignals() {
  // If SIGCHLD were ignored, a dead worker would be reaped at once, and another process could get its pid.
  std::signal(SIGCHLD, SIG_DFL);
  TRY_ASSIGN(signals_, CatchMountSignals());
  return {};
}

void Keeper::OnSignals() {
  signalfd_siginfo info;
  while (read(signals_.get(), &info, sizeof info) == sizeof info) {
    const auto signal = static_cast<int>(info.ssi_signo);
    if (AsksToUnmount(signal, options_)) {
      stop_signal_ = signal;
      if (worker_) worker_->channel().Send(word::kStop, std::to_string(signal));
      continue;
    }
    if (signal == SIGHUP) ReopenLog();
    if (worker_) kill(worker_->pid(), signal);
  }
}

Status Keeper::MountAnew() {
  if (!options_.socket.empty()) {
    // Listen once as a test, so that a wrong socket path fails before anything is mounted.
    TRY(Channel::Listen(options_.socket));
  }
  auto body = [this](Channel& keeper) { return MountProcess(options_, keeper).Mount(command_); };
  TRY_ASSIGN(worker_, Worker::Fork(body));
  Result<Message> serving = Await(*worker_, word::kServing, Duration::max());
  if (!serving && stop_signal_ != 0) _exit(128 + stop_signal_);
  if (!serving) return Fail(std::move(serving).error());
  device_ = serving->text;
  fds_ = std::move(serving->descriptors);
  if (fds_.empty()) return {};  // the worker reused an existing mount, which another process serves
  TRY(LockMount(true));
  // Start a watchdog process, which aborts the FUSE connection if this supervising process (the keeper) dies. Start
  // none with --socket, where another process may hold the connection open for the next keeper.
  if (options_.socket.empty() && !StartWatchdog(device_))
    LogInfo("there is no watchdog, as /sys/fs/fuse/connections is not mounted");
  return Announce();
}

Status Keeper::Announce() {
  Accept();
  if (options_.socket.empty()) return {};
  TRY_ASSIGN(by_path_, Channel::Listen(options_.socket));
  return {};
}

// Waits for a signal, a connection, a message or a short timeout. Does not poll /dev/fuse, because every FUSE request
// would then wake this process.
void Keeper::Wait() {
  std::vector<pollfd> wanted;
  for (int fd : {signals_.get(), by_device_.get(), by_path_.get(), worker_->channel().fd()})
    wanted.push_back({fd, POLLIN, 0});
  for (const Channel& peer : peers_) wanted.push_back({peer.fd(), POLLIN, 0});
  // This process listens on a socket that is named after the mount's device number. The process of an earlier mount
  // with that number may still hold the name, so until `by_device_` is listening, wake up early to retry, with
  // exponential backoff.
  listen_again_ms_ = std::min(2 * listen_again_ms_, kLookAtWorkerMs);
  poll(wanted.data(), wanted.size(), by_device_ ? kLookAtWorkerMs : listen_again_ms_);
}

// Returns whether the worker's event loop has stood still for too long, given that the keeper has just `watched` it.
// Time for which the keeper did not run either, as in a frozen container, does not count.
bool Keeper::StandsStill(Duration watched) {
  Duration& silence = worker_->silence();
  silence += std::min<Duration>(watched, std::chrono::milliseconds(2 * kLookAtWorkerMs));
  if (fds_.empty() || silence < kLongestStandstill) return false;
  LogError("{}: the mount's process {} has stood still for a minute", options_.mountpoint, worker_->pid());
  return true;
}

void Keeper::Hear(const Message& message) {
  if (message.word == word::kAlive) worker_->silence() = {};
  if (message.word == word::kEnded) result_ = DecodeStatus(message.text);
  if (message.word != word::kEnding) return;
  Accept();
  by_device_ = Descriptor();  // free the socket's name: the next mount may get the same device number
  by_path_ = Descriptor();
  fds_.clear();
}

void Keeper::Accept() {
  if (!by_device_ && !fds_.empty()) by_device_ = Channel::Listen(KeeperAddress(device_)).value_or(Descriptor());
  for (int listener : {by_device_.get(), by_path_.get()}) {
    while (Descriptor peer{accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)}) {
      if (IsTrusted(peer.get())) peers_.push_back({Channel(std::move(peer))});
      else Channel(std::move(peer)).Answer(Fail(ErrorCode::kNotPermitted, "the mount is another user's"));
    }
  }
}

void Keeper::Serve(Peer& peer) {
  std::optional<Message> message = peer.Receive();
  if (!message) return;
  if (message->word == word::kWatch) return void(peer.watches = true);
  if (!CameByPath(peer.fd()) && !IsUnconfined(peer.fd()))
    return peer.Answer(Fail(ErrorCode::kNotPermitted, "only its owner or root may do that, outside of a container"));
  if (const Status serving = CheckServing(); !serving) return peer.Answer(serving);
  const bool supervised = !options_.socket.empty();
  if (message->word == word::kHold && supervised) {
    peer.Send(word::kOk, {}, DescriptorsOf(fds_));
  } else if (message->word == word::kYield && supervised) {
    Yield(peer);
  } else if (message->word == word::kUpgrade && supervised) {
    peer.Answer(Fail(ErrorCode::kNotSupported, "it was mounted with --socket: upgrade the program that started it"));
  } else if (message->word == word::kUpgrade && message->descriptors.size() == 1) {
    Status upgraded = Upgrade(std::move(message->descriptors[0]));
    if (!upgraded && upgraded.error().message.empty()) upgraded.error().message = ToString(upgraded.error());
    if (!upgraded) LogWarning("{} was not upgraded: {}", options_.mountpoint, upgraded.error().message);
    peer.Answer(upgraded);
  } else {
    peer.Answer(Fail(ErrorCode::kUnknownMethod, "the mount's keeper does not know this request"));
  }
}

void Keeper::Finish() {
  worker_.reset();
  if (handed_over_) return;
  if (!fds_.empty()) AbortConnection(device_, options_.mountpoint, fds_[0].get());
  for (const Peer& peer : peers_) {
    if (peer.watches || !*result_) peer.Send(word::kEnded, EncodeStatus(*result_));
  }
}

}  // namespace shoal::fuse
