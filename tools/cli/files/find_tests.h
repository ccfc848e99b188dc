// What the command line of `shoal find` asks for.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tools/cli/command.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {

// The tests, and what is done with what passes them all. A plain value.
struct FindQuery {
  // `now`: by the tree's clock.
  using Test = std::function<bool(const FileTree& tree, const Node& node, int64_t now)>;
  enum class Action { kPrint, kPrint0, kDelete };

  std::vector<Test> tests;
  bool empty = false;           // a test that may have to ask a server
  std::vector<Action> actions;  // in this order, until one fails
  uint64_t max_depth = UINT64_MAX, min_depth = 0;
};

// Takes the tests and actions out of the arguments, where they have one dash or two. Unlike flags each counts as often
// as it is given, and also with an empty value. kInvalidArgument names what is wrong.
Result<FindQuery> TakeFindQuery(Arguments* arguments);

}  // namespace shoal::cli
