#include "common/base/saved_text.h"

#include <algorithm>

namespace shoal {
namespace {

constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
// Space, tab, CR, LF, and the no-break spaces U+00A0, U+202F and U+FEFF. The last doubles as the byte-order mark.
constexpr std::string_view kSpaces[] = {" ", "\t", "\r", "\n", "\xc2\xa0", "\xe2\x80\xaf", kByteOrderMark};

}  // namespace

Result<std::string> SavedText(std::string_view bytes, const std::string& path) {
  if (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff"))
    return Fail(ErrorCode::kInvalidArgument, path + " is in UTF-16: save it as UTF-8");
  if (bytes.find('\0') != bytes.npos)
    return Fail(ErrorCode::kInvalidArgument, path + " holds binary data: it is no text file, or not in UTF-8");
  if (bytes.starts_with(kByteOrderMark)) bytes.remove_prefix(kByteOrderMark.size());
  std::string text;
  text.reserve(bytes.size());
  for (size_t i = 0; i < bytes.size(); ++i) {
    if (bytes[i] != '\r') {
      text += bytes[i];
    } else if (i + 1 < bytes.size() && bytes[i + 1] != '\n' && bytes[i + 1] != '\r') {
      const auto line = 1 + std::ranges::count(bytes.substr(0, i), '\n');
      return Fail(ErrorCode::kInvalidArgument,
                  path + ":" + std::to_string(line) +
                      ": a carriage return without a newline, as old Macs end lines: save it with Unix line ends");
    }
  }
  return text;
}

std::string_view TrimSpace(std::string_view text) {
  for (bool again = true; again;) {
    again = false;
    for (std::string_view space : kSpaces) {
      if (text.starts_with(space)) text.remove_prefix(space.size()), again = true;
      if (text.ends_with(space)) text.remove_suffix(space.size()), again = true;
    }
  }
  return text;
}

}  // namespace shoal
