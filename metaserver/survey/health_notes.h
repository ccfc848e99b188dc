// Functions that add notes to the output of `shoal health`: findings that are worth knowing, but are not problems yet.
// They run on the namespace thread.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

void NoteExpiringKeys(const ClientKeys& keys, pb::Overview* out);
// Adds a note if `copies`, the file system's default number of replicas, is 1 although there are several machines.
void NoteSingleCopies(const Chunkservers& servers, uint32_t copies, pb::Overview* out);
// Adds a note about processes that were refused because their data directories are copies of a running chunkserver's.
void NoteClones(const Chunkservers& servers, pb::Overview* out);
// Adds a note about unreachable chunkservers that connect from a different address than they advertise.
void NoteWrongAddresses(const Chunkservers& servers, pb::Overview* out);
// Adds a note if this metaserver, or a connected chunkserver or client, runs with test hooks enabled.
void NoteTestHooks(const Chunkservers& servers, const Sessions& sessions, pb::Overview* out);

}  // namespace shoal::meta
