#include "fuse/proc/mappings.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <ranges>
#include <vector>

#include "common/os/descriptor.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

// Returns the fields minflt, majflt and starttime of the /proc/PID/stat text `stat` (proc_pid_stat(5)). The counts
// include those of threads that have ended. Returns "" if the kernel counts no faults.
std::string ParseFaults(std::string_view stat) {
  constexpr size_t kMinor = 8, kMajor = 10, kStart = 20;  // counted from the parenthesis that ends the program's name
  std::vector<std::string_view> fields;
  for (const auto field : std::views::split(stat.substr(stat.rfind(')') + 1), ' ')) fields.emplace_back(field);
  if (fields.size() <= kStart || fields[kMinor] == "0") return {};
  return fmt::format("{} {} {}", fields[kStart], fields[kMinor], fields[kMajor]);
}

// Returns the list of the process's mappings, or its beginning if it is longer than `budget`.
std::string ReadMaps(uint32_t process, size_t budget) {
  const Descriptor file(open(fmt::format("/proc/{}/maps", process).c_str(), O_RDONLY | O_CLOEXEC));
  std::string maps;
  std::array<char, 4096> piece{};
  while (file && maps.size() <= budget) {
    const ssize_t size = read(file.get(), piece.data(), piece.size());
    if (size < 0) return {};
    if (size == 0) break;
    maps.append(piece.data(), static_cast<size_t>(size));
  }
  return maps;
}

}  // namespace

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

MappingSearch SearchMappings(uint32_t process, const std::string& device, uint64_t inode, size_t budget,
                             const MappingSearch& last) {
  if (process == 0) return {};
  // A list that was too long is not tried again for each small rise of the budget.
  if (last.exceeds > budget / 2) return last;
  const std::string stat = ReadProc(process, "stat");
  if (stat.empty()) return {.found = SharedMapping::kNone, .gone = true};
  MappingSearch search{.faults = ParseFaults(stat)};
  if (last.found < SharedMapping::kUnknown && !search.faults.empty() && search.faults == last.faults) return last;
  const std::string maps = ReadMaps(process, budget);
  if (maps.size() > budget) search.exceeds = budget;
  else if (!maps.empty()) search.found = SharedMappingIn(maps, device, inode);
  return search;
}

}  // namespace shoal::fuse
