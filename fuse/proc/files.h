// Reads from /proc what FUSE does not tell about a process. Any such read may wait for that process, which may be
// waiting for the mount. So the mount's event loop calls these functions only through ProcessReader.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/base/attr.h"
#include "common/os/mount_info.h"
#include "fuse/proc/system_call.h"

namespace shoal::fuse {

// Returns "/proc/PID" for each process.
std::vector<std::string> Processes();
// Returns the id in such a path.
uint32_t ParsePid(const std::string& process);
// Reads the groups and capabilities of the thread `thread`, for which the kernel has sent a request as `uid`
// and `gid`. A thread that is gone gets no groups. Root needs neither, so only its process is read.
client::Cred ReadCred(uint32_t uid, uint32_t gid, uint32_t thread);
// Returns the credentials of a caller whose groups and capabilities only the kernel knows. Reads nothing.
client::Cred UnseenCred(uint32_t uid, uint32_t gid);
// Reads the uid, gid and groups of process `pid` from /proc. Returns nullopt if the process is gone.
std::optional<client::Cred> ReadCredOf(uint32_t pid);
// Returns the group ids on the "Groups:" line of the /proc/PID/status text `status`.
std::vector<uint32_t> ParseGroups(std::string_view status);
// Parses the text of /proc/PID/uid_map or gid_map. Returns two numbers for each range: its first id outside the
// namespace, and its length.
std::vector<uint32_t> ParseMap(const std::string& map);
// Returns whether the /proc/PID/status text `status` shows a pending SIGKILL. The kernel shows that for other fatal
// signals too.
bool ParseKillPending(std::string_view status);
// Returns the contents of /proc/`pid`/`file`, or "" if it can't be read, as when the process is gone. `pid` may be a
// thread id.
std::string ReadProc(uint32_t pid, const char* file);
std::string ReadProcStatus(uint32_t pid);
// Returns the mounts of Shoal through which the process has a file with this inode number open. It sends them no
// request. The result may be empty if the process sees only one device of Shoal, and is so before Linux 5.14, where
// /proc does not tell the number.
std::vector<MountEntry> MountsWithOpenInode(uint32_t pid, uint64_t inode);
// Returns the CPU time in nanoseconds of a thread that is running or runnable, or 0 if the kernel doesn't count it.
// Returns nullopt if the thread is sleeping, gone or not visible.
std::optional<uint64_t> RunTime(uint32_t thread);
// Returns whether the thread sleeps on the lock of a page. Returns false if the kernel does not tell.
bool WaitsForPage(uint32_t thread);
// Returns the system call in which the thread waits for its FUSE request.
SystemCall ReadSystemCall(uint32_t thread);
// Returns the letter of the thread's state in the /proc/PID/stat text `stat`, or nullopt if that is empty.
std::optional<char> ParseState(std::string_view stat);

}  // namespace shoal::fuse
