// shoal rm PATH...: removes files and, with -r, whole directories.
#include <fmt/format.h>

#include <atomic>

#include "common/base/work_queue.h"
#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"
#include "tools/cli/files/walk_tree.h"

namespace shoal::cli {
namespace {

constexpr size_t kRemovers = 16;

// The command-line options of `shoal rm`.
struct RmOptions {
  bool recursive = false, force = false, directories = false, verbose = false;
};

// Removes files and trees. A tree is normally removed by the metaserver. With --verbose, each name must be printed, so
// this class walks the tree, removes the files on several threads, and then the emptied directories.
class Remover : public TreeVisitor {
 public:
  Remover(FileCommand& run, const RmOptions& options) : run_(run), options_(options), pool_("remove", kRemovers) {}

  void Remove(const Named& path);
  uint64_t removed() const { return removed_; }

 private:
  // A directory to remove once its files are gone, and its parent (`above`).
  struct Emptied {
    Node above, directory;
  };

  bool Enter(const Node*, const Node&, uint64_t) override { return true; }
  void Leave(const Node* above, const Node& node, uint64_t depth) override;
  void CannotList(const Node& directory, const Error& error) override {
    run_.Complain("cannot remove", tree_->Shown(directory), error);
  }
  void RemoveAll(FileTree& tree, const Node& above, const Node& node);
  void RemoveOne(FileTree& tree, const Node& above, const Node& node);

  FileTree* tree_ = nullptr;      // the tree being walked
  std::vector<Emptied> emptied_;  // subdirectories come before their parents
  FileCommand& run_;
  const RmOptions options_;
  std::atomic<uint64_t> removed_{0};
  WorkQueue pool_;
};

void Remover::RemoveOne(FileTree& tree, const Node& above, const Node& node) {
  Status removed = tree.Remove(above, node.Name(), node.IsDirectory());
  if (!removed && options_.force && removed.error().code == ErrorCode::kNotFound) return;
  if (!removed) return run_.Complain("cannot remove", tree.Shown(node), removed.error());
  ++removed_;
  if (options_.verbose && !run_.json())
    run_.Print(fmt::format("removed {}'{}'", node.IsDirectory() ? "directory " : "", tree.Shown(node)));
}

// Removes a whole tree with one library call, and reports the entries that could not be removed.
void Remover::RemoveAll(FileTree& tree, const Node& above, const Node& node) {
  uint64_t removed = 0;
  Result<std::vector<FileTree::Left>> left = tree.RemoveAll(above, node.Name(), node, &removed);
  removed_ += removed;
  if (!left) return run_.Complain("cannot remove", tree.Shown(node), left.error());
  for (const FileTree::Left& one : *left) run_.Complain("cannot remove", tree.Shown(one.path), one.error);
}

void Remover::Leave(const Node* above, const Node& node, uint64_t) {
  if (!above) return;
  if (node.IsDirectory()) return emptied_.push_back({*above, node});
  pool_.PushWhenRoom([this, directory = *above, node] { RemoveOne(*tree_, directory, node); });
}

void Remover::Remove(const Named& path) {
  FileTree& tree = *path.tree;
  const std::string shown = path.Shown(), name = NameOf(path.path);
  if (name.empty()) {
    return run_.Complain(
        shown, ErrorCode::kBusy,
        fmt::format("'{}' is the root of the file system: to remove what is in it, write '{}*'", shown, shown));
  }
  if (!IsName(name) && tree.Find(path.path, false)) {
    return run_.Complain(shown, ErrorCode::kInvalidArgument,
                         fmt::format("refusing to remove '.' or '..' directory: skipping '{}'", shown));
  }
  Result<Spot> spot = FindSpot(tree, path.path);
  Result<Node> node = spot ? tree.Child(spot->directory, name) : Result<Node>(Fail(spot.error()));
  if (node && path.path.ends_with('/') && !node->IsDirectory()) {
    node = tree.Find(path.path, true);
    // Refuse a symbolic link with a trailing slash. rm(1) would empty the directory that it points to, and then fail on
    // the link.
    if (node) {
      return run_.Complain(shown, ErrorCode::kNotDirectory,
                           fmt::format("cannot remove '{}': it is a symbolic link: leave out the slash to remove that, "
                                       "or add * for what is in its directory",
                                       shown));
    }
    // For "link/" where the link is part of a loop, report ENOTDIR, as unlink(2) does.
    if (node.error().code == ErrorCode::kTooManySymlinks) node = Fail(ErrorCode::kNotDirectory);
  }
  if (!node) {
    const bool absent = node.error().code == ErrorCode::kNotFound || node.error().code == ErrorCode::kNotDirectory;
    if (!absent || !options_.force) run_.Complain("cannot remove", shown, node.error());
    return;
  }
  node->path = TreePath(path.path);  // messages should show the path as the user wrote it
  if (node->IsDirectory() && !options_.recursive && !options_.directories)
    return run_.Complain("cannot remove", shown, Error{ErrorCode::kIsDirectory, ""});
  if (!node->IsDirectory() || !options_.recursive) return RemoveOne(tree, spot->directory, *node);
  if (!options_.verbose || run_.json()) return RemoveAll(tree, spot->directory, *node);
  tree_ = &tree;
  WalkTree(tree, *node, *this);
  pool_.WaitUntilIdle();
  for (const Emptied& one : std::exchange(emptied_, {})) RemoveOne(tree, one.above, one.directory);
  RemoveOne(tree, spot->directory, *node);
}

}  // namespace

int RunRm(const Arguments& arguments) {
  FileCommand run("rm", "Removes files and directories, without a mount.");
  RmOptions options;
  std::vector<std::string> paths;
  run.options().Flag("r,recursive", &options.recursive, "Directories with all that is in them; also -R");
  run.options().Flag("f,force", &options.force, "No error for what does not exist");
  run.options().Flag("d,dir", &options.directories, "Empty directories");
  run.options().Flag("v,verbose", &options.verbose, "Say what is removed");
  run.options().Arguments("PATH", &paths, "shoal:/a/b, also with the wildcards * ? [...]; with -f none is needed",
                          false);
  run.options().Epilogue("Nobody is asked. Without trash or a snapshot, there is no way back.");
  if (auto exit = run.Parse(WithSmallR(arguments))) return *exit;
  if (paths.empty() && !options.force) return run.Fail(Failure::Usage("PATH is missing"));
  auto named = run.Expand(paths);
  if (!named) return run.Fail(named.error());
  Remover remover(run, options);
  for (const Named& path : *named) remover.Remove(path);
  return run.End({{"removed", remover.removed()}});
}

}  // namespace shoal::cli
