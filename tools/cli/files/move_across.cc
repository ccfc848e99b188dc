#include "tools/cli/files/move_across.h"

#include <fmt/format.h>

#include <random>
#include <unordered_map>

#include "client/include/shoal/file_system.h"
#include "common/base/function_ref.h"
#include "common/report/values.h"
#include "tools/cli/files/walk_tree.h"

namespace shoal::cli {
namespace {

// Calls `leave` for each node of a tree, after all that is below it. Gives the first error.
Status ForEachNode(FileTree& tree, const Spot& spot, FunctionRef<Status(const Node& above, const Node& node)> leave) {
  struct Visitor : TreeVisitor {
    Visitor(const Node& t, decltype(leave) l) : top(t), call(l) {}
    bool Enter(const Node*, const Node&, uint64_t) override { return true; }
    void Leave(const Node* above, const Node& node, uint64_t) override {
      if (status) status = call(above ? *above : top, node);
    }
    void CannotList(const Node&, const Error& error) override { status = Fail(error); }
    const Node& top;
    decltype(leave) call;
    Status status;
  } visitor(spot.directory, leave);
  TRY_ASSIGN(const Node top, tree.Child(spot.directory, spot.name));
  WalkTree(tree, top, visitor);
  return std::move(visitor.status);
}

// What tells that an inode was changed. A plain value.
struct InodeStamp {
  uint64_t size = 0;
  int64_t mtime_ns = 0, ctime_ns = 0;
  bool operator==(const InodeStamp&) const = default;
};
// Of a tree. A plain value.
struct TreeStamps {
  std::unordered_map<InodeId, InodeStamp> inodes;
  std::vector<uint32_t> groups;  // in the order of a walk
  bool operator==(const TreeStamps&) const = default;
};

Result<TreeStamps> StampsOf(FileTree& tree, const Spot& spot) {
  TreeStamps stamps;
  TRY(ForEachNode(tree, spot, [&](const Node&, const Node& node) {
    stamps.inodes[node.attr.inode] = {node.attr.size, node.attr.mtime_ns, node.attr.ctime_ns};
    stamps.groups.push_back(node.attr.gid);
    return Status();
  }));
  return stamps;
}

// An ordinary user's copy has that user's group, to which the modes would open it.
Status KeepGroups(FileTree& tree, const Spot& copy, const TreeStamps& stamps) {
  size_t next = 0;
  return ForEachNode(tree, copy, [&](const Node&, const Node& node) -> Status {
    if (next == stamps.groups.size()) return Fail(ErrorCode::kCancelled, "somebody has added to the copy: try again");
    client::AttrChange change{.gid = stamps.groups[next++]};
    if (!node.IsLink()) change.mode = node.attr.mode & 07777;
    return change.gid == node.attr.gid ? Status() : tree.SetAttr(node, change);
  });
}

// What was made or written since the copy stays. Removing a hard link changes ctime, so that does not count.
Status RemoveCopied(FileCommand& run, FileTree& tree, const Spot& spot, const TreeStamps& stamps) {
  auto remove = [&](const Node& above, const std::string& name) -> Status {
    TRY_ASSIGN(const Node now, tree.Child(above, name));
    const auto then = stamps.inodes.find(now.attr.inode);
    const bool same =
        then != stamps.inodes.end() &&
        (now.IsDirectory() || (then->second.size == now.attr.size && then->second.mtime_ns == now.attr.mtime_ns));
    if (!same) return Fail(ErrorCode::kCancelled, "it changed after it was copied: move it again");
    return tree.Remove(above, name, now.IsDirectory());
  };
  return ForEachNode(tree, spot, [&](const Node& above, const Node& node) {
    if (const Status removed = remove(above, node.Name()); !removed)
      run.Complain("cannot remove", tree.Shown(node), removed.error());
    return Status();
  });
}

void RemoveOrComplain(FileCommand& run, FileTree& tree, const Spot& spot, const Node& node) {
  uint64_t removed = 0;
  const auto left = tree.RemoveAll(spot.directory, spot.name, node, &removed);
  if (!left) return run.Complain("cannot remove", tree.Shown(node), left.error());
  for (const FileTree::Left& one : *left) run.Complain("cannot remove", tree.Shown(one.path), one.error);
}

Status CopyUnchanged(FileCommand& run, FileTree& tree, const Spot& from, const Node& source, const Spot& to,
                     const TreeStamps& before) {
  WatchCalls([&run](const Progress& done) {
    if (!run.json())
      run.ShowProgress(fmt::format("Copying: {}, {}", Count(done.files, "file"), FormatSize(done.bytes)));
    return true;
  });
  const Status copied = tree.CopyAll(source, to.directory, to.name);
  WatchCalls(nullptr);
  TRY(copied);
  TRY_ASSIGN(const TreeStamps after, StampsOf(tree, from));
  if (after != before)
    return Fail(ErrorCode::kCancelled, "it changed while it was copied: stop its writers, and try again");
  return KeepGroups(tree, to, before);
}

}  // namespace

Status MoveAcross(FileCommand& run, FileTree& tree, const Spot& from, const Node& source, const Spot& to,
                  bool replace) {
  // Not hidden: after an interruption it is left over, and counts against the quota.
  const Spot part{to.directory,
                  fmt::format("shoal-mv-unfinished-{:08x}{:08x}", std::random_device()(), std::random_device()())};
  TRY_ASSIGN(const TreeStamps stamps, StampsOf(tree, from));
  Status placed = CopyUnchanged(run, tree, from, source, part, stamps);
  if (placed) placed = tree.Rename(part.directory, part.name, to.directory, to.name, replace);
  if (placed) return RemoveCopied(run, tree, from, stamps);
  if (const Result<Node> unfinished = tree.Child(part.directory, part.name)) {
    RemoveOrComplain(run, tree, part, *unfinished);
  }
  return placed;
}

}  // namespace shoal::cli
