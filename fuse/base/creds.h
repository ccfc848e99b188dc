// On whose behalf the kernel asks: user, groups and capabilities of a process.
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

// The credentials of the processes that use a mount. FUSE tells uid, gid and pid; the rest has to be read from /proc
// (22 us). That is done at most once per process and second, and again when something is refused; for each request of a
// process that may have capabilities, as it can take them into effect and back at any moment. Owner: MountFs. On the
// mount's loop. No errors.
class CredCache {
 public:
  using Clock = std::chrono::steady_clock;
  using Read = std::function<client::Cred(uint32_t uid, uint32_t gid, uint32_t pid)>;
  static constexpr auto kTimeToLive = std::chrono::seconds(1);
  static constexpr size_t kMaxEntries = 4096;

  CredCache();
  explicit CredCache(Read read);  // for tests

  // Root needs no groups, and its permissions are not looked at: no look into /proc.
  CredPtr Get(uint32_t uid, uint32_t gid, uint32_t pid, Clock::time_point now);
  // Those of the same process as it is now: it may have changed its groups, or run another program, since they were
  // read. Null: there is no difference.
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

// What the kernel knows of the process `pid` (or thread, as FUSE tells it), for which it asks as `uid`. One that is
// gone has no groups.
client::Cred ReadCred(uint32_t uid, uint32_t gid, uint32_t pid);
// The same for a process that has not asked. Nothing: it is gone.
std::optional<client::Cred> ReadCredOf(uint32_t pid);
// As whom the mount tries, in this order, to do its own work on an inode that `user` holds: as that user, as the
// inode's owner, and as root. The user may have lost some rights since, and a key may give root none.
std::vector<client::Cred> StandInsFor(const client::Cred& user, uint32_t owner, uint32_t group);
// Somebody other than root who has this access to the inode, by its mode or its ACL. Nothing: nobody is known to.
std::optional<client::Cred> AnyUserWhoMay(const client::Attr& attr, uint32_t access);
// What the line "Groups:" of a /proc/PID/status says.
std::vector<uint32_t> ParseGroups(std::string_view status);
// The ids outside that a /proc/PID/uid_map or gid_map names: the first of each range, and how many.
std::vector<uint32_t> ParseMap(const std::string& map);
// Whether that file says that SIGKILL is pending (so does any fatal signal that is on its way).
bool ParseKillPending(std::string_view status);
// /proc/PID/FILE ("" when the process is gone); also takes the id of a thread.
std::string ReadProc(uint32_t pid, const char* file);
std::string ReadProcStatus(uint32_t pid);
enum class SharedMapping { kNone, kReadOnly, kWritable };
// The most that a /proc/PID/maps shows of shared mappings of this file. `device`: "MAJOR:MINOR", in decimal.
SharedMapping SharedMappingIn(std::string_view maps, const std::string& device, uint64_t inode);
// The same for a process or thread. Gives kWritable where we can't know: its id is 0, or it is another user's. May wait
// for the answers of any mount.
SharedMapping SharedMappingOf(uint32_t thread, const std::string& device, uint64_t inode);
// How many nanoseconds the thread has had a processor, if it wants one now; 0: the kernel doesn't count. Nothing: it
// waits for something else, is gone, or can't be seen.
std::optional<uint64_t> RunTime(uint32_t thread);
// The system call that this thread waits in, with its arguments, as /proc prints it. Empty where we can't know.
std::string ReadSystemCall(uint32_t thread);
// Whether this thread waits in rename(2) or one of its kin. Also true where we can't know: it is another user's, or
// lives in another pid namespace.
bool MayBeRenaming(uint32_t thread);
// Whether it waits in ftruncate(2). False where we can't know.
bool IsTruncating(uint32_t thread);
// The same for stat(2) and its kin.
bool IsInStat(uint32_t thread);
// The same for link(2) and linkat(2).
bool IsLinking(uint32_t thread);

}  // namespace shoal::fuse
