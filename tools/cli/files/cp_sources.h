// The sources of one `shoal cp`, which may repeat, overlap and have the same names.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/trees/copier.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {

using trees::Copier;
using trees::CopyOptions;

// Where the copies go. A plain value.
struct Destination {
  std::shared_ptr<const Node> directory;
  std::string name;           // of the only source's copy; empty: each has its own
  bool is_directory = false;  // its name was written with a slash at the end
};

// Begins to copy each: a file, a directory, what is in one ("dir/."), or, without -r, what a pipe or device gives. The
// outcome is that of one after the other, as with cp(1).
void CopySources(FileCommand& run, Copier& copier, const std::vector<Named>& sources, FileTree& to_tree,
                 const Destination& to, const CopyOptions& options);

}  // namespace shoal::cli
