// The notes of `shoal health`: what is worth knowing, but is no trouble yet. Namespace thread.
#pragma once

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

void NoteExpiringKeys(const ClientKeys& keys, pb::Overview* out);
// `copies`: the file system's default.
void NoteSingleCopies(const Chunkservers& servers, uint32_t copies, pb::Overview* out);
// Of processes that were refused because their directories are copies of a running chunkserver's.
void NoteClones(const Chunkservers& servers, pb::Overview* out);
// Of unreachable chunkservers that connect from another address than they advertise.
void NoteWrongAddresses(const Chunkservers& servers, pb::Overview* out);
// Of this metaserver, and of the chunkservers and clients that are connected.
void NoteTestHooks(const Chunkservers& servers, const Sessions& sessions, pb::Overview* out);

}  // namespace shoal::meta
