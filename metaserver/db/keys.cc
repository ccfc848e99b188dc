#include "metaserver/db/keys.h"

#include <fmt/format.h>

namespace shoal::meta {
namespace {

const char* KindName(KeyKind kind) {
  switch (kind) {
    case KeyKind::kCommit: return "commit record";
    case KeyKind::kCluster: return "cluster record";
    case KeyKind::kLife: return "life record";
    case KeyKind::kIdRanges: return "id ranges";
    case KeyKind::kMode: return "mode record";
    case KeyKind::kBalance: return "settings of rebalancing";
    case KeyKind::kClientKey: return "client key";
    case KeyKind::kPolicy: return "storage policy";
    case KeyKind::kPolicyPause: return "pause of storage policies";
    case KeyKind::kInode: return "inode";
    case KeyKind::kDentry: return "directory entries";
    case KeyKind::kXattrs: return "xattrs of inode";
    case KeyKind::kExtent: return "extent of inode";
    case KeyKind::kOrphan: return "orphan";
    case KeyKind::kReap: return "reaped inode";
    case KeyKind::kTruncate: return "truncation of inode";
    case KeyKind::kCopies: return "change of copies";
    case KeyKind::kCopiesLeft: return "what is left of change of copies";
    case KeyKind::kChunk: return "chunk";
    case KeyKind::kBackref: return "reference to chunk";
    case KeyKind::kByServer: return "replica on server";
    case KeyKind::kServer: return "server";
    case KeyKind::kDrop: return "replica to drop on server";
    case KeyKind::kWork: return "work on chunk";
    case KeyKind::kUnknown: return "unknown replica on server";
    case KeyKind::kSession: return "session";
    case KeyKind::kSlot: return "slot of session";
    case KeyKind::kCopying: return "unfinished copy";
    case KeyKind::kArea: return "area";
    case KeyKind::kSnapshot: return "snapshot";
    case KeyKind::kRemovedName: return "name in the trash of area";
    case KeyKind::kSnapshotCounter: return "snapshot counter";
    case KeyKind::kFeed: return "change feed";
    case KeyKind::kFeedRecord: return "record of change feed";
    case KeyKind::kFeedMove: return "former name in change feed";
    case KeyKind::kFeedWriter: return "unrecorded close of session";
    case KeyKind::kOwner: return "owner in quota";
    case KeyKind::kInodeVersions: return "versions of inode";
    case KeyKind::kDentryVersions: return "versions of directory entries";
    case KeyKind::kXattrsVersions: return "versions of xattrs of inode";
    case KeyKind::kExtentVersions: return "versions of extent of inode";
    case KeyKind::kPastInode: return "inode in snapshot";
    case KeyKind::kPastDentry: return "directory entries in snapshot";
    case KeyKind::kPastXattrs: return "xattrs in snapshot";
    case KeyKind::kPastExtent: return "extent in snapshot";
  }
  return "unknown record";
}

// Returns the key kind that corresponds to `kind` in the group that begins with `first`. The three groups (live
// records, version lists, past records) each list inode, directory entries, xattrs and extent in that order.
KeyKind InGroupOf(KeyKind first, KeyKind kind) {
  return static_cast<KeyKind>(static_cast<int>(first) | (static_cast<int>(kind) & 3));
}

}  // namespace

KeyKind PastKindOf(KeyKind versioned) { return InGroupOf(KeyKind::kPastInode, versioned); }

Key VersionsKey(const Key& live) {
  const KeyKind kind = InGroupOf(KeyKind::kInodeVersions, live.kind());
  return live.numbers() == 1 ? Key(kind, live.number(0)) : Key(kind, live.number(0), live.number(1));
}

Key PastKey(uint64_t holder, const Key& live) {
  const KeyKind kind = PastKindOf(live.kind());
  return live.numbers() == 1 ? Key(kind, holder, live.number(0)) : Key(kind, holder, live.number(0), live.number(1));
}

Key LiveKey(const Key& key) {
  const KeyKind kind = InGroupOf(KeyKind::kInode, key.kind());
  const size_t first = key.kind() >= KeyKind::kPastInode ? 1 : 0;
  return key.numbers() == first + 1 ? Key(kind, key.number(first))
                                    : Key(kind, key.number(first), key.number(first + 1));
}

std::string Key::ToString() const {
  if (size_ < kHead) return "no key";
  std::string text = KindName(kind());
  for (size_t i = 0; i < numbers(); ++i) text += fmt::format("{}{:x}", i ? "/" : " ", number(i));
  return text;
}

}  // namespace shoal::meta
