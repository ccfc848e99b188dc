// shoal-etcd: runs the etcd that the metaserver of this machine asks for (etcd_directory.h).
#include <fmt/format.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <sstream>
#include <thread>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/daemon/child.h"
#include "common/daemon/daemon.h"
#include "common/daemon/server_main.h"
#include "common/os/files.h"
#include "metaserver/standby/etcd_directory.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kLookEvery = 100ms, kStartAgain = 1s;

Result<std::string> FindEtcd(const std::string& program) {
  const char* path = getenv("PATH");
  std::istringstream folders(path ? path : "/usr/bin");
  for (std::string folder; !program.contains('/') && std::getline(folders, folder, ':');) {
    if (const std::string file = fmt::format("{}/{}", folder, program); access(file.c_str(), X_OK) == 0)
      return AbsolutePath(file);
  }
  if (program.contains('/') && access(program.c_str(), X_OK) == 0) return AbsolutePath(program);
  return Fail(
      ErrorCode::kNotFound,
      fmt::format("the program {} was not found: install the package etcd-server, or name it with --etcd", program));
}

// Returns `program`, or an error if it is an etcd before 3.4, which would start but lacks learners. Accepts a program
// that prints no version.
Result<std::string> RefuseIfOld(const std::string& program) {
  // An empty environment, as etcd takes its ETCD_* variables for settings.
  const std::string told = RunChild({"env", "-i", program, "--version"}, 5s, program).value_or("");
  for (const std::string old : {"2", "3.0", "3.1", "3.2", "3.3"}) {
    if (!told.contains("etcd Version: " + old + ".")) continue;
    return Fail(
        ErrorCode::kNotSupported,
        fmt::format("{} is etcd {}, which is too old: install etcd 3.5, and name it with --etcd", program, old));
  }
  return program;
}

// Starts, restarts and stops the etcd process as the files in its directory demand. Runs on main's loop. Errors in the
// directory are logged and retried.
class Supervisor {
 public:
  Supervisor(EventLoop& loop, EtcdDirectory directory, std::string program)
      : loop_(loop), directory_(std::move(directory)), program_(std::move(program)) {}
  ~Supervisor() { Kill(); }

  // Creates the directory and locks its pid file. Does so again if somebody has deleted the directory.
  Status Own() {
    if (owned_ && access(directory_.PidPath().c_str(), F_OK) == 0) return {};
    TRY(MakeDirectories(RealFiles(), directory_.path()));
    TRY_ASSIGN(const std::vector<std::string> names, RealFiles().List(directory_.path()));
    for (const std::string& name : names) {
      if (EtcdDirectory::IsOurs(name)) continue;
      return Fail(ErrorCode::kNotEmpty, fmt::format("{} contains other files (\"{}\"): name an empty or new directory",
                                                    directory_.path(), name));
    }
    // Make the directory private, because anyone who can reach the sockets can write to etcd.
    if (chmod(directory_.path().c_str(), 0700) != 0) return Fail(ErrnoError(errno, directory_.path()));
    Result<PidFile> taken = PidFile::Take(directory_.PidPath());
    // Retry, because the metaserver locks the file for an instant whenever it checks whether this program runs.
    for (int tries = 1; !taken && tries < 5; ++tries) {
      std::this_thread::sleep_for(10ms);
      taken = PidFile::Take(directory_.PidPath());
    }
    TRY_ASSIGN(owned_, std::move(taken));
    return {};
  }

  void Watch() {
    const Status looked = Look();
    if (!looked) LogError("{}", looked.error().message);
    timer_ = loop_.RunAfter(looked ? kLookEvery : kStartAgain, [this] { Watch(); });
  }

