#include "metaserver/areas/feed_settings.h"

#include <random>

namespace shoal::meta {
namespace {

constexpr Duration kDefaultFeedKeep = 7 * 24h;
constexpr uint64_t kDefaultFeedBytes = 1 << 30;

}  // namespace

// The feed's id is random, so that a reader's cursor from another cluster does not match this feed.
void StartFeed(View& view, InodeId directory, pb::FeedSettings* settings) {
  std::random_device random;
  settings->set_id(std::uniform_int_distribution<uint64_t>(1, INT64_MAX)(random));
  auto* feed = view.Put<pb::FeedState>(FeedKey(settings->id()));
  feed->set_directory(directory.value);
  feed->set_before_first_ns(view.now_ns());
}

void ChangeFeedSettings(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area) {
  if (request.has_feed() && !request.feed()) area->clear_feed();
  if (!request.feed()) return;
  pb::FeedSettings* settings = area->mutable_feed();
  if (settings->id() == 0) {
    settings->set_keep_ns(kDefaultFeedKeep.count());
    settings->set_max_bytes(kDefaultFeedBytes);
    StartFeed(view, InodeId(request.inode()), settings);
  }
  if (request.has_feed_keep_ns()) settings->set_keep_ns(request.feed_keep_ns());
  if (request.has_feed_max_bytes()) settings->set_max_bytes(request.feed_max_bytes());
}

}  // namespace shoal::meta
