// Handles the source arguments of `shoal cp`, which may repeat, overlap or have the same names.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/trees/copier.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {

using trees::Copier;
using trees::CopyOptions;

// The directory, and possibly the name, to which `shoal cp` copies.
struct Destination {
  std::shared_ptr<const Node> directory;
  std::string name;           // the copy's name if there is one source; if empty, each source keeps its own name
  bool is_directory = false;  // the target was written with a trailing slash
};

// Starts copying each source: a file, a directory, a directory's contents ("dir/."), or, without -r, the data read from
// a pipe or device. The copies may run concurrently, but the result is as if they ran in order, as with cp(1).
void CopySources(FileCommand& run, Copier& copier, const std::vector<Named>& sources, FileTree& to_tree,
                 const Destination& to, const CopyOptions& options);

}  // namespace shoal::cli
