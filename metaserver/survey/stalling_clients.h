// Finds the clients that hold others up, for `shoal health`.
#pragma once

#include <vector>

#include "common/proto/events.pb.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

// Returns a finding for each client that has left the recall of a lease unanswered for some seconds, with the file and
// the time. Runs on the namespace thread.
Task<std::vector<pb::HealthCheck>> FindStallingClients(Sessions& sessions, Driver& driver, Store& store);

}  // namespace shoal::meta
