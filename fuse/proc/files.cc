#include "fuse/proc/files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <sstream>
#include <thread>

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

}  // namespace

std::vector<std::string> Processes() {
  std::vector<std::string> processes;
  std::error_code ignore;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", ignore)) {
    if (std::isdigit(entry.path().filename().c_str()[0]) != 0) processes.push_back(entry.path());
  }
  return processes;
}

uint32_t ParsePid(const std::string& process) {
  return static_cast<uint32_t>(std::strtoul(process.c_str() + process.rfind('/') + 1, nullptr, 10));
}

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

client::Cred ReadCred(uint32_t uid, uint32_t gid, uint32_t thread) {
  client::Cred cred{.uid = uid, .gid = gid, .thread = thread};
  const std::string status = ReadProcStatus(thread);
  const std::vector<uint32_t> users = NumbersOf(LineOf(status, "Uid:"));  // the last is the file system uid
  // If the kernel acts for another user, as knfsd does, /proc describes the kernel's thread instead.
  if (uid != 0 && !users.empty() && users.back() != uid) return UnseenCred(uid, gid);
  const std::vector<uint32_t> process = NumbersOf(LineOf(status, "Tgid:"));
  cred.process = process.empty() ? thread : process.front();
  if (uid == 0) return cred;
  cred.groups = ParseGroups(status);
  cred.privileges = ReadPrivileges(thread, status);
  return cred;
}

client::Cred UnseenCred(uint32_t uid, uint32_t gid) {
  static const auto kUnseen = std::make_shared<const client::Privileges>(client::Privileges{.unseen = true});
  return {.uid = uid, .gid = gid, .privileges = uid == 0 ? nullptr : kUnseen};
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

std::vector<MountEntry> MountsWithOpenInode(uint32_t pid, uint64_t inode) {
  constexpr size_t kAsDearAsTheTable = 16;  // descriptors that take as long to read as a usual mount table
  const std::string process = fmt::format("/proc/{}", pid), line = fmt::format("\nino:\t{}\n", inode);
  std::optional<std::vector<MountEntry>> mounts;
  const auto read_table = [&] {
    if (!mounts) std::erase_if(mounts.emplace(ReadMountTable(process)), std::not_fn(&MountEntry::is_shoal));
  };
  std::string found;
  std::error_code gone;
  size_t read = 0;
  for (std::filesystem::directory_iterator one(process + "/fdinfo", gone), end; one != end; one.increment(gone)) {
    if (++read == kAsDearAsTheTable) {
      read_table();
      if (std::ranges::adjacent_find(*mounts, std::not_equal_to(), &MountEntry::device) == mounts->end()) return {};
    }
    const std::string info = ReadProc(pid, ("fdinfo" / one->path().filename()).c_str());
    if (info.contains(line)) found += info;
  }
  if (found.empty()) return {};
  read_table();
  std::erase_if(*mounts, [&](const MountEntry& one) { return !found.contains("\nmnt_id:\t" + one.id + "\n"); });
  return *mounts;
}

std::string ReadProcStatus(uint32_t pid) { return ReadProc(pid, "status"); }

std::optional<uint64_t> RunTime(uint32_t thread) {
  if (ParseState(ReadProc(thread, "stat")) != 'R') return std::nullopt;
  const std::string times = ReadProc(thread, "schedstat");
  uint64_t nanoseconds = 0;
  std::from_chars(times.data(), times.data() + times.size(), nanoseconds);
  return nanoseconds;
}

std::optional<char> ParseState(std::string_view stat) {
  const size_t paren = stat.rfind(')');  // "PID (NAME) STATE ..."
  if (paren == stat.npos || paren + 2 >= stat.size()) return std::nullopt;
  return stat[paren + 2];
}

bool WaitsForPage(uint32_t thread) {
  const std::string place = ReadProc(thread, "wchan");
  return place.contains("folio_wait") || place.contains("wait_on_page");
}

SystemCall ReadSystemCall(uint32_t thread) {
  constexpr int kTries = 100;
  // The thread's FUSE request may arrive before the thread has gone to sleep. So retry, and sleep in between, since it
  // may need this processor to get there.
  for (int tries = 0; tries < kTries; ++tries) {
    std::string text = ReadProc(thread, "syscall");
    if (!text.starts_with("running")) return SystemCall(std::move(text));
    std::this_thread::sleep_for(std::chrono::microseconds(20 * tries));
  }
  return {};
}

}  // namespace shoal::fuse
