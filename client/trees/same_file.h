// Whether two paths lead to one file: by links of both kinds, or through a mount of the cluster.
#pragma once

#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

bool SameFile(FileTree& one_tree, const Node& one, FileTree& other_tree, const Node& other);

// Whether `source` is a symbolic link that leads to `there`, whose bytes would be gone if the link took its place.
Result<bool> LeadsTo(FileTree& from, const Node& source, FileTree& to, const Node& there);

// Whether the last name of `path` is that name in that directory.
bool SameName(FileTree& tree, const std::string& path, FileTree& other_tree, const Spot& other);

// Where the symbolic link at `link` leads in the end.
Result<Spot> FollowLinks(FileTree& tree, Spot link);

}  // namespace shoal::trees
