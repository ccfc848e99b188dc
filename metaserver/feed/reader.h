// FeedReader: READ_FEED.
#pragma once

#include <map>
#include <memory>

#include "common/proto/areas.pb.h"
#include "metaserver/feed/past_names.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// It delivers only durable records, since a power cut takes others back and their numbers are used again. Readers that
// wait wake up together at the Background's tick, so they cause at most ten syncs a second. Nothing is kept about a
// reader between two requests. Owner: FeedService; namespace thread.
class FeedReader {
 public:
  FeedReader(Background& background, const Namespace& ns, const FileSystem& file_system)
      : background_(background), ns_(ns), file_system_(file_system) {}
  void Register();

 private:
  Task<Result<TxnId>> Read(CallInfo info, const pb::ReadFeedRequest& request, pb::ReadFeedResponse& response);
  // Part of an operation: the id of the feed, if the caller may read it from its cursor on.
  Result<uint64_t> Admit(View& view, const pb::ReadFeedRequest& request) const;
  // Waits until a record from `from` on exists, or until `until`. Then gives the feed's end, once that is durable.
  Task<Result<uint64_t>> AwaitEnd(uint64_t feed, std::optional<uint64_t> from, SteadyTime until);
  // The number of the first record from that time on; `end` if there is none.
  Task<Result<uint64_t>> FindSince(uint64_t feed, uint64_t end, int64_t since_ns);
  // A page of the records from `start->record()` to before `end`. Sets the rest of `start`.
  Task<Result<std::vector<NumberedRecord>>> ReadRecords(uint64_t feed, uint64_t end, pb::FeedCursor* start);
  // kStale if the feed has ended, or the record with this number has expired.
  Result<const pb::FeedState*> NeedFeed(uint64_t feed, uint64_t from = UINT64_MAX) const;

  Background& background_;
  const Namespace& ns_;
  const FileSystem& file_system_;
  std::unique_ptr<NameHints> hints_;           // from the first request on
  std::map<uint64_t, uint64_t> durable_ends_;  // by feed: the records before it are durable
};

}  // namespace shoal::meta
