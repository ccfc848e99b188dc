// The names of Shoal's own unfinished files: ".shoal-PURPOSE-NUMBER", with 16 hexadecimal digits. No errors.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

namespace shoal::client {

enum class Purpose { kCopy, kAside, kCp, kMirror, kPart };
inline constexpr std::array<std::string_view, 5> kPurposeNames{"copy", "aside", "cp", "mirror", "part"};

// Name prefix of the temporary copy made by a move between quotas. It has no leading dot, so that users notice it: if
// the process dies, the copy is left over and counts against the quota.
inline constexpr std::string_view kUnfinishedMovePrefix = "shoal-mv-unfinished-";

// Returns ".shoal-PURPOSE-", followed by "OWNER-" if `owner` is given. `owner` tells apart the files of several jobs
// with the same purpose in one directory.
inline std::string TemporaryPrefix(Purpose purpose, std::string_view owner = {}) {
  return fmt::format(".shoal-{}-{}{}", kPurposeNames[static_cast<size_t>(purpose)], owner, owner.empty() ? "" : "-");
}
inline std::string TemporaryName(std::string_view prefix, uint64_t number) {
  return fmt::format("{}{:016x}", prefix, number);
}

// Returns whether `name` is one of Shoal's temporary names. The number is not checked, since earlier versions may have
// written it in decimal.
inline bool IsTemporaryName(std::string_view name) {
  constexpr std::string_view kShoal = ".shoal-";
  if (!name.starts_with(kShoal)) return name.starts_with(kUnfinishedMovePrefix);
  name.remove_prefix(kShoal.size());
  return name.contains('-') && std::ranges::count(kPurposeNames, name.substr(0, name.find('-'))) > 0;
}

}  // namespace shoal::client
