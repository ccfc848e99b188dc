#include "fuse/keeper/worker.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <thread>

#include "common/base/held_file.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// A killed worker process whose threads all sleep this long is taken to be stuck in the kernel, waiting for FUSE
// requests that only its successor can answer. Worker::End then stops waiting for it.
constexpr Duration kStuckAfter = 100ms;

bool IsDumpingCore(const std::string& status) { return status.contains("\nCoreDumping:\t1"); }

bool HasRunningThread(pid_t process) {
  std::error_code gone;
  for (std::filesystem::directory_iterator at(fmt::format("/proc/{}/task", process), gone), end; at != end;
       at.increment(gone)) {
    if (ReadProcStatus(static_cast<uint32_t>(std::stoul(at->path().filename()))).contains("\nState:\tR")) return true;
  }
  return false;
}

}  // namespace

Result<std::unique_ptr<Worker>> Worker::Fork(const Body& body) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
    return Fail(ErrnoError(errno, "socketpair"));
  Channel here{Descriptor(ends[0])}, there{Descriptor(ends[1])};
  const pid_t keeper = getpid();
  std::fflush(nullptr);
  const pid_t child = fork();
  if (child < 0) return Fail(ErrnoError(errno, "fork"));
  if (child > 0) return std::make_unique<Worker>(child, std::move(here));
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != keeper) _exit(1);
  here = Channel();
  ExitWorker(there, body(there));
}

Result<std::unique_ptr<Worker>> Worker::Execute(const Descriptor& program, const MountOptions& options) {
  auto worker = Fork([&](Channel& keeper) -> Status {
    dup2(keeper.fd(), STDIN_FILENO);
    BequeathHeldFiles();
    std::string name = "shoal", verb = kWorkerVerb, shown = options.mountpoint;
    char* const arguments[] = {name.data(), verb.data(), shown.data(), nullptr};
    fexecve(program.get(), arguments, environ);
    return Fail(ErrnoError(errno, "running the program"));
  });
  if (worker) (*worker)->channel().Send(word::kOptions, EncodeOptions(options));
  return worker;
}

bool Worker::IsDead() const {
  const std::string status = ReadProcStatus(static_cast<uint32_t>(pid_));
  return !channel_ || status.contains("\nState:\tZ") || IsDumpingCore(status);
}

std::optional<int> Worker::End() {
  if (std::exchange(ended_, true)) return status_;
  if (!IsDumpingCore(ReadProcStatus(static_cast<uint32_t>(pid_)))) kill(pid_, SIGKILL);
  for (Duration asleep = 0s; asleep < kStuckAfter; asleep = HasRunningThread(pid_) ? 0s : asleep + 1ms) {
    if (int status = 0; waitpid(pid_, &status, WNOHANG) == pid_) return status_ = status;
    std::this_thread::sleep_for(1ms);
  }
  return status_;
}

std::string DescribeEnd(std::optional<int> status) {
  if (!status) return "has died";
  if (WIFSIGNALED(*status)) return fmt::format("was killed by signal {}", WTERMSIG(*status));
  return fmt::format("has exited with status {}", WEXITSTATUS(*status));
}

}  // namespace shoal::fuse
