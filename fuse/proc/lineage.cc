#include "fuse/proc/lineage.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <sstream>

#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Returns the paths in /proc/`process`/`folder`, or nullopt if that can't be listed.
std::optional<std::vector<std::filesystem::path>> List(uint32_t process, const char* folder) {
  std::error_code error;
  std::vector<std::filesystem::path> paths;
  for (std::filesystem::directory_iterator entry(fmt::format("/proc/{}/{}", process, folder), error), end;
       !error && entry != end; entry.increment(error))
    paths.push_back(entry->path());
  return error ? std::nullopt : std::optional(std::move(paths));
}

std::optional<std::set<uint64_t>> ReadOpenFiles(uint32_t process, const std::string& device) {
  const auto descriptors = List(process, "fd");
  if (!descriptors) return std::nullopt;
  std::set<uint64_t> files;
  for (const std::filesystem::path& path : *descriptors) {
    struct statx st {};
    const bool known = statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_INO, &st) == 0;
    if (known && fmt::format("{}:{}", st.stx_dev_major, st.stx_dev_minor) == device) files.insert(st.stx_ino);
  }
  return files;
}

uint32_t NumberAfter(const std::string& status, std::string_view key) {
  uint32_t number = 0;
  if (const size_t at = status.find(key); at != std::string::npos)
    std::istringstream(status.substr(at + key.size())) >> number;
  return number;
}

}  // namespace

Lineage ReadLineage(uint32_t process, const std::string& device) {
  Lineage lineage;
  // An id that is reused during the walk could close a circle.
  while (process != 0 && !std::ranges::contains(lineage, process, &Relative::process)) {
    const std::string status = ReadProcStatus(process);
    if (status.empty()) break;
    lineage.push_back({NumberAfter(status, "\nTgid:"), ReadOpenFiles(process, device)});
    process = NumberAfter(status, "\nPPid:");
  }
  return lineage;
}

std::optional<std::vector<uint32_t>> ReadDescendants(uint32_t process, size_t most) {
  std::vector<uint32_t> found;
  for (size_t next = 0;; process = found[next++]) {
    const auto threads = List(process, "task").value_or(std::vector<std::filesystem::path>());
    for (const std::filesystem::path& thread : threads) {
      std::istringstream children(
          ReadProc(process, fmt::format("task/{}/children", thread.filename().string()).c_str()));
      for (uint32_t child = 0; children >> child;) found.push_back(child);
      if (found.size() > most) return std::nullopt;
    }
    if (next == found.size()) return found;
  }
}

}  // namespace shoal::fuse
