// SnapshotLists: the unlisted directory `.snapshots` in every directory that is in a snapshot.
#pragma once

#include <string>
#include <string_view>

#include "client/state/core.h"

namespace shoal::client {

// The metaserver has no such directory: it is made of the answers to LIST_SNAPSHOTS. No lease covers those, so nothing
// of it is cached. Owner: EngineImpl; lives on its loop. Errors: the metaserver's, SnapshotNumbers::CheckRoom's.
class SnapshotLists {
 public:
  explicit SnapshotLists(Core& core) : core_(core), numbers_(core.session.numbers()) {}

  // The list of a directory that has no entry of that name. kNotFound: there is none.
  Task<Result<InodeId>> Find(const Cred& cred, InodeId directory);
  // The list in which this inode is an entry; none if it isn't one.
  InodeId Above(InodeId inode);
  static Attr AttrOf(InodeId list, const Attr& directory);

  Task<Result<Attr>> Lookup(const Cred& cred, InodeId list, std::string_view name);
  Task<Result<DirPage>> Read(const Cred& cred, InodeId list, uint64_t cookie, uint32_t max_entries);

 private:
  // The first part that is not empty, or the last one.
  Task<Result<pb::ListSnapshotsResponse>> Ask(const Cred& cred, InodeId directory, std::string name, uint64_t after);
  Attr Enter(InodeId directory, const pb::SnapshotInfo& snapshot);

  Core& core_;
  SnapshotNumbers& numbers_;
  std::string last_entered_;
};

}  // namespace shoal::client
