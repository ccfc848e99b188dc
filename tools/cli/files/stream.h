// From a file to standard output.
#pragma once

#include <cstdint>

#include "tools/cli/files/tree.h"

namespace shoal::cli {

// Writes all of it.
Status WriteAll(int descriptor, const Buffer& data);
// Writes a whole file. Errors: their message names it.
Status WriteOut(FileTree& tree, Node node, int descriptor);
// Whether the descriptor writes to that file, which then would grow as long as it is read.
bool IsOutput(FileTree& tree, const Node& node, int descriptor);
// What was typed or piped into this command.
Status WriteInputOut(int descriptor);

}  // namespace shoal::cli
