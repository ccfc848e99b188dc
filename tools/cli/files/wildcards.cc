// Expands shell-style wildcards in cluster paths.
#include <fnmatch.h>

#include <algorithm>

#include "tools/cli/files/file_command.h"

namespace shoal::cli {
namespace {

bool HasWildcard(const std::string& name) { return name.find_first_of("*?[") != name.npos; }

// Treats a missing or unreadable path as "no match", as a shell does. Other errors, such as an unreachable server, are
// returned, since a match may exist.
Status NoMatch(const Error& error) { return IsAboutPath(error) ? Status() : Fail(error); }

// Appends to `found` the paths in directory `base` that match `pattern`. If an entry is named exactly `pattern`,
// appends only that one.
Status Match(FileTree& tree, const std::string& base, const std::string& pattern, std::vector<std::string>* found) {
  const Result<Node> directory = tree.Find(base + "/", true);
  if (!directory) return NoMatch(directory.error());
  const Result<Node> literal = tree.Child(*directory, pattern);
  if (literal) {
    found->push_back(base + "/" + pattern);
    return {};
  }
  TRY(NoMatch(literal.error()));
  const Result<std::vector<Node>> nodes = tree.List(*directory);
  if (!nodes) return NoMatch(nodes.error());
  for (const Node& node : *nodes) {
    const std::string& name = node.path.last();
    if (fnmatch(pattern.c_str(), name.c_str(), FNM_PERIOD) == 0) found->push_back(base + "/" + name);
  }
  return {};
}

}  // namespace

Result<std::vector<std::string>> ExpandWildcards(FileTree& tree, const std::string& pattern) {
  if (!HasWildcard(pattern)) return std::vector<std::string>{pattern};
  std::vector<std::string> bases = {""};
  bool exist = false;
  for (size_t at = 1; at <= pattern.size();) {
    const size_t end = std::min(pattern.find('/', at), pattern.size());
    const std::string name = pattern.substr(at, end - at);
    at = end + 1;
    exist = HasWildcard(name);
    if (!exist) {
      for (std::string& base : bases) base += "/" + name;
      continue;
    }
    for (const std::string& base : std::exchange(bases, {})) {
      TRY(Match(tree, base, name, &bases));
    }
  }
  if (!exist) {
    std::erase_if(bases, [&](const std::string& path) {
      const Result<Node> node = tree.Find(path, false);
      return !node && IsAboutPath(node.error());
    });
  }
  if (bases.empty()) bases = {pattern};
  std::ranges::sort(bases);
  return bases;
}

}  // namespace shoal::cli
