// The lists of servers, disks and sessions in reports, in sizes that neither fill a frame nor hold up the namespace
// thread, on which these functions run.
#pragma once

#include "common/proto/meta.pb.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

using ServerList = google::protobuf::RepeatedPtrField<pb::ServerStatus>;

// All servers. Of many disks, only the first ones in each kind of trouble are listed; the others are counted.
void ListServersBriefly(const Chunkservers& servers, ServerList* out);
void ListServersWithoutDisks(const Chunkservers& servers, ServerList* out);
// Adds some of the servers with higher numbers, with all their disks. True: there are more.
bool ListServersAfter(const Chunkservers& servers, uint32_t after, ServerList* out);
// All servers with all disks, in several turns if they are many.
Task<void> ListAllServers(const Chunkservers& servers, EventLoop& loop, ServerList* out);

bool AreFewToList(const Sessions& sessions);
void ListSession(const Session& session, pb::ClusterStatusResponse* out);

}  // namespace shoal::meta
