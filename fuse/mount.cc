// The body of `shoal mount`: checks, the daemon, and what the command waits for.
#include "fuse/mount.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <thread>

#include "common/base/held_file.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/daemon/daemon.h"
#include "fuse/keeper/keeper.h"
#include "fuse/keeper/mount_process.h"
#include "fuse/mounting/attach.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/mounting/remount.h"
#include "fuse/systemd/units.h"

namespace shoal::fuse {
namespace {

constexpr int kHintAfterMs = 3000;
constexpr int kTries = 3;  // to mount what the process of others serves: that may just have ended

std::string Absolute(const std::string& path) {
  if (path.empty() || path.starts_with('/')) return path;
  std::error_code ignore;
  return std::filesystem::absolute(path, ignore).lexically_normal().string();
}

Status CheckMountpoint(const MountOptions& options) {
  const std::string& where = options.mountpoint;
  auto mount = FindMount(where);
  if (mount && mount->is_shoal()) AbortIfKilled(*mount);
  if (IsDeadMount(where)) {
    mount = FindMount(where);
    if (mount && mount->is_shoal()) {
      std::fprintf(stderr, "Removing a dead mount from %s\n", Printable(where).c_str());
      TRY(TakeMountAway(where, true));
    }
  }
  struct stat st;
  if (stat(where.c_str(), &st) != 0) {
    int error = errno;
    std::string next = error == ENOENT ? "; create it with mkdir -p" : "";
    return Fail(ErrorFromErrno(error), "mount point " + where + ": " + std::strerror(error) + next);
  }
  if (!S_ISDIR(st.st_mode)) return Fail(ErrorCode::kNotDirectory, "mount point " + where + " is not a directory");
  mount = FindMount(where);
  if (mount && mount->is_shoal()) {
    return Fail(ErrorCode::kBusy, where + " already has Shoal mounted (" + mount->source +
                                      "); unmount it first with `shoal umount " + Quoted(where) + "`");
  }
  return {};
}

// Looks at no disk, since that may hang.
Status PrepareCache(MountOptions& options) {
  if (options.cache.empty() != (options.cache_size == 0)) {
    return Fail(ErrorCode::kInvalidArgument,
                "the mount options 'cache' and 'cache_size' need each other: write -o cache=DIR,cache_size=800G");
  }
  if (options.cache.empty()) return {};
  options.cache = std::filesystem::path(Absolute(options.cache)).lexically_normal().string();
  if (options.cache.size() > 1 && options.cache.ends_with('/')) options.cache.pop_back();
  std::vector<std::string> places{options.mountpoint};
  for (const MountEntry& mount : ReadMountTable()) {
    if (mount.is_shoal()) places.push_back(mount.mountpoint);
  }
  for (const std::string& place : places) {
    if (!(options.cache + "/").starts_with(place + "/")) continue;
    return Fail(ErrorCode::kInvalidArgument, "the cache directory " + options.cache + " lies below the mount point " +
                                                 place + ": name a directory on a disk of this machine");
  }
  return {};
}

uint64_t NamespaceOf(const std::string& kind) {
  struct stat st {};
  return stat(("/proc/self/ns/" + kind).c_str(), &st) == 0 ? st.st_ino : 0;
}

// The end of a container kills all its processes at once, and a batch system does the same to a user's job. Neither
// sends a request first, so only a close that waits can keep such a job's files.
bool MayDieWithItsJob(const MountOptions& options) {
  constexpr uint64_t kFirstPidNamespace = 0xEFFFFFFC, kFirstUserNamespace = 0xEFFFFFFD;  // include/linux/proc_ns.h
  if (!options.socket.empty()) return false;  // a supervisor runs it for other containers, as in Kubernetes
  // Each test has a pid namespace of its own, which stands for a machine.
  const char* of_test = std::getenv("SHOAL_TEST_PID_NAMESPACE");
  if (of_test && of_test == std::to_string(NamespaceOf("pid"))) return false;
  return geteuid() != 0 || NamespaceOf("pid") != kFirstPidNamespace || NamespaceOf("user") != kFirstUserNamespace;
}

Result<MountOptions> Prepare(const MountOptions& given) {
  MountOptions options = given;
  options.flush_on_close = given.flush_on_close.value_or(MayDieWithItsJob(given));
  if (!options.socket.empty()) options.share = false;  // the supervisor decides which containers see it
  if (options.meta.empty()) {
    return Fail(
        ErrorCode::kInvalidArgument,
        "no metaserver was given: write HOST[:PORT] before the mount point, or set meta= in /etc/shoal/client.conf");
  }
  if (options.key_file.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "no key file was given: use --key FILE, or set key= in the client configuration");
  }
  TRY_ASSIGN(options.mountpoint, AbsolutePath(options.mountpoint));
  options.key_file = Absolute(options.key_file);
  options.config = Absolute(options.config);
  options.log_file = Absolute(options.log_file);
  options.pid_file = Absolute(options.pid_file);
  TRY(PrepareCache(options));
  return options;
}

// The keeper of a mount that has just been unmounted may not have ended yet.
Result<PidFile> TakePidFile(const std::string& path) {
  if (path.empty()) return PidFile();
  for (Duration waited = 0s;; waited += 10ms) {
    Result<PidFile> taken = PidFile::Take(path);
    if (taken || taken.error().code != ErrorCode::kBusy || waited >= 2s) return taken;
    std::this_thread::sleep_for(10ms);
  }
}

bool IsAutomounted(const std::string& mountpoint) {
  const Descriptor place(open(mountpoint.c_str(), O_PATH | O_CLOEXEC));
  struct statfs fs {};
  return fstatfs(place.get(), &fs) == 0 && fs.f_type == AUTOFS_SUPER_MAGIC;
}

bool LeavesCaller(MountCaller caller) { return caller == MountCaller::kMountUnit || caller == MountCaller::kOther; }

// One that is opened again on SIGHUP.
Status StartHeldLog(const std::string& path, const std::string& level) {
  TRY(StartLog({HeldPath(path), level}));
  HoldFile(path);
  return {};
}

// For a process of a mount: starts the log that the options ask for. A daemon without any runs all the same.
Status StartMountLog(const MountOptions& options) {
  if (!options.log_file.empty()) return StartHeldLog(options.log_file, options.log_level);
  if (options.foreground) return StartLog({"", options.log_level});
  std::string path = DefaultMountLog(options.mountpoint, geteuid() == 0);
  std::error_code ignore;
  if (!path.empty()) std::filesystem::create_directories(std::filesystem::path(HeldPath(path)).parent_path(), ignore);
  if (!path.empty() && StartHeldLog(path, options.log_level)) return {};
  return StartLog({"/dev/null", options.log_level});
}

Status RunExecuted(Channel& keeper, const Message& first) {
  prctl(PR_SET_NAME, "shoal");  // fexecve(3) may have named it after a descriptor
  TRY_ASSIGN(const MountOptions options, DecodeOptions(first.text));
  InheritHeldFiles();
  TRY(StartMountLog(options));
  return MountProcess(options, keeper).Succeed();
}

// What the daemon tells the command.
void Tell(int socket, const Status& status) { SendDescriptor(socket, EncodeStatus(status), -1); }
void Tell(int socket, const Attachment& attachment) {
  SendDescriptor(socket, EncodeStatus({}) + static_cast<char>(attachment.place) + attachment.device,
                 attachment.descriptor.get());
}

[[noreturn]] void RunDaemon(const MountOptions& options, MountCaller caller, int socket) {
  // Until it is mounted, autofs lets only its daemon's process group at the directory.
  if (!IsAutomounted(options.mountpoint)) setsid();
  CloseInherited();
  if (chdir("/") != 0) _exit(1);
  Status log = StartMountLog(options);
  if (!log) {
    Tell(socket, log);
    _exit(1);
  }
  if (LeavesCaller(caller)) MoveToScope(getpid(), options.mountpoint);
  bool usable = false;
  Status result;
  if (auto pid_file = TakePidFile(options.pid_file); !pid_file) {
    result = Fail(std::move(pid_file).error());
  } else {
    auto on_usable = [&](Attachment attachment) {
      usable = true;
      LeaveTerminal();
      Tell(socket, attachment);
      if (!attachment.descriptor) shutdown(socket, SHUT_RDWR);
    };
    result = Keeper(options, on_usable, socket).Run(Inheritance());
  }
  if (!usable)
    Tell(socket, result ? Fail(ErrorCode::kInternal, "the mount process exited before the mount was usable") : result);
  std::fflush(nullptr);
  _exit(result ? 0 : 1);
}

// Waits for what the daemon tells, and gives what came with it.
Result<Attachment> WaitForDaemon(const MountOptions& options, MountCaller caller, int socket, pid_t child) {
  std::string text;
  Descriptor fuse;
  bool hinted = false;
  for (;;) {
    pollfd wanted{socket, POLLIN, 0};
    int n = poll(&wanted, 1, hinted ? -1 : kHintAfterMs);
    if (n < 0 && errno == EINTR) continue;
    if (n == 0) {
      hinted = true;
      if (caller == MountCaller::kMountUnit && !IsAutomounted(options.mountpoint)) RetryMountUnit(options.mountpoint);
      auto seconds = std::chrono::duration_cast<std::chrono::seconds>(options.timeout).count();
      std::fprintf(stderr, "Waiting for the metaserver at %s (for up to %lld s; Ctrl-C cancels)\n",
                   AddressList(options, ", ").c_str(), static_cast<long long>(seconds));
      std::error_code ignore;
      if (options.fsname.empty() && std::filesystem::is_directory(options.subdir, ignore)) {
        std::fprintf(stderr, "%s is taken for a directory of the cluster, not this machine. ",
                     Printable(options.subdir).c_str());
        std::fprintf(stderr, "To mount the cluster: shoal mount HOST[:PORT] %s\n", Quoted(options.mountpoint).c_str());
      }
      continue;
    }
    char part[1024];
    ssize_t got = ReceiveDescriptor(socket, part, sizeof part, 0, &fuse);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) break;
    text.append(part, static_cast<size_t>(got));
    if (text.starts_with("0 ")) return Attachment{std::move(fuse), static_cast<Place>(text[2]), text.substr(3)};
  }
  int status = 0;
  waitpid(child, &status, 0);
  if (text.empty()) {
    return Fail(ErrorCode::kInternal, "the mount process exited unexpectedly (status " + std::to_string(status) +
                                          "); run it with -f to see why");
  }
  return Fail(DecodeStatus(text).error());
}

