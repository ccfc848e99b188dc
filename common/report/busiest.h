// Formats who causes the cluster's load, for `shoal top` and the web page.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "common/proto/events.pb.h"

namespace shoal {

using BusyList = google::protobuf::RepeatedPtrField<pb::Busy>;

// Returns the busiest users, each named "USER on HOST". Not thread-safe.
BusyList NamedUsers(const pb::TopResponse& top);
// Returns the load in all, and the busiest mounts, operations, servers, directories and users. Not thread-safe.
nlohmann::ordered_json BusiestJson(const pb::TopResponse& top);

}  // namespace shoal
