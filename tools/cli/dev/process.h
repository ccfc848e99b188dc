// Processes of a cluster on this machine: started as daemons, found by their pid files, ended.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "common/cluster/states.h"
#include "common/daemon/child.h"
#include "common/os/descriptor.h"
#include "tools/cli/dev/layout.h"

namespace shoal::cli::dev {

// Runs a program that goes into the background by itself, and waits until it says it is ready. Result and error are
// what it printed. Settings in the environment are not passed on to it. `name` and `log` are what is said while it
// takes long.
Result<std::string> RunToReady(const std::vector<std::string>& command, Duration timeout, const std::string& name,
                               const std::string& log);

// The process of a server or of the mount, if it runs.
std::optional<pid_t> Running(const Layout& layout, const std::string& name);
enum class ProcessState {
  kRunning,
  kFrozen,  // stopped by a signal
  kNotRunning,
};
constexpr auto WordsOf(ProcessState) {
  using enum ProcessState;
  return std::to_array<Named<ProcessState>>({{kRunning, "running"}, {kFrozen, "frozen"}, {kNotRunning, "not running"}});
}
ProcessState StateOfProcess(std::optional<pid_t> pid);
// Whether it is a metaserver that knows that it is a member no more. It joins again when its directory is gone.
bool WasRemoved(const Layout& layout, const Server& server);
// Whether the mount point is one (of whatever process, living or dead).
bool IsMounted(const std::string& path);

// Starts what does not run of the servers; gives the names of those. Where another process has taken a port, it chooses
// another one; but not for the metaserver of an existing cluster, which mounts know by its address. With an error, some
// may have been started.
Result<std::vector<std::string>> StartServers(Layout& layout);
// The same for the gateway, which needs a cluster that serves; true if it was started.
Result<bool> StartGateway(Layout& layout);
// With its number, the name of a process that still ran when its mount was gone here and a new one was made.
inline const std::string kOldMount = "mount-";
// Mounts if it is not; true if it did.
Result<bool> StartMount(const Layout& layout);

// The process that holds the pid file of a server or of the mount when this is made, if any. One thread.
class ServerProcess {
 public:
  ServerProcess(const Layout& layout, std::string name);
  // SIGTERM (and SIGCONT), waits, at last SIGKILL. True if it ran. Returns when the process has exited and so closed
  // all its files; before Linux 5.3, when it has released its pid file, which is a moment earlier.
  Result<bool> End(Duration patience) const;

 private:
  bool AwaitExit(Duration timeout) const;

  const std::string name_;
  const std::string pid_file_;
  const std::optional<pid_t> pid_;
  const Descriptor process_;  // a pidfd; none: the kernel gave none
};

// The last lines of a server's log, the newest last; "" if there are none.
std::string LastLines(const Layout& layout, const std::string& name, size_t lines);
// Waits until a write with all copies works. Ends at once, and says why, when a server ends meanwhile, or when the
// servers are full (kNoSpace).
Status AwaitWritable(const Layout& layout, Duration timeout);

}  // namespace shoal::cli::dev
