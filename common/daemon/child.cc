#include "common/daemon/child.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <thread>

#include "common/daemon/config.h"
#include "common/os/descriptor.h"

namespace shoal {
namespace {

constexpr size_t kMaxChildOutput = 1 << 20;

// Returns the environment without SHOAL_* variables, so that the child uses only its cluster's configuration files.
// SHOAL_PROCESSORS is kept, since it describes the machine.
std::vector<char*> CleanEnvironment() {
  std::vector<char*> kept;
  for (char** variable = environ; *variable; ++variable) {
    const std::string_view text = *variable;
    if (!text.starts_with("SHOAL_") || text.starts_with("SHOAL_PROCESSORS=")) kept.push_back(*variable);
  }
  kept.push_back(nullptr);
  return kept;
}

Result<pid_t> Spawn(const std::vector<std::string>& command, int input, int output) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input, 0);
  posix_spawn_file_actions_adddup2(&actions, output, 1);
  posix_spawn_file_actions_adddup2(&actions, output, 2);
  // Close all other descriptors, so that a long-running server does not keep the caller's locks and pipes open.
  std::error_code unlisted;
  for (const auto& open : std::filesystem::directory_iterator("/proc/self/fd", unlisted)) {
    if (const int fd = std::stoi(open.path().filename()); fd > STDERR_FILENO)
      posix_spawn_file_actions_addclose(&actions, fd);
  }
  std::vector<char*> arguments;
  arguments.reserve(command.size() + 1);
  for (const std::string& a : command) arguments.push_back(const_cast<char*>(a.c_str()));
  arguments.push_back(nullptr);
  std::vector<char*> environment = CleanEnvironment();
  pid_t pid = 0;
  int error = posix_spawnp(&pid, arguments[0], &actions, nullptr, arguments.data(), environment.data());
  posix_spawn_file_actions_destroy(&actions);
  if (error) return Fail(ErrnoError(error, "can't run " + command[0]));
  return pid;
}

// The exit status and the output of a child process.
struct Ending {
  std::optional<int> status;  // from waitpid; nullopt if the child was still running at the timeout
  std::string output;
};

// Collects the child's output until it exits or `waiting` times out. Does not wait for EOF, since a background process
// of the child may keep the pipe open forever.
Ending AwaitEnd(pid_t pid, int output, ProgressTimeout waiting, const std::string& what) {
  Ending ending;
  fcntl(output, F_SETFL, O_NONBLOCK);
  auto drain = [&] {
    char bytes[1024];
    // Read and discard what exceeds the limit, or the child would block on the full pipe. Bound each round, so that
    // endless output can't outlast the timeout.
    ssize_t n = 0;
    for (size_t round = 0; round < kMaxChildOutput && (n = read(output, bytes, sizeof bytes)) > 0; round += n) {
      if (ending.output.size() < kMaxChildOutput) ending.output.append(bytes, n);
    }
  };
  for (;;) {
    int status = 0;
    pid_t done = waitpid(pid, &status, WNOHANG);
    drain();
    if (done == pid) ending.status = status;
    if (done == pid || (done < 0 && errno != EINTR) || waiting.over()) break;
    waiting.Say([&] { return what; });
    pollfd wait{output, POLLIN, 0};
    poll(&wait, 1, 5);
    if (wait.revents != 0) std::this_thread::sleep_for(1ms);
  }
  while (!ending.output.empty() && ending.output.back() == '\n') ending.output.pop_back();
  return ending;
}

}  // namespace

void ProgressTimeout::Say(const std::function<std::string()>& what) {
  if (waited() < next_) return;
  auto seconds = std::chrono::duration_cast<std::chrono::seconds>(waited());
  fmt::print(stderr, "waiting for {} ({})\n", what(), FormatDuration(seconds));
  next_ = waited() + 10s;
}

std::string Program(const std::string& name) {
  std::error_code error;
  auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  return error ? name : (self.parent_path() / name).string();
}

Result<std::string> RunChild(const std::vector<std::string>& command, Duration timeout, const std::string& what,
                             const std::string& input) {
  const Descriptor given(input.empty() ? open("/dev/null", O_RDONLY | O_CLOEXEC) : memfd_create("input", MFD_CLOEXEC));
  if (!given || (!input.empty() && pwrite(given.get(), input.data(), input.size(), 0) != std::ssize(input)))
    return Fail(ErrnoError(errno, "can't make the input of " + command[0]));
  // A SIGCHLD that this process has inherited as ignored would make the kernel discard the exit status.
  if (struct sigaction now{}; sigaction(SIGCHLD, nullptr, &now) == 0 && now.sa_handler == SIG_IGN)
    std::signal(SIGCHLD, SIG_DFL);
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return Fail(ErrnoError(errno, "pipe"));
  const Descriptor output(ends[0]);
  TRY_ASSIGN(const pid_t pid, Spawn(command, given.get(), Descriptor(ends[1]).get()));
  Ending ending = AwaitEnd(pid, output.get(), ProgressTimeout(timeout), what);
  if (!ending.status) {
    for (const int how : {SIGTERM, SIGKILL}) {
      kill(pid, how);
      if (AwaitEnd(pid, output.get(), ProgressTimeout(1s), what).status) break;
    }
    return Fail(ErrorCode::kTimeout, fmt::format("{} took longer than {}", command[0], FormatDuration(timeout)));
  }
  const int status = WIFEXITED(*ending.status) ? WEXITSTATUS(*ending.status) : 128 + WTERMSIG(*ending.status);
  if (status == 0) return ending.output;
  if (ending.output.empty()) ending.output = fmt::format("{} exited with status {}", command[0], status);
  return Fail(ErrorCode::kInternal, ending.output);
}

}  // namespace shoal
