// Tests whether two paths lead to the same file, through hard links, symbolic links or a mount of the cluster.
#pragma once

#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

bool SameFile(FileTree& one_tree, const Node& one, FileTree& other_tree, const Node& other);

// Whether `source` is a symbolic link that leads to `there`, whose bytes would be gone if the link took its place.
Result<bool> LeadsTo(FileTree& from, const Node& source, FileTree& to, const Node& there);

// Returns whether `path` and `other` are the same directory entry: the same name in the same directory.
bool SameName(FileTree& tree, const std::string& path, FileTree& other_tree, const Spot& other);

// Follows the chain of symbolic links that starts at `link`, and returns the directory and name of the final target.
Result<Spot> FollowLinks(FileTree& tree, Spot link);

}  // namespace shoal::trees
