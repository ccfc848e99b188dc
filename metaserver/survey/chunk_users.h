// Who would miss a chunk.
#pragma once

#include <compare>
#include <optional>
#include <string>
#include <vector>

#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A file that has a chunk, and what keeps that file. A plain value.
struct ChunkUser {
  enum class Keeper { kName, kTrash, kSnapshot };
  Keeper keeper = Keeper::kName;
  uint64_t inode = 0;
  auto operator<=>(const ChunkUser&) const = default;

  // In place of a path, for one that has no name.
  std::string Label() const;
};

// The file, if it has a name or is in the trash.
std::optional<ChunkUser> NamedUser(InodeId file, const pb::InodeRecord& inode);

// Part of an operation: adds the file of a live extent, unless it is deleted for good.
Status AddUserOfExtent(View& view, InodeId file, uint64_t index, std::vector<ChunkUser>* users);

// The files of a shared chunk; the search ends when it has `enough`. All its past extents count as one, the file in
// which it began. Namespace thread.
Task<Result<std::vector<ChunkUser>>> UsersOfShared(Driver& driver, Store& store, ChunkId chunk, size_t enough);

}  // namespace shoal::meta
