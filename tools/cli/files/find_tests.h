// Parses the tests and actions on the command line of `shoal find`.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tools/cli/command.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {

// The tests of a `shoal find` command, and the actions for the files that pass them all.
struct FindQuery {
  // Returns true if `node` passes the test. `now` is the current time in ns, by the clock of `tree`.
  using Test = std::function<bool(const FileTree& tree, const Node& node, int64_t now)>;
  enum class Action { kPrint, kPrint0, kDelete };

  std::vector<Test> tests;
  bool empty = false;           // -empty; not in `tests`, as it may have to list a directory on the server
  std::vector<Action> actions;  // run in this order for each file, until one fails
  uint64_t max_depth = UINT64_MAX, min_depth = 0;
};

// Removes find's tests and actions (such as -name or --delete) from `arguments`, and returns them parsed. Unlike with
// ordinary options, a repeated test applies each time, and an empty value is not ignored. Fails with kInvalidArgument,
// saying what is wrong.
Result<FindQuery> TakeFindQuery(Arguments* arguments);

}  // namespace shoal::cli
