// Identifies small changes, such as a chmod or one new name, that leave most of what other clients have cached valid.
// For those, the clients' leases are only suspended: the clients drop the attributes and that name, and keep the rest.
#pragma once

#include <string>
#include <vector>

#include "metaserver/txn/call.h"

namespace shoal::meta {

// Describes an operation's change to one inode.
struct InodeChange {
  static constexpr uint64_t kAttributes = 1;  // the value of `small` when only a file's attributes change

  InodeId inode;
  // Nonzero if the change is small: only a file's attributes, or only a directory's attributes and its entry `name`.
  // Equal values mean that other clients must drop the same data from their caches, so they need to be asked only once.
  uint64_t small = 0;
  std::string name{};
  // The inode is a directory whose names change, but whose permissions and subdirectories stay. Path leases survive
  // that.
  bool keeps_paths = false;
  bool reaps = false;  // the inode is a file without a name, which is now deleted or left to the trash
};

// Returns the inode changes of an operation that is about to be committed. `call` is the client's request, or null if
// the operation did not come from a client.
std::vector<InodeChange> InodeChangesOf(const View& view, pb::Method method, Call* call);

}  // namespace shoal::meta
