// shoal ls PATH...: what is in a directory, as ls(1) lists it.
#include <fmt/format.h>
#include <grp.h>

#include <algorithm>
#include <array>
#include <functional>

#include "common/report/event.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {
namespace {

// The command-line options of `shoal ls`.
struct LsOptions {
  bool lengthy = false, all = false, almost_all = false, itself = false, recursive = false;
  bool by_time = false, by_size = false, reverse = false, human = false;
};

std::string ModeText(uint32_t mode) {
  const char type = S_ISDIR(mode)    ? 'd'
                    : S_ISLNK(mode)  ? 'l'
                    : S_ISFIFO(mode) ? 'p'
                    : S_ISSOCK(mode) ? 's'
                    : S_ISCHR(mode)  ? 'c'
                    : S_ISBLK(mode)  ? 'b'
                                     : '-';
  std::string text = type + std::string("rwxrwxrwx");
  for (int bit = 0; bit < 9; ++bit) {
    if (!(mode & (0400 >> bit))) text[static_cast<size_t>(bit) + 1] = '-';
  }
  if (mode & S_ISUID) text[3] = mode & S_IXUSR ? 's' : 'S';
  if (mode & S_ISGID) text[6] = mode & S_IXGRP ? 's' : 'S';
  if (mode & S_ISVTX) text[9] = mode & S_IXOTH ? 't' : 'T';
  return text;
}

// Returns the group's name, or its number if this machine doesn't know it. Caches the result.
std::string GroupName(uint32_t gid) {
  static std::map<uint32_t, std::string> names;
  const auto [name, is_new] = names.try_emplace(gid, std::to_string(gid));
  if (const group* known = is_new ? getgrgid(gid) : nullptr) name->second = known->gr_name;
  return name->second;
}

// Prints directories and files, one after the other.
class Lister {
 public:
  Lister(FileCommand& run, const LsOptions& options) : run_(run), options_(options) {}

  void Files(FileTree& tree, std::vector<Node> nodes, bool names_only);
  // Lists the contents of each directory in `nodes`, and with -R of their subdirectories too.
  void Directories(FileTree& tree, std::vector<Node> nodes, bool with_headings);
  nlohmann::ordered_json TakeEntries() { return std::move(entries_); }

 private:
  // Lists one directory. With -R, returns its subdirectories, which are to be listed next.
  std::vector<Node> Directory(FileTree& tree, const Node& directory, bool with_heading);
  void Sort(std::vector<Node>* nodes) const;
  void Lengthy(FileTree& tree, const std::vector<Node>& nodes, bool names_only);

  FileCommand& run_;
  const LsOptions options_;
  bool first_ = true;
  nlohmann::ordered_json entries_ = nlohmann::ordered_json::array();
};

void Lister::Sort(std::vector<Node>* nodes) const {
  std::ranges::sort(*nodes, {}, [](const Node& n) -> const std::string& { return n.path.last(); });
  if (options_.by_size) {
    std::ranges::stable_sort(*nodes, std::greater(), [](const Node& n) { return n.attr.size; });
  } else if (options_.by_time) {
    std::ranges::stable_sort(*nodes, std::greater(), [](const Node& n) { return n.attr.mtime_ns; });
  }
  if (options_.reverse) std::ranges::reverse(*nodes);
}

void Lister::Lengthy(FileTree& tree, const std::vector<Node>& nodes, bool names_only) {
  std::vector<std::array<std::string, 4>> rows;  // links, owner, group, size
  std::array<size_t, 4> widths{};
  for (const Node& node : nodes) {
    const client::Attr& attr = node.attr;
    rows.push_back({std::to_string(attr.nlink), UserName(attr.uid), GroupName(attr.gid),
                    options_.human ? FormatSize(attr.size) : std::to_string(attr.size)});
    for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], rows.back()[i].size());
  }
  for (size_t i = 0; i < nodes.size(); ++i) {
    const Node& node = nodes[i];
    std::string name = names_only ? node.Name() : tree.Shown(node);
    if (node.IsLink()) {
      if (Result<std::string> target = tree.Readlink(node)) name += " -> " + *target;
    }
    const auto& [links, owner, group, size] = rows[i];
    run_.Print(fmt::format("{} {:>{}} {:{}} {:{}} {:>{}} {} {}", ModeText(node.attr.mode), links, widths[0], owner,
                           widths[1], group, widths[2], size, widths[3], LocalTime(node.attr.mtime_ns), name));
  }
}

