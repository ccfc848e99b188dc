// shoal du PATH...: prints the space that directories use, like du(1).
#include <fmt/format.h>

#include <map>
#include <set>

#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"
#include "tools/cli/files/walk_tree.h"

namespace shoal::cli {
namespace {

// The command-line options of `shoal du`.
struct DuOptions {
  bool all = false, summarize = false, apparent = false, total = false, human = false;
  uint64_t depth = UINT64_MAX;
};

// Adds up and prints the space used below some paths. A file with several hard links, or below several of the paths, is
// counted once.
class DiskUsage : public TreeVisitor {
 public:
  DiskUsage(FileCommand& run, const DuOptions& options) : run_(run), options_(options) {}

  // Prints the usage of each path, and returns the grand total in bytes.
  uint64_t Count(const std::vector<Named>& paths);
  void Print(const std::string& path, uint64_t bytes);
  nlohmann::ordered_json TakeEntries() { return std::move(entries_); }

 private:
  using Tops = std::vector<std::pair<FileTree*, Node>>;

  void AskQuotas(const Tops& tops);
  bool Enter(const Node* above, const Node& node, uint64_t depth) override;
  void Leave(const Node* above, const Node& node, uint64_t depth) override;
  void CannotList(const Node& directory, const Error& error) override {
    run_.Complain("cannot read directory", tree_->Shown(directory), error);
  }

  FileCommand& run_;
  const DuOptions options_;
  FileTree* tree_ = nullptr;
  // `named_` holds the inodes of the path arguments. `seen_` holds the visited inodes that the walk could reach again
  // (path arguments and hard-linked files), so that each is counted once.
  std::set<std::pair<FileTree*, InodeId>> named_, seen_;
  // A stack: the grand total, then the running sum of each node from the top of the walk to the current one. nullopt
  // stands for an inode that was already counted.
  std::vector<std::optional<uint64_t>> sums_ = {0};
  // Total bytes below each directory, as read from its quota's usage counters. These directories are not walked.
  std::map<std::pair<FileTree*, InodeId>, uint64_t> counted_;
  nlohmann::ordered_json entries_ = nlohmann::ordered_json::array();
};

void DiskUsage::Print(const std::string& path, uint64_t bytes) {
  if (run_.json()) {
    entries_.push_back({{"path", path}, {"bytes", bytes}});
    return;
  }
  const uint64_t shown = options_.apparent ? bytes : (bytes + 1023) / 1024;
  run_.Print(options_.human ? FormatSize(bytes) : std::to_string(shown), '\t');
  run_.Print(path);
}

bool DiskUsage::Enter(const Node*, const Node& node, uint64_t) {
  const std::pair key(tree_, node.attr.inode);
  const bool may_repeat = (!node.IsDirectory() && node.attr.nlink > 1) || named_.contains(key);
  sums_.emplace_back();
  if (may_repeat && !seen_.insert(key).second) return false;
  sums_.back() = options_.apparent ? node.attr.size : node.attr.allocated_bytes;
  const auto counted = counted_.find(key);
  if (counted != counted_.end()) *sums_.back() += counted->second;
  return counted == counted_.end();
}

// Fills `counted_` from the usage counters of directory quotas, which saves walking the trees. Leaves it empty unless
// each path has such counters and none lies below another, since a file could otherwise be counted twice.
void DiskUsage::AskQuotas(const Tops& tops) {
  for (const auto& [tree, node] : tops) {
    const auto below = node.IsDirectory() ? tree->CountedBelow(node) : std::nullopt;
    if (!below) return counted_.clear();
    for (const InodeId above : below->above) {
      if (named_.contains({tree, above})) return counted_.clear();
    }
    counted_[{tree, node.attr.inode}] = options_.apparent ? below->bytes : below->allocated_bytes;
  }
}

void DiskUsage::Leave(const Node*, const Node& node, uint64_t depth) {
  const std::optional<uint64_t> bytes = sums_.back();
  sums_.pop_back();
  if (!bytes) return;
  *sums_.back() += *bytes;
  if (depth == 0 || (depth <= options_.depth && (options_.all || node.IsDirectory())))
    Print(tree_->Shown(node), *bytes);
}

uint64_t DiskUsage::Count(const std::vector<Named>& paths) {
  Tops tops;
  for (const Named& path : paths) {
    Result<Node> node = path.tree->Find(path.path, false);
    if (node) {
      named_.emplace(path.tree, node->attr.inode);
      tops.emplace_back(path.tree, std::move(*node));
    } else {
      run_.Complain("cannot access", path.Shown(), node.error());
    }
  }
  if (options_.depth == 0) AskQuotas(tops);
  for (const auto& [tree, node] : tops) {
    tree_ = tree;
    WalkTree(*tree, node, *this);
  }
  return *sums_.front();
}

}  // namespace

int RunDu(const Arguments& arguments) {
  FileCommand run("du", "Shows how much space files and directories use, not counting copies, without a mount.");
  DuOptions count;
  std::string depth;
  std::vector<std::string> paths;
  run.options().Flag("s,summarize", &count.summarize, "Only the sum for each PATH; instant if each has a quota");
  run.options().Flag("a,all", &count.all, "Files, too, not only directories");
  run.options().Flag("b,bytes", &count.apparent, "Add up the sizes of files, in bytes (else the space used, in KiB)");
  run.options().Flag("c,total", &count.total, "The sum of all, too");
  run.options().Text("d,max-depth", &depth, "Only directories at most so many levels below PATH", "N");
  run.options().Flag("human-readable", &count.human, "Show sizes like 1.5 GiB; also -h beside other arguments");
  run.options().Arguments("PATH", &paths, "shoal:/a/b, also with the wildcards * ? [...] (default: shoal:/)", false);
  if (auto exit = run.Parse(WithHumanSizes(arguments))) return *exit;
  if (run.options().Given("max-depth")) {
    Result<uint64_t> levels = ParseCount("--max-depth", depth);
    if (!levels) return run.Fail(Failure::Usage(levels.error().message));
    count.depth = *levels;
  }
  if (count.summarize) count.depth = 0;
  if (paths.empty()) paths = {"shoal:/"};
  auto named = run.Expand(paths);
  if (!named) return run.Fail(named.error());
  DiskUsage usage(run, count);
  const uint64_t total = usage.Count(*named);
  if (count.total && !run.json()) usage.Print("total", total);
  return run.End({{"paths", usage.TakeEntries()}, {"total_bytes", total}});
}

}  // namespace shoal::cli
