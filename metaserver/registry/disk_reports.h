// Processes the disk reports of chunkservers: converts them, logs changes, and decides whether to suspend a server.
#pragma once

#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/registry/registry.h"

namespace shoal::meta {

class Chunkservers;
class Journal;

// Converts a chunkserver's disk reports. A disk counts as hung once an I/O has waited longer than `timeout` (0: never).
std::vector<DiskState> DisksOf(const google::protobuf::RepeatedPtrField<pb::DiskReport>& reports, Duration timeout);

// Logs an event for each data directory that has failed, hung or recovered since `entry` was updated. Returns true if a
// directory's failed state changed.
bool NoteDisks(Journal& journal, const ServerEntry& entry, const std::vector<DiskState>& disks);

// Returns whether a registered server with these disks must be refused the lease that lets it serve. Collects the
// cluster's current state, and lets ShallSuspend decide.
bool MustSuspend(const Chunkservers& servers, ServerId server, const std::vector<DiskState>& disks);

}  // namespace shoal::meta