 private:
  Status Look() {
    TRY(Own());
    if (int status = 0; child_ != 0 && waitpid(child_, &status, WNOHANG) == child_) {
      LogWarning("etcd has ended: {} {}", WIFEXITED(status) ? "exit status" : "signal",
                 WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
      child_ = 0;
    }
    const EtcdDirectory::State state = directory_.Look();
    if (state == EtcdDirectory::State::kNone || state == EtcdDirectory::State::kOrdered) Kill();
    if (state == EtcdDirectory::State::kNone) return {};
    if (state == EtcdDirectory::State::kOrdered) {
      TRY(directory_.TakeOrder());
      started_ = {};
    }
    if (child_ == 0 && Now() - started_ >= kStartAgain) return Start();
    return directory_.NoteStart();
  }

  Status Start() {
    started_ = Now();
    TRY(directory_.DeleteSockets());
    const pid_t child = fork();
    if (child < 0) return Fail(ErrnoError(errno, "starting etcd"));
    if (child == 0) {
      sigset_t none;
      sigemptyset(&none);
      sigprocmask(SIG_SETMASK, &none, nullptr);
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      umask(0077);
      if (chdir(directory_.path().c_str()) == 0) {
        // Give etcd a clean environment, without the caller's variables or systemd's notification socket.
        const char* const settings[] = {
#ifdef __aarch64__
            "ETCD_UNSUPPORTED_ARCH=arm64",  // without this, etcd 3.4 refuses to run on ARM
#endif
            nullptr};
        execle(program_.c_str(), "etcd", "--config-file", EtcdDirectory::kConfigName, nullptr, settings);
      }
      _exit(127);
    }
    child_ = child;
    LogInfo("etcd runs as process {}", child);
    return {};
  }

  // Stops etcd with SIGKILL. That is safe, as it has synced all that it acknowledged, and a clean shutdown would wait
  // seconds for unreachable members.
  void Kill() {
    if (child_ == 0) return;
    kill(child_, SIGKILL);
    waitpid(std::exchange(child_, 0), nullptr, 0);
    LogInfo("etcd is stopped");
  }

  EventLoop& loop_;
  const EtcdDirectory directory_;
  const std::string program_;
  std::optional<PidFile> owned_;
  pid_t child_ = 0;
  SteadyTime started_{};
  std::unique_ptr<EventLoop::Timer> timer_;
};

int Main(int argc, char** argv) {
  std::string data = kEtcdDirectory, etcd = "etcd", pid_path;
  LogOptions log;
  bool background = false;
  Options options("shoal-etcd", "Runs the etcd by which standby metaservers agree on who leads.", "SHOAL_ETCD_");
  options.Text("data", &data, "Directory of its data and sockets: what --etcd-data of shoal-metaserver names", "DIR");
  options.Text("etcd", &etcd, "The program, of version 3.4 or later", "FILE");
  options.Text("log-file", &log.file, "Log file, reopened on SIGHUP (default: standard error)", "FILE");
  options.Text("pid-file", &pid_path, "Write the process id to FILE, and keep it locked", "FILE");
  options.Flag("d,daemon", &background, "Run in the background");
  options.Epilogue(
      "Run it beside each metaserver, as the same user. It starts etcd when the metaserver has standbys or is one, with "
      "the settings that the metaserver writes. That etcd opens no port.");
  if (const ParseOutcome outcome = options.ParseOrExplain(argc, argv); !outcome.run) return outcome.exit_code;
  for (std::string* path : {&data, &log.file, &pid_path}) *path = AbsolutePath(*path);
  Result<std::string> program = FindEtcd(etcd);
  if (program) program = RefuseIfOld(*program);
  if (!program) return fmt::print(stderr, "shoal-etcd: {}\n", program.error().message), 2;
  auto daemon = Daemon::Start("shoal-etcd", !background);
  if (!daemon) return fmt::print(stderr, "shoal-etcd: {}\n", daemon.error().message), 1;
  Signals signals;
  if (const Status started = StartLog(log); !started) return (*daemon)->Failed(started.error());
  const Result<PidFile> pid_file = pid_path.empty() ? PidFile() : PidFile::Take(pid_path);
  if (!pid_file) return (*daemon)->Failed(pid_file.error());
  EventLoop loop("main", Duration::zero());
  Supervisor supervisor(loop, EtcdDirectory(data), *program);
  if (const Status owned = supervisor.Own(); !owned) return (*daemon)->Failed(owned.error());
  signals.Attach(
      loop, [&loop](int) { loop.Stop(); }, ReopenLog);
  (*daemon)->Ready(log.file);
  loop.Post([&supervisor] { supervisor.Watch(); });
  loop.Run();
  return 0;
}

}  // namespace
}  // namespace shoal::meta::standby

int main(int argc, char** argv) { return shoal::meta::standby::Main(argc, argv); }
