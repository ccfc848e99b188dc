// What chunkservers report of their disks, and what follows from it.
#pragma once

#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/registry.h"

namespace shoal::meta {

class Chunkservers;
class Journal;

// `timeout`: see MetaServerOptions::disk_timeout.
std::vector<DiskState> DisksOf(const google::protobuf::RepeatedPtrField<pb::DiskReport>& reports, Duration timeout);

// Notes directories that fail, hang or recover; true when the set of failed ones changed.
bool NoteDisks(Journal& journal, const ServerEntry& entry, const std::vector<DiskState>& disks);

// Whether a server with these disks is to get no lease. A hung disk blocks every write and recovery that involves it,
// until its server is dead. That also takes the server's other disks away, so it is suspended only while enough are
// left for writes and, until its grace period is over, no other one is awaited.
bool MustSuspend(const Chunkservers& servers, ServerId server, const std::vector<DiskState>& disks);

}  // namespace shoal::meta
