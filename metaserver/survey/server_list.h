// Builds the lists of servers, disks and sessions for status reports. For a large cluster there are brief and paged
// lists, which fit in one RPC message and don't stall the namespace thread, on which these functions run.
#pragma once

#include "common/proto/meta.pb.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

using ServerList = google::protobuf::RepeatedPtrField<pb::ServerStatus>;

// Lists all servers. If the cluster has many disks, lists only a limited number of disks with each kind of problem, and
// just counts the rest.
void ListServersBriefly(const Chunkservers& servers, ServerList* out);
void ListServersWithoutDisks(const Chunkservers& servers, ServerList* out);
// Appends one page of the servers whose ids are above `after`, with all their disks. Returns true if more servers
// follow.
bool ListServersAfter(const Chunkservers& servers, uint32_t after, ServerList* out);
// Lists all servers with all their disks, yielding to the event loop between pages.
Task<void> ListAllServers(const Chunkservers& servers, EventLoop& loop, ServerList* out);

bool AreFewToList(const Sessions& sessions);
void ListSession(const Session& session, pb::ClusterStatusResponse* out);

}  // namespace shoal::meta
