// shoal find PATH... [-name PATTERN] ...: lists the files below the paths that pass all tests, like find(1).
#include <fmt/format.h>

#include <algorithm>

#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"
#include "tools/cli/files/find_tests.h"
#include "tools/cli/files/walk_tree.h"

namespace shoal::cli {
namespace {

class Finder : public TreeVisitor {
 public:
  Finder(FileCommand& run, const FindQuery& query)
      : run_(run), query_(query), deletes_(std::ranges::count(query.actions, FindQuery::Action::kDelete) > 0) {}

  void Search(const Named& path);
  nlohmann::ordered_json TakeEntries() { return std::move(entries_); }

 private:
  bool Enter(const Node* above, const Node& node, uint64_t depth) override {
    if (!deletes_) Visit(above, node, depth);
    return depth < query_.max_depth;
  }
  // With -delete, test and act on a directory only when the walk leaves it, so that its contents are deleted first.
  void Leave(const Node* above, const Node& node, uint64_t depth) override {
    if (deletes_) Visit(above, node, depth);
  }
  void CannotList(const Node& directory, const Error& error) override {
    const std::string shown = tree_->Shown(directory);
    run_.Complain(shown, error.code, fmt::format("'{}': {}", shown, Why(error)));
  }
  void Visit(const Node* above, const Node& node, uint64_t depth);
  bool IsEmpty(const Node& node);
  Status Delete(const Node* above, const Node& node);

  FileCommand& run_;
  const FindQuery& query_;
  const bool deletes_;
  FileTree* tree_ = nullptr;
  int64_t now_ = 0;
  nlohmann::ordered_json entries_ = nlohmann::ordered_json::array();
};

void Finder::Search(const Named& path) {
  if (std::exchange(tree_, path.tree) != path.tree) now_ = tree_->Now();
  const Result<Node> node = tree_->Find(path.path, false);
  if (node) return WalkTree(*tree_, *node, *this);
  run_.Complain(path.Shown(), node.error().code, fmt::format("'{}': {}", path.Shown(), Why(node.error())));
}

bool Finder::IsEmpty(const Node& node) {
  if (!node.IsDirectory()) return node.IsFile() && node.attr.size == 0;
  const Result<std::vector<Node>> nodes = tree_->List(node);
  if (!nodes) CannotList(node, nodes.error());
  return nodes && nodes->empty();
}

Status Finder::Delete(const Node* above, const Node& node) {
  const std::string name = node.Name();
  if (above) return tree_->Remove(*above, name, node.IsDirectory());
  if (!IsName(name)) return Fail(name.empty() ? ErrorCode::kBusy : ErrorCode::kInvalidArgument);
  TRY_ASSIGN(const Spot spot, FindSpot(*tree_, node.path.Text()));
  return tree_->Remove(spot.directory, name, node.IsDirectory());
}

void Finder::Visit(const Node* above, const Node& node, uint64_t depth) {
  const auto passes = [&](const FindQuery::Test& test) { return test(*tree_, node, now_); };
  if (depth < query_.min_depth || !std::ranges::all_of(query_.tests, passes)) return;
  if (query_.empty && !IsEmpty(node)) return;
  for (const FindQuery::Action action : query_.actions) {
    if (action == FindQuery::Action::kDelete) {
      if (Status deleted = Delete(above, node); !deleted)
        return run_.Complain("cannot delete", tree_->Shown(node), deleted.error());
    } else if (!run_.json()) {
      run_.Print(tree_->Shown(node), action == FindQuery::Action::kPrint0 ? '\0' : '\n');
    }
  }
  if (run_.json()) entries_.push_back(NodeJson(*tree_, node));
}

}  // namespace

int RunFind(const Arguments& arguments) {
  FileCommand run("find", "Lists the files below directories that pass all tests, without a mount.");
  std::string taken;  // unused: these options are declared only for --help, and TakeFindQuery parses them
  bool empty = false, remove = false, print = false, print0 = false;
  std::vector<std::string> paths;
  run.options().Text("name", &taken, "The name matches a pattern with * ? [...]", "PATTERN");
  run.options().Text("iname", &taken, "The same, in capitals or not", "PATTERN");
  run.options().Text("path", &taken, "The whole path matches", "PATTERN");
  run.options().Text("type", &taken, "f: files, d: directories, l: symbolic links, p, s, b, c; f,l: both", "LETTER");
  run.options().Text("size", &taken, "+10M: larger than 10 MiB, -10M: smaller; also c (bytes), k, G", "N");
  run.options().Text("mtime", &taken, "+7: changed more than 7 whole days ago, -7: less", "DAYS");
  run.options().Text("mmin", &taken, "+7: changed more than 7 minutes ago, -7: less", "MINUTES");
  run.options().Text("atime", &taken, "As --mtime, for the last read", "DAYS");
  run.options().Text("amin", &taken, "As --mmin, for the last read", "MINUTES");
  run.options().Text("ctime", &taken, "As --mtime, for the last change of the content or the attributes", "DAYS");
  run.options().Text("cmin", &taken, "As --mmin, for that change", "MINUTES");
  run.options().Text("user", &taken, "The owner, by name or number", "USER");
  run.options().Text("group", &taken, "The group, by name or number", "GROUP");
  run.options().Text("maxdepth", &taken, "At most so many levels below PATH", "N");
  run.options().Text("mindepth", &taken, "At least so many levels below PATH", "N");
  run.options().Flag("empty", &empty, "Empty files and directories");
  run.options().Flag("delete", &remove, "Delete what passes all tests");
  run.options().Flag("print", &print, "Print it (as always, but for --delete)");
  run.options().Flag("print0", &print0, "A zero byte behind each path, for xargs -0");
  run.options().Arguments("PATH", &paths, "shoal:/a/b, also with the wildcards * ? [...] (default: shoal:/)", false);
  run.options().Epilogue("One dash is enough, as in find(1): shoal find shoal:/logs -name '*.gz' -mtime +7 -delete");
  Arguments rest = arguments;
  Result<FindQuery> query = TakeFindQuery(&rest);
  if (!query && std::ranges::count(arguments, "--json") > 0) rest = {"--json"};
  if (auto exit = run.Parse(rest)) return *exit;
  if (!query) return run.Fail(Failure::Usage(query.error().message));
  query->empty = query->empty || empty;  // the form --empty=true is parsed as an ordinary flag, not by TakeFindQuery
  if (print0) query->actions.push_back(FindQuery::Action::kPrint0);
  if (remove) query->actions.push_back(FindQuery::Action::kDelete);
  if (print || query->actions.empty()) query->actions.push_back(FindQuery::Action::kPrint);
  if (paths.empty()) paths = {"shoal:/"};
  auto named = run.Expand(paths);
  if (!named) return run.Fail(named.error());
  Finder finder(run, *query);
  for (const Named& path : *named) finder.Search(path);
  return run.End({{"files", finder.TakeEntries()}});
}

}  // namespace shoal::cli
