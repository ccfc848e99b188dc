#include "client/trees/same_file.h"

namespace shoal::trees {

bool SameFile(FileTree& one_tree, const Node& one, FileTree& other_tree, const Node& other) {
  if (one_tree.Id() == other_tree.Id()) return one.IsSame(other);
  // One tree may reach the other's cluster through a mount, which shows the cluster's inode numbers. So compare inode
  // and cluster.
  return one.attr.inode == other.attr.inode && one_tree.ClusterOf(one) == other_tree.ClusterOf(other);
}

Result<bool> LeadsTo(FileTree& from, const Node& source, FileTree& to, const Node& there) {
  if (!source.IsLink() || there.IsLink()) return false;
  const Result<Node> behind = from.Find(source.path.Text(), true);
  if (!behind && !IsAboutPath(behind.error())) return Fail(behind.error());
  return behind && SameFile(from, *behind, to, there);
}

bool SameName(FileTree& tree, const std::string& path, FileTree& other_tree, const Spot& other) {
  if (NameOf(path) != other.name) return false;
  const Result<Spot> spot = FindSpot(tree, path);
  return spot && SameFile(tree, spot->directory, other_tree, other.directory);
}

Result<Spot> FollowLinks(FileTree& tree, Spot link) {
  constexpr int kMostLinks = 40;
  for (int links = 0; links <= kMostLinks; ++links) {
    TRY_ASSIGN(const Node node, tree.Child(link.directory, link.name));
    if (!node.IsLink()) return link;
    const Result<std::string> target = tree.Readlink(node);
    TRY(target);
    TRY_ASSIGN(link, FindSpot(tree, target->starts_with('/') ? *target : link.directory.path.Below(*target).Text()));
  }
  return Fail(ErrorCode::kTooManySymlinks);
}

}  // namespace shoal::trees
