// What chunkservers report of their disks, and what follows from it.
#pragma once

#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/registry/registry.h"

namespace shoal::meta {

class Chunkservers;
class Journal;

// `timeout`: see MetaServerOptions::disk_timeout. `tells_reserve`: see ServerEntry.
std::vector<DiskState> DisksOf(const google::protobuf::RepeatedPtrField<pb::DiskReport>& reports, Duration timeout,
                               bool tells_reserve);

// Notes directories that fail, hang or recover; true when the set of failed ones changed.
bool NoteDisks(Journal& journal, const ServerEntry& entry, const std::vector<DiskState>& disks);

// Whether a registered server with these disks is to get no lease: ShallSuspend, as the cluster is now.
bool MustSuspend(const Chunkservers& servers, ServerId server, const std::vector<DiskState>& disks);

}  // namespace shoal::meta
