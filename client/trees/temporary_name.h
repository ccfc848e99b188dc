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

// Of a move between quotas. It is not hidden: if the process dies it is left over, and counts against the quota.
inline constexpr std::string_view kUnfinishedMovePrefix = "shoal-mv-unfinished-";

// `owner`: tells whose it is, where several of one purpose may work in a directory.
inline std::string TemporaryPrefix(Purpose purpose, std::string_view owner = {}) {
  return fmt::format(".shoal-{}-{}{}", kPurposeNames[static_cast<size_t>(purpose)], owner, owner.empty() ? "" : "-");
}
inline std::string TemporaryName(std::string_view prefix, uint64_t number) {
  return fmt::format("{}{:016x}", prefix, number);
}

// Also those of earlier versions, whose numbers may be decimal.
inline bool IsTemporaryName(std::string_view name) {
  constexpr std::string_view kShoal = ".shoal-";
  if (!name.starts_with(kShoal)) return name.starts_with(kUnfinishedMovePrefix);
  name.remove_prefix(kShoal.size());
  return name.contains('-') && std::ranges::count(kPurposeNames, name.substr(0, name.find('-'))) > 0;
}

}  // namespace shoal::client
