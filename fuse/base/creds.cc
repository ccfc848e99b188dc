#include "fuse/base/creds.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <optional>
#include <sstream>
#include <thread>

#include "client/base/xattrs.h"
#include "common/cluster/acl.h"

namespace shoal::fuse {
namespace {

// Returns the rest of the first line in `status` that starts with `key`, or "" if there is none.
std::string_view LineOf(std::string_view status, std::string_view key) {
  for (size_t from = 0; from < status.size();) {
    size_t end = std::min(status.find('\n', from), status.size());
    std::string_view line = status.substr(from, end - from);
    if (line.starts_with(key)) return line.substr(key.size());
    from = end + 1;
  }
  return {};
}

std::vector<uint32_t> NumbersOf(std::string_view line) {
  std::vector<uint32_t> numbers;
  for (const char *at = line.data(), *end = at + line.size(); at < end;) {
    uint32_t number = 0;
    auto [next, error] = std::from_chars(at, end, number);
    if (error == std::errc()) numbers.push_back(number);
    at = error == std::errc() ? next : at + 1;
  }
  return numbers;
}

uint64_t MaskOf(std::string_view status, std::string_view key) {
  std::string_view line = LineOf(status, key);
  line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
  uint64_t mask = 0;
  std::from_chars(line.data(), line.data() + line.size(), mask, 16);
  return mask;
}

bool IsInOurUserNamespace(uint32_t pid) {
  struct stat ours {
  }, theirs{};
  return stat("/proc/self/ns/user", &ours) == 0 &&
         stat(("/proc/" + std::to_string(pid) + "/ns/user").c_str(), &theirs) == 0 && ours.st_ino == theirs.st_ino;
}

// Reads the capabilities of process `pid`, whose /proc/PID/status text is `status`. Returns null if its permitted set
// is empty, as for most processes.
std::shared_ptr<const client::Privileges> ReadPrivileges(uint32_t pid, std::string_view status) {
  if (!MaskOf(status, "CapPrm:")) return nullptr;
  auto privileges = std::make_shared<client::Privileges>();
  const uint64_t effective = MaskOf(status, "CapEff:");
  if (!effective) return privileges;
  if (!IsInOurUserNamespace(pid)) {
    privileges->mapped_users = ParseMap(ReadProc(pid, "uid_map"));
    privileges->mapped_groups = ParseMap(ReadProc(pid, "gid_map"));
    if (privileges->mapped_users.empty() || privileges->mapped_groups.empty()) return privileges;
  }
  privileges->capabilities = effective;
  return privileges;
}

const client::Privileges& PrivilegesOf(const client::Cred& cred) {
  static const client::Privileges kNone;
  return cred.privileges ? *cred.privileges : kNone;
}

// Returns the number of the system call in which the thread is blocked, or nullopt if /proc does not tell us.
std::optional<long> CallOf(uint32_t thread) {
  const std::string text = ReadSystemCall(thread);
  if (text.empty()) return std::nullopt;
  long number = -1;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

// Returns the letter of the thread's state (proc_pid_stat(5)), or nullopt if the thread is gone or not visible.
std::optional<char> StateOf(uint32_t thread) {
  const std::string stat = ReadProc(thread, "stat");  // "PID (NAME) STATE ..."
  const size_t paren = stat.rfind(')');
  if (paren == stat.npos || paren + 2 >= stat.size()) return std::nullopt;
  return stat[paren + 2];
}

}  // namespace

std::vector<uint32_t> ParseGroups(std::string_view status) { return NumbersOf(LineOf(status, "Groups:")); }

std::vector<uint32_t> ParseMap(const std::string& map) {
  std::vector<uint32_t> ranges;
  std::istringstream numbers(map);
  for (uint32_t inside, outside, count; numbers >> inside >> outside >> count;)
    ranges.insert(ranges.end(), {outside, count});
  return ranges;
}

bool ParseKillPending(std::string_view status) {
  return (MaskOf(status, "SigPnd:") | MaskOf(status, "ShdPnd:")) & (1ull << (SIGKILL - 1));
}

client::Cred ReadCred(uint32_t uid, uint32_t gid, uint32_t pid) {
  client::Cred cred;
  cred.uid = uid;
  cred.gid = gid;
  const std::string status = pid ? ReadProcStatus(pid) : std::string();
  const std::vector<uint32_t> users = NumbersOf(LineOf(status, "Uid:"));  // the last is the file system uid
  // Mark the caller's groups and capabilities as unknown in two cases. The kernel sends pid 0 for a process outside our
  // pid namespace. And if it acts for another user, as knfsd does, /proc describes the kernel's thread instead.
  if (pid == 0 || (!users.empty() && users.back() != uid)) {
    cred.privileges = std::make_shared<client::Privileges>(client::Privileges{.unseen = true});
    return cred;
  }
  cred.process = pid;
  cred.groups = ParseGroups(status);
  cred.privileges = ReadPrivileges(pid, status);
  return cred;
}

std::optional<client::Cred> ReadCredOf(uint32_t pid) {
  const std::string status = ReadProcStatus(pid);
  const std::vector<uint32_t> users = NumbersOf(LineOf(status, "Uid:")), groups = NumbersOf(LineOf(status, "Gid:"));
  if (users.empty() || groups.empty()) return std::nullopt;
  client::Cred cred;
  cred.uid = users.back();
  cred.gid = groups.back();
  cred.groups = ParseGroups(status);
  return cred;
}

std::vector<client::Cred> StandInsFor(const client::Cred& user, uint32_t owner, uint32_t group) {
  std::vector<client::Cred> creds = {user};
  if (owner != user.uid && owner != 0) {
    creds.emplace_back().uid = owner;
    creds.back().gid = group;
  }
  if (user.uid != 0) creds.emplace_back();
  return creds;
}

std::optional<client::Cred> AnyUserWhoMay(const client::Attr& attr, uint32_t access) {
  constexpr uint32_t kMember = 65533;  // an arbitrary id for a group member; not 65534, which root may be mapped to
  if (attr.uid != 0) return client::Cred{.uid = attr.uid, .gid = attr.gid};
  std::vector<client::Cred> users = {{.uid = kMember, .gid = attr.gid}};
  for (const AclEntry& entry : ParseAcl(client::AclOf(attr, kAccessAcl).value_or(""))) {
    if (entry.tag == AclEntry::kUser) users.push_back({.uid = entry.id, .gid = kMember});
    if (entry.tag == AclEntry::kGroup) users.push_back({.uid = kMember, .gid = entry.id});
  }
  const auto may = [&](const client::Cred& user) { return user.uid != 0 && client::MayAccess(attr, user, access); };
  const auto found = std::ranges::find_if(users, may);
  return found == users.end() ? std::nullopt : std::optional(*found);
}

std::string ReadProc(uint32_t pid, const char* file) {
  std::array<char, 48> path;
  std::snprintf(path.data(), path.size(), "/proc/%u/%s", pid, file);
  int fd = open(path.data(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return {};
  std::string text;
  std::array<char, 4096> part;
  for (ssize_t n; (n = read(fd, part.data(), part.size())) > 0;) text.append(part.data(), static_cast<size_t>(n));
  close(fd);
  return text;
}

std::string ReadProcStatus(uint32_t pid) { return ReadProc(pid, "status"); }

// Each line of `maps` has the address range, permissions, offset, device and inode of a mapping (proc_pid_maps(5)).
SharedMapping SharedMappingIn(std::string_view maps, const std::string& device, uint64_t inode) {
  unsigned major = 0, minor = 0;
  const char* const end = device.data() + device.size();
  const char* const colon = std::from_chars(device.data(), end, major).ptr;
  if (colon != end) std::from_chars(colon + 1, end, minor);
  const std::string file = fmt::format(" {:02x}:{:02x} {} ", major, minor, inode);
  SharedMapping found = SharedMapping::kNone;
  for (size_t at = maps.find(file); at != maps.npos; at = maps.find(file, at + 1)) {
    const size_t before_offset = maps.rfind(' ', at - 1);
    if (before_offset == maps.npos || before_offset < 4 || maps[before_offset - 1] != 's') continue;
    if (maps[before_offset - 3] == 'w') return SharedMapping::kWritable;
    found = SharedMapping::kReadOnly;
  }
  return found;
}

SharedMapping SharedMappingOf(uint32_t thread, const std::string& device, uint64_t inode) {
  if (thread == 0) return SharedMapping::kWritable;
  const std::string maps = ReadProc(thread, "maps");
  if (maps.empty() && !ReadProcStatus(thread).empty()) return SharedMapping::kWritable;
  return SharedMappingIn(maps, device, inode);
}

std::optional<uint64_t> RunTime(uint32_t thread) {
  if (StateOf(thread) != 'R') return std::nullopt;
  const std::string times = ReadProc(thread, "schedstat");
  uint64_t nanoseconds = 0;
  std::from_chars(times.data(), times.data() + times.size(), nanoseconds);
  return nanoseconds;
}

bool IsBlocked(uint32_t thread) { return StateOf(thread).value_or('D') == 'D'; }

std::string ReadSystemCall(uint32_t thread) {
  std::string text = ReadProc(thread, "syscall");
  // The thread's FUSE request may arrive before the thread has gone to sleep. So retry, and sleep in between, since it
  // may need this processor to get there.
  for (int tries = 0; text.starts_with("running") && tries < 100; ++tries) {
    std::this_thread::sleep_for(std::chrono::microseconds(20 * tries));
    text = ReadProc(thread, "syscall");
  }
  return text;
}

bool MayBeRenaming(uint32_t thread) {
  const std::optional<long> call = CallOf(thread);
#ifdef SYS_rename
  if (call == SYS_rename) return true;
#endif
  return !call || call == SYS_renameat || call == SYS_renameat2;
}

bool IsTruncating(uint32_t thread) { return CallOf(thread) == SYS_ftruncate; }

bool IsInStat(uint32_t thread) {
  const std::optional<long> call = CallOf(thread);
  return call == SYS_fstat || call == SYS_newfstatat || call == SYS_statx;
}

bool IsLinking(uint32_t thread) {
  const std::optional<long> call = CallOf(thread);
#ifdef SYS_link
  if (call == SYS_link) return true;
#endif
  return call == SYS_linkat;
}

CredCache::CredCache() : CredCache(ReadCred) {}

CredCache::CredCache(Read read) : read_(std::move(read)), root_(std::make_shared<client::Cred>()) {}

CredPtr CredCache::Get(uint32_t uid, uint32_t gid, uint32_t pid, Clock::time_point now) {
  if (uid == 0 && gid == 0) {
    if (root_->process != pid) root_ = std::make_shared<const client::Cred>(client::Cred{.process = pid});
    return root_;
  }
  auto it = entries_.find(pid);
  if (it != entries_.end() && now - it->second.read_at < kTimeToLive && it->second.cred->uid == uid &&
      it->second.cred->gid == gid && !it->second.cred->privileges) {
    return it->second.cred;
  }
  client::Cred cred;
  cred.gid = gid;
  cred.process = pid;
  if (uid != 0) cred = read_(uid, gid, pid);
  return Keep(pid, std::move(cred), now);
}

CredPtr CredCache::Renew(const client::Cred& refused, Clock::time_point now) {
  if (refused.uid == 0 || refused.process == 0) return nullptr;
  client::Cred cred = read_(refused.uid, refused.gid, refused.process);
  const client::Privileges& now_has = PrivilegesOf(cred);
  // If the process now has a different uid (`unseen`), its pid has been reused by another process, so ignore it.
  if (now_has.unseen || (cred.groups == refused.groups && now_has == PrivilegesOf(refused))) return nullptr;
  return Keep(refused.process, std::move(cred), now);
}

CredPtr CredCache::Keep(uint32_t pid, client::Cred cred, Clock::time_point now) {
  if (entries_.size() >= kMaxEntries && !entries_.contains(pid)) Shrink(now);
  auto kept = std::make_shared<const client::Cred>(std::move(cred));
  entries_[pid] = {kept, now};
  return kept;
}

void CredCache::Shrink(Clock::time_point now) {
  std::erase_if(entries_, [&](const auto& item) { return now - item.second.read_at >= kTimeToLive; });
  if (entries_.size() >= kMaxEntries) entries_.clear();
}

}  // namespace shoal::fuse