Status RunInForeground(const MountOptions& options, MountCaller caller, Inheritance inheritance) {
  TRY(StartMountLog(options));
  TRY_ASSIGN(PidFile pid_file, TakePidFile(options.pid_file));
  if (LeavesCaller(caller)) MoveToScope(getpid(), options.mountpoint);
  auto on_usable = [&options, caller](Attachment) {
    if (LeavesCaller(caller)) ApplyOrder(options.mountpoint);
    if (!options.socket.empty()) std::puts("ready");
    std::fflush(stdout);
  };
  return Keeper(options, on_usable, -1).Run(std::move(inheritance));
}

// `again`: the daemon has found a file system, and this could not mount it.
Status TryInBackground(const MountOptions& options, MountCaller caller, bool* again) {
  int sockets[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0) return Fail(ErrnoError(errno, "socketpair"));
  std::fflush(nullptr);
  pid_t child = fork();
  if (child < 0) return Fail(ErrnoError(errno, "fork"));
  if (child == 0) {
    close(sockets[0]);
    RunDaemon(options, caller, sockets[1]);
  }
  close(sockets[1]);
  const Descriptor waiting(sockets[0]);  // the daemon goes by its end
  TRY_ASSIGN(Attachment attachment, WaitForDaemon(options, caller, waiting.get(), child));
  if (!attachment.descriptor) return {};
  Status attached = Attach(std::move(attachment), options);
  *again = !attached;
  return attached;
}

