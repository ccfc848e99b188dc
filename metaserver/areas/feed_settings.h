// Turning a directory's change feed on and off. metaserver/feed/ records and reads it.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

inline constexpr uint64_t kSmallestFeed = 64 << 10;  // bytes

// Both are parts of operations.

// Gives the settings a new feed, which has no records.
void StartFeed(View& view, InodeId directory, pb::FeedSettings* settings);
// `area`: of the request's directory.
void ChangeFeedSettings(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);

}  // namespace shoal::meta
