#include "tools/cli/files/move_across.h"

#include <fmt/format.h>

#include <random>

#include "client/include/shoal/file_system.h"
#include "common/report/values.h"
#include "tools/cli/files/walk_tree.h"

namespace shoal::cli {
namespace {

// A number that changes whenever anything in a tree does.
class TreeFingerprint : public TreeVisitor {
 public:
  static Result<size_t> Of(FileTree& tree, const Spot& spot) {
    TRY_ASSIGN(const Node top, tree.Child(spot.directory, spot.name));
    TreeFingerprint walk;
    WalkTree(tree, top, walk);
    TRY(walk.listed_);
    return walk.sum_;
  }

 private:
  bool Enter(const Node*, const Node& node, uint64_t) override {
    const client::Attr& attr = node.attr;
    sum_ +=
        std::hash<std::string>()(fmt::format("{} {} {} {}", attr.inode.value, attr.size, attr.mtime_ns, attr.ctime_ns));
    return listed_.has_value();
  }
  void Leave(const Node*, const Node&, uint64_t) override {}
  void CannotList(const Node&, const Error& error) override { listed_ = Fail(error); }

  size_t sum_ = 0;
  Status listed_;
};

void RemoveOrComplain(FileCommand& run, FileTree& tree, const Spot& spot, const Node& node) {
  uint64_t removed = 0;
  const auto left = tree.RemoveAll(spot.directory, spot.name, node, &removed);
  if (!left) return run.Complain("cannot remove", tree.Shown(node), left.error());
  for (const FileTree::Left& one : *left) run.Complain("cannot remove", tree.Shown(one.path), one.error);
}

Status CopyUnchanged(FileCommand& run, FileTree& tree, const Spot& from, const Node& source, const Spot& to) {
  TRY_ASSIGN(const size_t before, TreeFingerprint::Of(tree, from));
  WatchCalls([&run](const Progress& done) {
    if (!run.json())
      run.ShowProgress(fmt::format("Copying: {}, {}", Count(done.files, "file"), FormatSize(done.bytes)));
    return true;
  });
  const Status copied = tree.CopyAll(source, to.directory, to.name);
  WatchCalls(nullptr);
  TRY(copied);
  TRY_ASSIGN(const size_t after, TreeFingerprint::Of(tree, from));
  if (after != before)
    return Fail(ErrorCode::kCancelled, "it changed while it was copied: stop its writers, and try again");
  return {};
}

}  // namespace

Status MoveAcross(FileCommand& run, FileTree& tree, const Spot& from, const Node& source, const Spot& to,
                  bool replace) {
  // Not hidden: after an interruption it is left over, and counts against the quota.
  const Spot part{to.directory,
                  fmt::format("shoal-mv-unfinished-{:08x}{:08x}", std::random_device()(), std::random_device()())};
  Status placed = CopyUnchanged(run, tree, from, source, part);
  if (placed) placed = tree.Rename(part.directory, part.name, to.directory, to.name, replace);
  if (placed) {
    RemoveOrComplain(run, tree, from, source);
  } else if (const Result<Node> unfinished = tree.Child(part.directory, part.name)) {
    RemoveOrComplain(run, tree, part, *unfinished);
  }
  return placed;
}

}  // namespace shoal::cli
