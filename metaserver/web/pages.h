// The cluster's web page: its state, live.
#pragma once

#include <functional>

#include "common/base/result.h"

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
};

// Adds "/" with its files, and what the page asks for, as JSON: /api/status (as `shoal status --json`), /api/history
// (the last hour) and /api/events. Before the start of `http`, which is stopped before what `source` refers to ends.
void AddPages(HttpServer& http, const PageSource& source);

}  // namespace shoal
