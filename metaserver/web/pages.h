// The cluster's web page: its state, live.
#pragma once

#include <functional>

#include "common/base/result.h"
#include "common/report/server_list.h"

namespace shoal {

class HttpServer;
namespace pb {
class EventsRequest;
class EventsResponse;
class TopRequest;
class TopResponse;
}  // namespace pb

// Who answers what the page asks: the metaserver itself, or a connection to it. Called on the HTTP thread. A plain
// value.
struct PageSource {
  std::function<Result<pb::TopResponse>(const pb::TopRequest&)> top;
  std::function<Result<pb::EventsResponse>(const pb::EventsRequest&)> events;
  AskServers servers;
  AskClients clients;
};

// Adds "/" with its files, and what the page asks for, as JSON: /api/overview (/api/status, but a large cluster's disks
// and clients are left out), /api/history (the last hour) and /api/events. /api/status is as `shoal status --json`.
// Before the start of `http`, which is stopped before what `source` refers to ends.
void AddPages(HttpServer& http, const PageSource& source);

}  // namespace shoal
