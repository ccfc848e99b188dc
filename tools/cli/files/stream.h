// Copies a file's contents to a descriptor, such as standard output.
#pragma once

#include <cstdint>

#include "tools/cli/files/tree.h"

namespace shoal::cli {

// Writes all of `data` to `descriptor`, continuing after short writes.
Status WriteAll(int descriptor, const Buffer& data);
// Writes the whole file `node` to `descriptor`. The message of an open or read error names the file.
Status WriteOut(FileTree& tree, Node node, int descriptor);
// Returns true if `descriptor` refers to the file `node`. Copying the file to it would then never end.
bool IsOutput(FileTree& tree, const Node& node, int descriptor);
// Copies standard input to `descriptor` until EOF.
Status WriteInputOut(int descriptor);

}  // namespace shoal::cli
