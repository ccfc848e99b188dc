// In which directories a file has its names (InodeRecord.parent, other_parents): who may search none of them can't come
// to the file by its number either (sessions/key_rights.h).
#pragma once

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/proto/record.pb.h"

namespace shoal::meta {

class Driver;
class Store;

// Beyond that many names it is no longer kept, and stays unknown.
inline constexpr int kMostParents = 64;

// Of anything but a directory: another name; a name less; a name that has moved, by its link count the only one or not.
void AddParent(pb::InodeRecord* file, InodeId directory);
void RemoveParent(pb::InodeRecord* file, InodeId directory);
void MoveParent(pb::InodeRecord* file, InodeId from, InodeId to);

// Adds it to files with one name that earlier versions have made. Does nothing when it has come to its end before, in
// this run or an earlier one (LifeRecord.parents_known).
Task<Status> FindParents(EventLoop& loop, Driver& driver, Store& store);

}  // namespace shoal::meta
