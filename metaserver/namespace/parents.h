// Maintains the list of directories in which a file has names (InodeRecord.parent, other_parents). Under a client key
// that squashes user ids, it decides whether a user may access the file by inode number (sessions/key_rights.h).
#pragma once

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

class Driver;
class Store;

// If a file gets more hard links than this, its list of parent directories is dropped, and they count as unknown.
inline constexpr int kMostParents = 64;

// Update the parent directories of a non-directory inode when one of its names is added, removed or moved. MoveParent
// reads the link count to tell whether that is the only name.
void AddParent(pb::InodeRecord* file, InodeId directory);
void RemoveParent(pb::InodeRecord* file, InodeId directory);
void MoveParent(pb::InodeRecord* file, InodeId from, InodeId to);

// Fills in the parent directory of files with one name that older versions of Shoal created without it. At its end it
// sets LifeRecord.parents_known; until then HandIn runs it at each start.
Task<Status> FindParents(Driver& driver, Store& store);

}  // namespace shoal::meta
