#include "metaserver/feed/expiry.h"

#include <algorithm>
#include <set>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/feed/recorder.h"
#include "metaserver/sessions/mode.h"

namespace shoal::meta {
namespace {

const size_t kRecordsInDrop = TestCap<size_t>(512);
constexpr Duration kAfterFailedExpiry = 10s;
constexpr uint64_t kFeedsPartOfDisk = 10;

void DropRecord(View& view, const Key& key, const pb::FeedRecord& record, pb::FeedState* feed) {
  view.Delete(key);
  for (const uint64_t inode : {record.inode(), record.other_inode()}) {
    if (inode && HasFeedMove(record)) view.Delete(FeedMoveKey(key.number(0), InodeId(inode), key.number(1)));
  }
  feed->set_first(key.number(1) + 1);
  feed->set_bytes(feed->bytes() - std::min(feed->bytes(), FeedBytesOf(record)));
  feed->set_before_first_ns(record.time_ns());
}

}  // namespace

bool FeedExpiry::IsDue(uint64_t id, const pb::FeedState& feed, int64_t oldest_ns) const {
  const pb::FeedSettings* settings = areas_.SettingsOfFeed(id);
  if (!settings) return true;
  return feed.first() < feed.next() && (feed.bytes() > std::min(settings->max_bytes(), most_bytes_) ||
                                        oldest_ns <= clock_.Ago(Duration(settings->keep_ns())));
}

void FeedExpiry::ShareDisk() {
  most_bytes_ = UINT64_MAX;
  uint64_t left = ns_.mode.disk_bytes() / kFeedsPartOfDisk, all = 0;
  for (const auto& [id, feed] : areas_.feeds()) all += feed.bytes();
  if (left == 0 || all <= left) return;
  std::vector<uint64_t> sizes;
  for (const auto& [id, feed] : areas_.feeds()) sizes.push_back(areas_.SettingsOfFeed(id) ? feed.bytes() : 0);
  std::ranges::sort(sizes, std::greater());
  for (; !sizes.empty() && sizes.back() <= left / sizes.size(); sizes.pop_back()) left -= sizes.back();
  if (!sizes.empty()) most_bytes_ = left / sizes.size();
}

void FeedExpiry::Tick() {
  if (!areas_.feeds().empty() && due_ <= Now()) background_.Spawn(Run());
}

// Deletes one batch from each feed in turn until nothing is due, so that the other feeds can't outgrow their limits
// while a large feed is being deleted.
Task<void> FeedExpiry::Run() {
  due_ = SteadyTime::max();
  std::set<uint64_t> failed;
  for (bool again = true; again && !background_.stopping();) {
    ShareDisk();
    std::vector<uint64_t> due;
    for (const auto& [id, feed] : areas_.feeds()) {
      if (!failed.contains(id) && IsDue(id, feed, oldest_ns_[id])) due.push_back(id);
    }
    for (const uint64_t id : due) {
      const Status dropped = co_await DropOldest(id);
      if (dropped || background_.stopping()) continue;
      LogWarning("deleting old records of a change feed: {}; retrying", ToString(dropped.error()));
      failed.insert(id);
    }
    again = !due.empty();
  }
  due_ = Now() + (failed.empty() ? Duration() : kAfterFailedExpiry);
}

Task<Status> FeedExpiry::DropOldest(uint64_t id) {
  const pb::FeedState then = areas_.feeds().at(id);
  const ScanRange range(FeedRecordKey(id, then.first()), FeedRecordKey(id, then.next()));
  CO_TRY_ASSIGN(const Store::ScanResult page, co_await ns_.store.Scan(range, kRecordsInDrop));
  int64_t oldest_ns = 0;
  auto drop = [&](View& view) -> Status {
    oldest_ns = 0;
    pb::FeedState feed = areas_.feeds().at(id);
    for (const ScannedRecord& scanned : page.records) {
      pb::FeedRecord record;
      if (record.ParseFromString(scanned.value) && !IsDue(id, feed, record.time_ns())) {
        oldest_ns = record.time_ns();
        break;
      }
      DropRecord(view, scanned.key, record, &feed);
    }
    // If the scan found none of the records that the feed should have, the database has lost them. Mark the feed empty.
    if (page.records.empty()) feed.set_first(then.next());
    if (feed.first() == feed.next()) feed.set_bytes(0);
    if (feed.first() == feed.next() && !areas_.SettingsOfFeed(id)) view.Delete(FeedKey(id));
    else if (feed.first() != then.first()) *view.MutableFeed(id) = feed;
    return {};
  };
  CO_TRY(co_await ns_.driver.Execute(drop));
  if (areas_.feeds().contains(id)) oldest_ns_[id] = oldest_ns;
  else oldest_ns_.erase(id);
  co_return Status();
}

}  // namespace shoal::meta
