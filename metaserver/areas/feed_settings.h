// Turning a directory's change feed on and off. metaserver/feed/ records and reads it.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

inline constexpr uint64_t kSmallestFeed = 64 << 10;  // bytes

// Both functions run inside a metadata operation, and make their changes through `view`.

// Creates an empty change feed for `directory`, and stores the feed's new id in `settings`.
void StartFeed(View& view, InodeId directory, pb::FeedSettings* settings);
// Applies the request's change feed settings to `area`, the record of the request's directory.
void ChangeFeedSettings(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);

}  // namespace shoal::meta
