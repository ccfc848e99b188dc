#include "common/cluster/class_label.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/printable.h"

namespace shoal {

Status CheckClassLabel(std::string_view label) {
  constexpr size_t kLongest = 32;
  if (label == "any" || label == "none")
    return Fail(ErrorCode::kInvalidArgument, fmt::format("'{}' can't name a class: use a label such as 'ssd'", label));
  auto is_plain = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); };
  auto is_allowed = [&](char c) { return is_plain(c) || c == '.' || c == '_' || c == '-'; };
  if (label.empty() || (label.size() <= kLongest && is_plain(label[0]) && std::ranges::all_of(label, is_allowed)))
    return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("'{}' can't name a class: use up to {} letters, digits, '.', '_' and '-', and begin with a "
                          "letter or digit",
                          Printable(label.substr(0, 2 * kLongest)), kLongest));
}

}  // namespace shoal
