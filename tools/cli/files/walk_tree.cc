#include "tools/cli/files/walk_tree.h"

#include <algorithm>
#include <deque>

namespace shoal::cli {

void WalkTree(FileTree& tree, const Node& top, TreeVisitor& visitor) {
  struct Level {
    Node node;
    std::vector<Node> left;  // children still to visit, in reverse order
  };
  std::deque<Level> levels;
  const auto above = [&] { return levels.empty() ? nullptr : &levels.back().node; };
  const auto enter = [&](Node node) {
    std::vector<Node> below;
    if (visitor.Enter(above(), node, levels.size()) && node.IsDirectory()) {
      Result<std::vector<Node>> listed = tree.List(node);
      if (listed) below = std::move(*listed);
      if (!listed) visitor.CannotList(node, listed.error());
    }
    std::ranges::reverse(below);
    levels.push_back({std::move(node), std::move(below)});
  };
  enter(top);
  while (!levels.empty()) {
    Level& level = levels.back();
    if (level.left.empty()) {
      const Node done = std::move(level.node);
      levels.pop_back();
      visitor.Leave(above(), done, levels.size());
    } else {
      Node next = std::move(level.left.back());
      level.left.pop_back();
      enter(std::move(next));
    }
  }
}

}  // namespace shoal::cli
