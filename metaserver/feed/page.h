// Turns the records of a change feed into what one reader is told of them.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/feed/past_names.h"

namespace shoal::meta {

// Adds an entry for each of the records, which follow each other, that concerns the request's path and user. A rename
// of which the reader sees one end becomes MOVED_IN or MOVED_OUT; what it may not see at all becomes HIDDEN. Returns
// how many records it has gone through: fewer than all if the answer would be too large. Namespace thread; all
// arguments outlive the task.
Task<Result<size_t>> FillFeedPage(const Namespace& ns, NameHints& hints, uint64_t feed,
                                  const pb::ReadFeedRequest& request, std::span<const NumberedRecord> records,
                                  pb::ReadFeedResponse& response);

}  // namespace shoal::meta
