#include "tools/cli/files/find_tests.h"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <array>
#include <limits>

#include "tools/cli/areas/typed.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {
namespace {

// A numeric argument of find: "7" (exactly 7), "+7" (more than 7) or "-7" (less than 7).
struct Bound {
  int sign = 0;
  int64_t value = 0;

  bool Holds(int64_t units) const { return sign > 0 ? units > value : sign < 0 ? units < value : units == value; }
};

Result<Bound> ParseBound(const std::string& option, const std::string& text) {
  const int sign = text.starts_with('+') ? 1 : text.starts_with('-') ? -1 : 0;
  TRY_ASSIGN(const uint64_t value, ParseCount(option, text.substr(sign ? 1 : 0)));
  return Bound{sign, static_cast<int64_t>(std::min<uint64_t>(value, INT64_MAX))};
}

// Parses a -size argument such as "+10M", with find(1)'s units (default: 512-byte blocks). File sizes are rounded up to
// the unit.
Result<FindQuery::Test> SizeTest(std::string text) {
  uint64_t unit = 512;
  static constexpr std::pair<char, uint64_t> kUnits[] = {{'c', 1},       {'w', 2},       {'b', 512},
                                                         {'k', 1 << 10}, {'M', 1 << 20}, {'G', 1 << 30}};
  for (const auto& [letter, bytes] : kUnits) {
    if (!text.ends_with(letter)) continue;
    unit = bytes;
    text.pop_back();
    break;
  }
  TRY_ASSIGN(const Bound bound, ParseBound("-size", text));
  return FindQuery::Test([=](const FileTree&, const Node& node, int64_t) {
    return bound.Holds(static_cast<int64_t>((node.attr.size + unit - 1) / unit));
  });
}

// Parses the argument of a test such as -mtime or -amin. As in find(1), an age in days is rounded down. An age in
// minutes is rounded up, except in a "less than" test.
Result<FindQuery::Test> AgeTest(const std::string& name, const std::string& text) {
  constexpr int64_t kNanosecondsAMinute = 60'000'000'000;
  TRY_ASSIGN(const Bound bound, ParseBound("-" + name, text));
  const bool minutes = name.ends_with("min");
  const auto time = name[0] == 'a'   ? &client::Attr::atime_ns
                    : name[0] == 'c' ? &client::Attr::ctime_ns
                                     : &client::Attr::mtime_ns;
  const int64_t unit = (minutes ? 1 : 24 * 60) * kNanosecondsAMinute;
  return FindQuery::Test([=](const FileTree&, const Node& node, int64_t now) {
    const int64_t age = now - std::max(node.attr.*time, now - INT64_MAX), rest = age % unit;
    return bound.Holds(age / unit + (minutes && bound.sign >= 0 ? (rest > 0 ? 1 : 0) : (rest < 0 ? -1 : 0)));
  });
}

// Parses a -type argument: one or more type letters, such as "f" or "f,l".
Result<FindQuery::Test> TypeTest(const std::string& text) {
  constexpr std::string_view kLetters = "fdlpsbc";
  constexpr std::array<uint32_t, 7> kTypes = {S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK, S_IFBLK, S_IFCHR};
  std::vector<uint32_t> types;
  for (size_t at = 0; at <= text.size(); at += 2) {
    const size_t type = kLetters.find(text[at]);
    if (type == kLetters.npos || (at + 1 < text.size() && text[at + 1] != ','))
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("-type: '{}' is none of f (file), d (directory), l (link), p, s, b, c", text));
    types.push_back(kTypes[type]);
  }
  return FindQuery::Test([types](const FileTree&, const Node& node, int64_t) {
    return std::ranges::find(types, node.attr.mode & S_IFMT) != types.end();
  });
}

Result<FindQuery::Test> OwnerTest(const std::string& name, const std::string& text) {
  const Result<uint32_t> owner = name == "user" ? ParseUser(text) : ParseGroup(text);
  if (!owner) return Fail(owner.error().code, "-" + name + ": " + owner.error().message);
  const auto field = name == "user" ? &client::Attr::uid : &client::Attr::gid;
  return FindQuery::Test(
      [field, id = *owner](const FileTree&, const Node& node, int64_t) { return node.attr.*field == id; });
}

Result<FindQuery::Test> MakeTest(const std::string& name, const std::string& value) {
  if (name == "type") return TypeTest(value);
  if (name == "size") return SizeTest(value);
  if (name.ends_with("time") || name.ends_with("min")) return AgeTest(name, value);
  if (name == "user" || name == "group") return OwnerTest(name, value);
  const int flags = name == "iname" ? FNM_CASEFOLD : 0;
  return FindQuery::Test([value, flags, whole = name == "path"](const FileTree& tree, const Node& node, int64_t) {
    const std::string text = whole ? tree.Shown(node) : node.Name();
    return fnmatch(value.c_str(), text.empty() ? "/" : text.c_str(), flags) == 0;
  });
}

Status AddTest(const std::string& name, const std::string& value, FindQuery* query) {
  if (name == "maxdepth" || name == "mindepth") {
    TRY_ASSIGN((name == "maxdepth" ? query->max_depth : query->min_depth), ParseCount("-" + name, value));
    return {};
  }
  TRY_ASSIGN(FindQuery::Test test, MakeTest(name, value));
  query->tests.push_back(std::move(test));
  return {};
}

// Adds a test or action that takes no value to `query`. Returns false if `name` is not one of those.
bool AddWord(const std::string& name, FindQuery* query) {
  if (name == "empty") query->empty = true;
  else if (name == "delete") query->actions.push_back(FindQuery::Action::kDelete);
  else if (name == "print") query->actions.push_back(FindQuery::Action::kPrint);
  else if (name == "print0") query->actions.push_back(FindQuery::Action::kPrint0);
  else return false;
  return true;
}

}  // namespace

Result<FindQuery> TakeFindQuery(Arguments* arguments) {
  constexpr std::array kTests = {"name", "iname", "path", "type", "size",  "mtime",    "mmin",    "atime",
                                 "amin", "ctime", "cmin", "user", "group", "maxdepth", "mindepth"};
  const Arguments all = std::exchange(*arguments, {});
  FindQuery query;
  for (auto word = all.begin(); word != all.end(); ++word) {
    const size_t dashes = word->starts_with("--") ? 2 : word->starts_with('-') ? 1 : 0;
    const size_t equals = std::min(word->find('='), word->size());
    const std::string name = dashes ? word->substr(dashes, equals - dashes) : "";
    const bool has_value = equals < word->size();
    if (std::ranges::find(kTests, name) != kTests.end()) {
      if (!has_value && word + 1 == all.end()) return Fail(ErrorCode::kInvalidArgument, *word + " needs a value");
      const std::string value = has_value ? word->substr(equals + 1) : *++word;
      TRY(AddTest(name, value, &query));
    } else if (has_value || !AddWord(name, &query)) {
      arguments->push_back(*word);
    }
  }
  return query;
}

}  // namespace shoal::cli
