// Turns the stored records of a change feed into the entries that one reader may see.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/feed/past_names.h"

namespace shoal::meta {

// Adds to `response` an entry for each of the consecutive `records` that matches the request's path and user. A rename
// with only one side visible to the reader becomes MOVED_IN or MOVED_OUT; a change that the reader may not see becomes
// HIDDEN. Returns the number of records consumed, which is less than all if the response would get too large. Namespace
// thread; the arguments must outlive the task.
Task<Result<size_t>> FillFeedPage(const Namespace& ns, NameHints& hints, uint64_t feed,
                                  const pb::ReadFeedRequest& request, std::span<const NumberedRecord> records,
                                  pb::ReadFeedResponse& response);

}  // namespace shoal::meta