void Lister::Files(FileTree& tree, std::vector<Node> nodes, bool names_only) {
  Sort(&nodes);
  if (!nodes.empty()) first_ = false;
  if (run_.json()) {
    for (const Node& node : nodes) {
      nlohmann::ordered_json entry = NodeJson(tree, node);
      if (node.IsLink()) {
        if (Result<std::string> target = tree.Readlink(node)) entry["target"] = *target;
      }
      entries_.push_back(std::move(entry));
    }
  } else if (options_.lengthy) {
    Lengthy(tree, nodes, names_only);
  } else {
    for (const Node& node : nodes) run_.Print(names_only ? node.Name() : tree.Shown(node));
  }
}

std::vector<Node> Lister::Directory(FileTree& tree, const Node& directory, bool with_heading) {
  Result<std::vector<Node>> nodes = tree.List(directory);
  if (!nodes) {
    run_.Complain("cannot open directory", tree.Shown(directory), nodes.error());
    return {};
  }
  if (!options_.all && !options_.almost_all)
    std::erase_if(*nodes, [](const Node& node) { return node.Name().starts_with('.'); });
  if (with_heading && !run_.json()) {
    if (!first_) run_.Print("");
    run_.Print(tree.Shown(directory) + ":");
  }
  first_ = false;
  std::vector<Node> below;
  if (options_.recursive) std::ranges::copy_if(*nodes, std::back_inserter(below), &Node::IsDirectory);
  if (options_.all) {
    std::vector<Node> dots;
    for (const char* name : {".", ".."}) {
      Result<Node> dot = tree.Child(directory, name);
      if (dot) dots.push_back(std::move(*dot));
    }
    nodes->insert(nodes->begin(), dots.begin(), dots.end());
  }
  Files(tree, std::move(*nodes), true);
  return below;
}

void Lister::Directories(FileTree& tree, std::vector<Node> nodes, bool with_headings) {
  std::vector<Node> left;  // stack of directories still to list
  for (;;) {
    Sort(&nodes);
    left.insert(left.end(), nodes.rbegin(), nodes.rend());
    if (left.empty()) return;
    nodes = Directory(tree, left.back(), with_headings);
    left.pop_back();
  }
}

// Looks up a path argument. Like ls(1), follows a symbolic link to a directory, unless -l or -d is given.
Result<Node> FindListed(const Named& path, const LsOptions& options) {
  Result<Node> node = path.tree->Find(path.path, false);
  if (!node || !node->IsLink() || options.lengthy || options.itself) return node;
  Result<Node> behind = path.tree->Find(path.path, true);
  return (behind ? behind->IsDirectory() : !IsAboutPath(behind.error())) ? behind : node;
}

}  // namespace

int RunLs(const Arguments& arguments) {
  FileCommand run("ls", "Lists the files of directories, without a mount.");
  LsOptions show;
  bool one = false;
  std::vector<std::string> paths;
  run.options().Flag("l,long", &show.lengthy, "Show modes, links, owners, sizes and times");
  run.options().Flag("a,all", &show.all, "Show names that begin with a dot, too");
  run.options().Flag("A,almost-all", &show.almost_all, "The same without . and ..");
  run.options().Flag("d,directory", &show.itself, "Show directories themselves, not what is in them");
  run.options().Flag("R,recursive", &show.recursive, "Show the directories below, too");
  run.options().Flag("t,time", &show.by_time, "The newest first");
  run.options().Flag("S,size", &show.by_size, "The largest first");
  run.options().Flag("r,reverse", &show.reverse, "In reverse order");
  run.options().Flag("human-readable", &show.human, "Show sizes like 1.5 GiB; also -h beside other arguments");
  run.options().Flag("1,one", &one, "One name a line, as always");
  run.options().Arguments("PATH", &paths, "shoal:/a/b, also with the wildcards * ? [...] (default: shoal:/)", false);
  run.options().Epilogue("Exit status: 2 if a PATH does not exist, as with ls(1).");
  if (auto exit = run.Parse(WithHumanSizes(arguments))) return *exit;
  if (paths.empty()) paths = {"shoal:/"};
  auto named = run.Expand(paths);
  if (!named) return run.Fail(named.error());

  std::map<FileTree*, std::vector<Node>> files, directories;
  for (const Named& path : *named) {
    Result<Node> node = FindListed(path, show);
    if (!node) {
      run.Complain("cannot access", path.Shown(), node.error());
    } else {
      (node->IsDirectory() && !show.itself ? directories : files)[path.tree].push_back(std::move(*node));
    }
  }
  Lister lister(run, show);
  for (auto& [tree, nodes] : files) lister.Files(*tree, std::move(nodes), false);
  for (auto& [tree, nodes] : directories)
    lister.Directories(*tree, std::move(nodes), named->size() > 1 || show.recursive);
  return run.End({{"files", lister.TakeEntries()}}, 2);
}

}  // namespace shoal::cli