Status RunInBackground(MountOptions options, MountCaller caller) {
  if (caller == MountCaller::kSupervisor) options.why_not_shared = "a service supervises it";
  // The unit's own time limit counts.
  const bool endless = caller == MountCaller::kMountUnit && options.timeout == kMountTimeout;
  for (int failures = 0;;) {
    bool again = false;
    const Status status = TryInBackground(options, caller, &again);
    if (!status && !again && endless && status.error().code == ErrorCode::kTimeout) continue;
    TRY(again ? Status() : status);
    if (!again) break;
    options.warned = true;
    if (++failures < kTries) continue;
    options.attach = false;  // the process mounts by itself, which works or says what is wrong
    options.why_not_shared = "that has failed (" + status.error().message + ")";
  }
  if (LeavesCaller(caller)) ApplyOrder(options.mountpoint);
  // libfuse doesn't know the word, and the kernel asks the mount while it changes that.
  return options.nosymfollow ? Remount(options.mountpoint, "nosymfollow") : Status();
}

}  // namespace

Status RunMount(const MountOptions& given) {
  TRY_ASSIGN(const MountOptions options, Prepare(given));
  TRY_ASSIGN(Inheritance inheritance, FindInheritance(options));
  if (inheritance.fds.empty()) {
    TRY(CheckMountpoint(options));
  }
  TRY(ClusterKey::Load(options.key_file));
  if (options.nosymfollow && (options.foreground || geteuid() != 0))
    return Fail(ErrorCode::kInvalidArgument, "mount option 'nosymfollow' takes root, and a mount in the background");
  const MountCaller caller = FindCaller(options);
  if (caller == MountCaller::kOther) PrepareOrder(options.mountpoint);
  Status status =
      options.foreground ? RunInForeground(options, caller, std::move(inheritance)) : RunInBackground(options, caller);
  if (caller == MountCaller::kOther && !FindMount(options.mountpoint)) ForgetOrder(options.mountpoint);
  return status;
}

void RunWorker() {
  Channel keeper{Descriptor(STDIN_FILENO)};
  const std::optional<Message> first = keeper.Receive(10s);
  if (first && first->word == word::kOptions) ExitWorker(keeper, RunExecuted(keeper, *first));
}

}  // namespace shoal::fuse
