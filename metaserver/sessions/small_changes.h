// Changes that leave most of what others have cached true, so that their leases need only be suspended.
#pragma once

#include <string>
#include <vector>

#include "metaserver/txn/call.h"

namespace shoal::meta {

// An inode that an operation changes. A plain value.
struct InodeChange {
  static constexpr uint64_t kAttributes = 1;  // as `small`, of a file

  InodeId inode;
  // Not 0: only a file's attributes change, or a directory's attributes and `name`. Changes have the same number if one
  // suspension is enough for both.
  uint64_t small = 0;
  std::string name{};
};

// Of an operation that is about to be committed. `call`: null unless it is a client's request.
std::vector<InodeChange> InodeChangesOf(const View& view, pb::Method method, Call* call);

}  // namespace shoal::meta
