// Change feeds: a directory's setting, and following its changes.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>

#include "client/restore/areas.h"

namespace shoal {

// One reader of a feed. Owner: its ChangeFeed; used on the caller's thread.
struct api_internal::FeedState {
  std::shared_ptr<Shared> shared;
  pb::ReadFeedRequest request;  // the request that will fetch the next page of events
  std::deque<ChangeEvent> pending;
  std::string cursor;  // the position after the last event returned
  FileTime complete_since{};
  uint64_t end_at_open = 0;  // the number of the feed's next record when this reader was opened
};

using api_internal::FeedState;
using api_internal::Refused;
using api_internal::Shared;
using api_internal::ToFileTime;
using api_internal::ToFsResult;
using api_internal::ToFsStatus;

namespace {

// The longest wait of one request. It stays below Engine::kSlowCall, so that the request is not logged as slow.
constexpr Duration kOneFeedWait = 500ms;

// A directory with a change feed, and the followed path relative to that directory.
struct FoundFeed {
  pb::AreaInfo area;
  std::string below;
};

std::string CursorText(const pb::FeedCursor& cursor) {
  return fmt::format("{:x}-{:x}-{:x}-{:x}", cursor.feed(), cursor.restore(), cursor.record(),
                     static_cast<uint64_t>(cursor.after_ns()));
}

Result<pb::FeedCursor> ParseCursor(std::string_view text) {
  std::array<uint64_t, 4> numbers{};
  const char *at = text.data(), *const end = at + text.size();
  for (uint64_t& number : numbers) at = std::min(std::from_chars(at, end, number, 16).ptr, end - 1) + 1;
  pb::FeedCursor cursor;
  cursor.set_feed(numbers[0]);
  cursor.set_restore(numbers[1]);
  cursor.set_record(numbers[2]);
  cursor.set_after_ns(static_cast<int64_t>(numbers[3]));
  if (cursor.feed() && CursorText(cursor) == text) return cursor;
  return Fail(ErrorCode::kInvalidArgument, "that is not a cursor of a change feed");
}

// Returns the change feeds that cover `path`, nearest first, except those above this client's root.
Task<Result<std::vector<FoundFeed>>> FindFeeds(Shared& shared, std::string path, bool with_paths) {
  CO_TRY_ASSIGN(const api_internal::LivePath live, co_await WalkAsFarAsLive(shared, path + "/"));
  CO_TRY_ASSIGN(const pb::GetAreasResponse found,
                co_await AreasOver(shared, live.directories.back(), false, with_paths));
  std::vector<FoundFeed> feeds;
  for (const pb::AreaInfo& area : found.areas()) {
    const auto top = std::ranges::find(live.directories, InodeId(area.inode()));
    if (top != live.directories.end() && area.record().has_feed())
      feeds.push_back({area, live.Below(top - live.directories.begin())});
  }
  co_return feeds;
}

// Returns the number that the directory's feed will give its next record, or 0 if it has no feed.
Task<Result<uint64_t>> EndOfFeed(Shared& shared, InodeId directory) {
  CO_TRY_ASSIGN(const pb::GetAreasResponse found, co_await AreasOver(shared, directory));
  co_return found.areas().empty() || found.areas(0).inode() != directory.value ? 0 : found.areas(0).feed().next();
}

template <typename T>
FsResult<T> NoFeed() {
  return Refused<FsResult<T>>(ErrorCode::kNoData, "no change feed is on there");
}

Task<Result<pb::ReadFeedResponse>> ReadFeedPage(Shared& shared, pb::ReadFeedRequest request) {
  co_return co_await shared.engine->ReadFeed(shared.cred, request);
}

ChangeEvent ToChangeEvent(const pb::FeedEntry& entry, pb::FeedCursor cursor) {
  const pb::FeedRecord& record = entry.record();
  cursor.set_record(entry.number() + 1);
  cursor.set_after_ns(record.time_ns());
  ChangeEvent event;
  event.kind = static_cast<ChangeEvent::Kind>(record.kind());
  event.time = ToFileTime(record.time_ns());
  if (entry.has_path()) event.path = entry.path();
  event.old_path = entry.old_path();
  client::Attr attr;
  attr.mode = record.type();
  if (record.type()) event.type = api_internal::ToFileInfo(attr).type;
  event.inode = record.inode();
  if (record.actor().has_uid()) event.uid = record.actor().uid();
  event.key = record.actor().key();
  event.host = record.actor().host();
  event.cursor = CursorText(cursor);
  return event;
}

// Fetches the next page of events into `state.pending`, which must be empty. Returns whether more may be available.
FsResult<bool> FetchChanges(FeedState& state, Duration wait) {
  state.request.set_wait_ms(static_cast<uint32_t>(std::chrono::ceil<std::chrono::milliseconds>(wait).count()));
  TRY_ASSIGN(const pb::ReadFeedResponse page,
             ToFsResult(state.shared->Run(ReadFeedPage(*state.shared, state.request))));
  if (state.cursor.empty()) state.complete_since = ToFileTime(page.complete_since_ns());
  for (const pb::FeedEntry& entry : page.entries()) state.pending.push_back(ToChangeEvent(entry, page.start()));
  state.cursor = CursorText(state.pending.empty() ? page.next() : page.start());
  *state.request.mutable_cursor() = page.next();
  return page.more();
}

}  // namespace

FsStatus FileSystem::SetChangeFeed(std::string_view directory, bool on, std::optional<std::chrono::seconds> keep,
                                   std::optional<uint64_t> max_bytes) {
  if (keep && !api_internal::IsPeriod(*keep))
    return Refused<FsStatus>(ErrorCode::kInvalidArgument, "a change feed can keep records for one second to 100 years");
  pb::SetAreaRequest request;
  request.set_feed(on);
  if (on && keep) request.set_feed_keep_ns(Duration(*keep).count());
  if (on && max_bytes) request.set_feed_max_bytes(*max_bytes);
  return ToFsStatus(shared_->Run(SetAreaAt(*shared_, std::string(directory), std::move(request))));
}

FsResult<ChangeFeedInfo> FileSystem::GetChangeFeed(std::string_view path) {
  TRY_ASSIGN(const auto feeds, ToFsResult(shared_->Run(FindFeeds(*shared_, std::string(path), true))));
  if (feeds.empty()) return NoFeed<ChangeFeedInfo>();
  const FoundFeed& found = feeds.front();
  const pb::FeedSettings& settings = found.area.record().feed();
  const pb::FeedState& feed = found.area.feed();
  return ChangeFeedInfo{.directory = found.area.path(),
                        .keep = api_internal::WholeSeconds(settings.keep_ns()),
                        .max_bytes = settings.max_bytes(),
                        .records = feed.next() - feed.first(),
                        .bytes = feed.bytes(),
                        .complete_since = ToFileTime(feed.before_first_ns())};
}

FsResult<ChangeFeed> FileSystem::FollowChanges(std::string_view path, const FollowOptions& options) {
  auto state = std::make_shared<FeedState>();
  state->shared = shared_;
  pb::ReadFeedRequest& request = state->request;
  if (!options.cursor.empty()) {
    TRY_ASSIGN(*request.mutable_cursor(), ToFsResult(ParseCursor(options.cursor)));
  }
  if (options.since) request.set_since_ns(options.since->time_since_epoch().count());
  if (options.uid) request.set_user(*options.uid);
  TRY_ASSIGN(auto feeds, ToFsResult(shared_->Run(FindFeeds(*shared_, std::string(path), false))));
  if (request.has_cursor()) {
    std::erase_if(feeds,
                  [&](const FoundFeed& one) { return one.area.record().feed().id() != request.cursor().feed(); });
    if (feeds.empty()) {
      return Refused<FsResult<ChangeFeed>>(
          ErrorCode::kStale,
          "the cursor's change feed was turned off, or is another directory's, so changes may be missing");
    }
  }
  // With a start time, try the feed that reaches back furthest first: a nearer but newer one may lack changes.
  const auto reach = [](const FoundFeed& one) { return one.area.feed().before_first_ns(); };
  if (options.since) std::ranges::stable_sort(feeds, {}, reach);
  FsResult<bool> opened = NoFeed<bool>();
  for (const FoundFeed& found : feeds) {
    request.set_inode(found.area.inode());
    request.set_path(found.below);
    state->end_at_open = found.area.feed().next();
    opened = FetchChanges(*state, {});
    if (opened || opened.error().number != EPERM) break;
  }
  TRY(opened);
  ChangeFeed feed;
  feed.state_ = std::move(state);
  return feed;
}

void Shared::MoveFeed(ChangeFeed& feed, FileSystem& to) { feed.state_->shared = to.shared_; }

FsResult<std::optional<ChangeEvent>> ChangeFeed::Next(std::chrono::milliseconds wait) {
  if (!state_) return Refused<FsResult<std::optional<ChangeEvent>>>(ErrorCode::kBadHandle, "the feed is not open");
  const api_internal::LongCall call;
  const SteadyTime until = Now() + std::clamp<std::chrono::milliseconds>(wait, 0ms, std::chrono::years(100));
  // The feed's end when the wait expired. Stop there, since changes that are filtered out may keep arriving.
  std::optional<uint64_t> end;
  while (state_->pending.empty()) {
    TRY_ASSIGN(const bool more, FetchChanges(*state_, std::clamp<Duration>(until - Now(), 0s, kOneFeedWait)));
    if (!state_->pending.empty() || Now() < until) continue;
    if (more && !end) {
      Shared& shared = *state_->shared;
      TRY_ASSIGN(end, ToFsResult(shared.Run(EndOfFeed(shared, InodeId(state_->request.inode())))));
    }
    if (!more || state_->request.cursor().record() >= *end) return std::nullopt;
  }
  ChangeEvent event = std::move(state_->pending.front());
  state_->pending.pop_front();
  state_->cursor = state_->pending.empty() ? CursorText(state_->request.cursor()) : event.cursor;
  return event;
}

std::string ChangeFeed::cursor() const { return state_ ? state_->cursor : std::string(); }
size_t ChangeFeed::pending() const { return state_ ? state_->pending.size() : 0; }
bool ChangeFeed::is_behind() const {
  return state_ && (!state_->pending.empty() || state_->request.cursor().record() < state_->end_at_open);
}
FileTime ChangeFeed::complete_since() const { return state_ ? state_->complete_since : FileTime(); }

}  // namespace shoal
