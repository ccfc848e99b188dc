// Finds the files that use a chunk, and so would be affected by its loss.
#pragma once

#include <compare>
#include <optional>
#include <string>
#include <vector>

#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A file that uses a chunk, and what keeps the file alive: a directory entry, the trash or a snapshot.
struct ChunkUser {
  enum class Keeper { kName, kTrash, kSnapshot };
  Keeper keeper = Keeper::kName;
  uint64_t inode = 0;
  auto operator<=>(const ChunkUser&) const = default;

  // Returns text to show instead of a path, for a file that exists only in the trash or in a snapshot.
  std::string Label() const;
};

// Returns `file` as a ChunkUser if it has a directory entry or is in the trash, and nullopt otherwise.
std::optional<ChunkUser> NamedUser(InodeId file, const pb::InodeRecord& inode);

// Appends `file` to `users` if it has a directory entry or is in the trash, or if a snapshot still needs its chunk
// number `index`. Runs inside a metadata operation.
Status AddUserOfExtent(View& view, InodeId file, uint64_t index, std::vector<ChunkUser>* users);

// Returns the files that use a shared chunk, and stops searching once it has found `enough`. All references from
// snapshots count as one user: the file in which the chunk was created. Namespace thread.
Task<Result<std::vector<ChunkUser>>> UsersOfShared(Driver& driver, Store& store, ChunkId chunk, size_t enough);

}  // namespace shoal::meta
