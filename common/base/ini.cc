#include "common/base/ini.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>

#include "common/base/saved_text.h"
#include "common/base/secrets.h"

namespace shoal {
namespace {

constexpr size_t kMaxFile = 1 << 20;  // bytes

bool IsKey(std::string_view key) {
  return !key.empty() && std::ranges::all_of(key, [](unsigned char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  });
}

// Returns `value` without its trailing comment, which begins with a `#` at the start or after white space.
std::string_view WithoutComment(std::string_view value) {
  for (size_t at = value.find('#'); at != value.npos; at = value.find('#', at + 1)) {
    std::string_view before = value.substr(0, at);
    if (TrimSpace(before).empty() || !before.ends_with(TrimSpace(before))) return TrimSpace(before);
  }
  return value;
}

// Returns the text between the double quotes of `value`, with backslash escapes resolved. Requires that `value` begins
// with a quote.
Result<std::string> Unquote(std::string_view value, const std::string& where) {
  std::string plain;
  size_t i = 1;
  for (; i < value.size() && value[i] != '"'; ++i) {
    if (value[i] == '\\' && i + 1 < value.size()) ++i;
    plain += value[i];
  }
  if (i == value.size() || !WithoutComment(value.substr(i + 1)).empty())
    return Fail(ErrorCode::kInvalidArgument, where + ": the closing quote is missing, or followed by text");
  return plain;
}

}  // namespace

std::string IniEntry::Plain() const { return quoted ? value : std::string(WithoutComment(value)); }

Result<std::vector<IniEntry>> ParseIni(const std::string& bytes, const std::string& path) {
  TRY_ASSIGN(const std::string text, SavedText(bytes, path));
  std::vector<IniEntry> entries;
  int number = 0;
  for (size_t at = 0; at < text.size();) {
    size_t end = std::min(text.find('\n', at), text.size());
    std::string_view line = TrimSpace(std::string_view(text).substr(at, end - at));
    at = end + 1;
    ++number;
    if (line.empty() || line.front() == '#' || line.front() == ';') continue;
    std::string where = fmt::format("{}:{}", path, number);
    if (line.front() == '[') {
      return Fail(ErrorCode::kInvalidArgument, where + ": sections are not supported: write 'key = value' lines only");
    }
    size_t equals = line.find('=');
    std::string_view key = TrimSpace(line.substr(0, equals));
    if (equals == line.npos || !IsKey(key)) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("{}: '{}' is not of the form 'key = value'", where, WithoutSecrets(line).substr(0, 60)));
    }
    std::string_view said = TrimSpace(line.substr(equals + 1));
    IniEntry entry{std::string(key), std::string(said), number, said.starts_with('"')};
    std::ranges::transform(entry.key, entry.key.begin(), [](unsigned char c) { return std::tolower(c); });
    if (entry.quoted) {
      TRY_ASSIGN(entry.value, Unquote(said, where));
    }
    entries.push_back(std::move(entry));
  }
  return entries;
}

Result<std::vector<IniEntry>> ReadIni(const std::string& path) {
  int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return Fail(ErrnoError(errno, "can't open the configuration file " + path));
  std::string text(kMaxFile + 1, '\0');
  size_t size = 0;
  ssize_t n = 0;
  while (size < text.size() && (n = read(fd, text.data() + size, text.size() - size)) > 0) size += n;
  int error = errno;
  close(fd);
  if (n < 0) return Fail(ErrnoError(error, "can't read the configuration file " + path));
  if (size > kMaxFile) return Fail(ErrorCode::kTooLarge, path + " is larger than 1 MiB: not a configuration file");
  text.resize(size);
  return ParseIni(text, path);
}

std::string FileNamedIn(const std::string& config, const std::string& name) {
  return name.empty() || name.starts_with('/') ? name : config.substr(0, config.rfind('/') + 1) + name;
}

std::vector<std::string> SplitList(std::string_view text) {
  std::vector<std::string> items;
  for (size_t at = 0; at < text.size();) {
    const size_t end = std::min(text.find(',', at), text.size());
    const std::string_view item = TrimSpace(text.substr(at, end - at));
    if (!item.empty()) items.emplace_back(item);
    at = end + 1;
  }
  return items;
}

}  // namespace shoal
