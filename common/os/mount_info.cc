#include "common/os/mount_info.h"

#include <algorithm>
#include <charconv>
#include <fstream>

namespace shoal {
namespace {

// Decodes the octal escapes (\ooo) that mountinfo uses for spaces, tabs, newlines and backslashes.
std::string Unescape(std::string_view word) {
  auto octal = [&](size_t i) { return i < word.size() && word[i] >= '0' && word[i] <= '7'; };
  std::string out;
  for (size_t i = 0; i < word.size(); ++i) {
    if (word[i] == '\\' && octal(i + 1) && octal(i + 2) && octal(i + 3)) {
      out += static_cast<char>((word[i + 1] - '0') * 64 + (word[i + 2] - '0') * 8 + (word[i + 3] - '0'));
      i += 3;
    } else {
      out += word[i];
    }
  }
  return out;
}

}  // namespace

std::string BlockSource(std::string_view source) {
  while (source.starts_with('/')) source.remove_prefix(1);
  while (source.ends_with('/')) source.remove_suffix(1);
  return std::string(source);
}

std::vector<MountEntry> ParseMountInfo(std::string_view text) {
  std::vector<MountEntry> mounts;
  for (size_t from = 0; from < text.size();) {
    size_t end = std::min(text.find('\n', from), text.size());
    std::string_view line = text.substr(from, end - from);
    from = end + 1;
    std::vector<std::string_view> words;
    for (size_t at = 0; at < line.size();) {
      size_t blank = std::min(line.find(' ', at), line.size());
      words.push_back(line.substr(at, blank - at));
      at = blank + 1;
    }
    size_t dash = 6;  // find the "-" that ends the optional fields
    while (dash < words.size() && words[dash] != "-") ++dash;
    if (dash + 2 >= words.size()) continue;
    mounts.push_back({std::string(words[2]), Unescape(words[4]), std::string(words[dash + 1]),
                      Unescape(words[dash + 2]), std::string(words[5]), std::string(words[0]), std::string(words[1]),
                      Unescape(words[3])});
    constexpr std::string_view kOwner = ",user_id=";
    if (const size_t at = words.back().find(kOwner); at != line.npos)
      std::from_chars(words.back().begin() + at + kOwner.size(), words.back().end(), mounts.back().owner);
    mounts.back().allow_other = words.back().contains(",allow_other");
  }
  return mounts;
}

std::vector<MountEntry> ReadMountTable(const std::string& process) {
  std::string text;
  std::getline(std::ifstream(process + "/mountinfo"), text, '\0');
  return ParseMountInfo(text);
}

std::optional<MountEntry> FindMount(std::string_view mountpoint) {
  std::vector<MountEntry> mounts = ReadMountTable();
  std::erase_if(mounts, [&](const MountEntry& mount) { return mount.mountpoint != mountpoint; });
  for (auto it = mounts.rbegin(); it != mounts.rend(); ++it) {
    // A moved mount keeps its position in the table, so the last entry is not always on top. Take the last entry that
    // has no other entry mounted over it.
    const auto covers = [&](const MountEntry& other) { return other.parent_id == it->id && other.id != it->id; };
    if (std::ranges::none_of(mounts, covers)) return *it;
  }
  return std::nullopt;
}

MountEntry MountUnder(const std::string& path) {
  MountEntry nearest;
  for (MountEntry& mount : ReadMountTable()) {
    const bool within = mount.mountpoint == "/" || (path + "/").starts_with(mount.mountpoint + "/");
    if (within && mount.mountpoint.size() >= nearest.mountpoint.size()) nearest = std::move(mount);
  }
  return nearest;
}

std::vector<MountEntry> MountsOf(const std::string& device) {
  std::vector<MountEntry> mounts = ReadMountTable();
  std::erase_if(mounts, [&](const MountEntry& mount) { return mount.device != device; });
  return mounts;
}

}  // namespace shoal
