// SnapshotLists: the unlisted directory `.snapshots` in every directory that is in a snapshot.
#pragma once

#include <string>
#include <string_view>

#include "client/state/core.h"

namespace shoal::client {

// Implements the virtual directory `.snapshots`, which the metaserver does not store, from the answers to
// LIST_SNAPSHOTS. No lease covers those answers, so nothing is cached.
// Owner: EngineImpl; lives on its loop. Errors: the metaserver's, and those of SnapshotNumbers::CheckRoom.
class SnapshotLists {
 public:
  explicit SnapshotLists(Core& core) : core_(core), numbers_(core.session.numbers()) {}

  // Returns the inode of `directory`'s virtual `.snapshots`, or kNotFound if the directory is in no snapshot. Call it
  // only if the directory has no real entry of that name.
  Task<Result<InodeId>> Find(const Cred& cred, InodeId directory);
  // Returns the `.snapshots` directory of which `inode` is a direct entry, or a null id.
  InodeId Above(InodeId inode);
  static Attr AttrOf(InodeId list, const Attr& directory);

  Task<Result<Attr>> Lookup(const Cred& cred, InodeId list, std::string_view name);
  Task<Result<DirPage>> Read(const Cred& cred, InodeId list, uint64_t cookie, uint32_t max_entries);

 private:
  // Sends LIST_SNAPSHOTS until a page has entries or is the last, and returns that page.
  Task<Result<pb::ListSnapshotsResponse>> Ask(const Cred& cred, InodeId directory, std::string name, uint64_t after);
  Attr Enter(InodeId directory, const pb::SnapshotInfo& snapshot);

  Core& core_;
  SnapshotNumbers& numbers_;
  std::string last_entered_;
};

}  // namespace shoal::client
