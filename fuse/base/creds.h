// Reads from /proc what FUSE does not tell about a calling process, such as its groups and capabilities.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"

namespace shoal::fuse {

using CredPtr = std::shared_ptr<const client::Cred>;

// Caches the credentials of the processes that use a mount. FUSE supplies only uid, gid and pid, so groups and
// capabilities are read from /proc (22 us). They are cached for a second, and read again if a request is denied. For a
// process that may have capabilities they are read for each request, since it can enable or disable them at any moment.
// Owner: MountFs; runs on the mount's event loop.
class CredCache {
 public:
  using Clock = std::chrono::steady_clock;
  using Read = std::function<client::Cred(uint32_t uid, uint32_t gid, uint32_t pid)>;
  static constexpr auto kTimeToLive = std::chrono::seconds(1);
  static constexpr size_t kMaxEntries = 4096;

  CredCache();
  explicit CredCache(Read read);  // for tests

  // Returns the credentials of the caller `pid`. For root, /proc is not read, since root needs no groups or
  // capabilities.
  CredPtr Get(uint32_t uid, uint32_t gid, uint32_t pid, Clock::time_point now);
  // Reads the credentials of a process again after its request was denied, since it may have changed its groups or run
  // another program. Returns null if they have not changed or can't be read.
  CredPtr Renew(const client::Cred& refused, Clock::time_point now);
  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    CredPtr cred;
    Clock::time_point read_at;
  };
  CredPtr Keep(uint32_t pid, client::Cred cred, Clock::time_point now);
  void Shrink(Clock::time_point now);

  Read read_;
  CredPtr root_;
  std::unordered_map<uint32_t, Entry> entries_;  // by pid
};

// Reads the groups and capabilities of the process or thread `pid`, for which the kernel has sent a request as `uid`
// and `gid`. A process that is gone gets no groups.
client::Cred ReadCred(uint32_t uid, uint32_t gid, uint32_t pid);
// Reads the uid, gid and groups of process `pid` from /proc. Returns nullopt if the process is gone.
std::optional<client::Cred> ReadCredOf(uint32_t pid);
// Returns the credentials that the mount tries, in order, when it accesses an inode on behalf of `user`: that user, the
// inode's owner, and root. Several are needed because the user may have lost some rights, and the client's key may give
// root none.
std::vector<client::Cred> StandInsFor(const client::Cred& user, uint32_t owner, uint32_t group);
// Returns a user other than root who should have the given access to the inode: its owner, or if that is root, a user
// whom the mode or ACL admits. Returns nullopt if none is found.
std::optional<client::Cred> AnyUserWhoMay(const client::Attr& attr, uint32_t access);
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
enum class SharedMapping { kNone, kReadOnly, kWritable };
// Returns the most permissive shared mapping of the file `inode` that the /proc/PID/maps text `maps` lists. `device` is
// "MAJOR:MINOR", in decimal.
SharedMapping SharedMappingIn(std::string_view maps, const std::string& device, uint64_t inode);
// Returns the most permissive shared mapping that a process or thread has of the file `inode`. Returns kWritable if
// that can't be known, because its id is 0 or it is another user's. May block until a mount, even this one, has
// answered a request.
SharedMapping SharedMappingOf(uint32_t thread, const std::string& device, uint64_t inode);
// Returns the CPU time in nanoseconds of a thread that is running or runnable, or 0 if the kernel doesn't count it.
// Returns nullopt if the thread is sleeping, gone or not visible.
std::optional<uint64_t> RunTime(uint32_t thread);
// Returns whether the thread is in an uninterruptible sleep, as when it waits for a page or a lock of the kernel. A
// thread that waits for a FUSE reply or for a mutex of its own process is not. Returns true if the thread is gone or
// not visible, so that nobody waits in vain for it to block.
bool IsBlocked(uint32_t thread);
// Returns the system call in which the thread is blocked, with its arguments, as /proc/PID/syscall shows it. Returns ""
// if that can't be read.
std::string ReadSystemCall(uint32_t thread);
// Returns whether the thread is blocked in rename(2), renameat(2) or renameat2(2). Also returns true if that can't be
// known, as for another user's thread or one in another pid namespace.
bool MayBeRenaming(uint32_t thread);
// Returns whether the thread is blocked in ftruncate(2). Returns false if that can't be known.
bool IsTruncating(uint32_t thread);
// Returns whether the thread is known to be blocked in fstat(2), fstatat(2) or statx(2).
bool IsInStat(uint32_t thread);
// Returns whether the thread is known to be blocked in link(2) or linkat(2).
bool IsLinking(uint32_t thread);

}  // namespace shoal::fuse
