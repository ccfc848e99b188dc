// Moves what can't be renamed, because it would enter or leave a quota.
#pragma once

#include "tools/cli/files/file_command.h"

namespace shoal::cli {

// Copies `source`, which is at `from`, and removes it once the copy is whole, durable and at `to`. If the copy fails or
// the source changes meanwhile, the source stays and the copy goes. The error: why `to` was not made. Complains itself
// of what could not be removed.
Status MoveAcross(FileCommand& run, FileTree& tree, const Spot& from, const Node& source, const Spot& to, bool replace);

}  // namespace shoal::cli
