#include "metaserver/events/mirror.h"

#include <array>

#include "common/base/clock.h"

namespace shoal::meta {
namespace {

constexpr Duration kMirrorLooksEvery = 100ms;
constexpr Duration kConnectTime = 2s, kPollTime = 20s, kMirrorAnswerTime = 30s;
constexpr Duration kGatherTime = 20ms;  // the pause between polls, so that events arrive in batches
constexpr Duration kKeepHistoryEvery = 300s;
constexpr uint32_t kEventsAtOnce = 2000;
constexpr std::array<uint32_t, 3> kSpans = {3600, 24 * 3600, 31 * 24 * 3600};

pb::EventsRequest EventsAfter(uint64_t number) {
  pb::EventsRequest request;
  request.set_after(number);
  request.set_chunks(true);
  request.set_max(kEventsAtOnce);
  request.set_oldest(true);
  return request;
}

Task<Result<pb::EventsResponse>> AskEvents(std::shared_ptr<Connection> connection, pb::EventsRequest request) {
  auto answer = co_await CallTyped<pb::EventsResponse>(connection, pb::EVENTS, request, Payload(), kMirrorAnswerTime);
  if (!answer) co_return Fail(std::move(answer).error());
  co_return std::move(answer->message);
}

}  // namespace

Mirror::Mirror(EventLoop& loop, RpcContext& context, const MetaServerOptions& options,
               std::function<std::optional<Address>()> primary)
    : loop_(loop),
      context_(context),
      options_(options),
      primary_(std::move(primary)),
      journal_(loop, *options.files.files, options.data_dir, WallClock),
      tasks_(loop) {
  journal_.Open();
  history_.Load(*options.files.files, options.data_dir);
  loop_.Sync([this] { Look(); });
}

Mirror::~Mirror() {
  RunOn(loop_, Stop());
  journal_.Stop();
}

Task<void> Mirror::Stop() {
  timer_.reset();
  if (channel_) channel_->Close();
  co_await tasks_.Join();
  KeepHistory();
}

void Mirror::Look() {
  timer_ = loop_.RunAfter(kMirrorLooksEvery, [this] { Look(); });
  const std::optional<Address> primary = primary_();
  if (channel_ && primary && *primary != channel_->address()) channel_->Close();
  if (!channel_ && primary) tasks_.Spawn(Follow(*primary));
}

Task<void> Mirror::Follow(Address address) {
  channel_ = std::make_unique<Channel>(loop_, context_, std::move(address));
  const Result<std::shared_ptr<Connection>> connection = co_await channel_->Get(kConnectTime);
  TaskGroup charts(loop_);
  if (connection) {
    charts.Spawn(CopyHistory(*connection));
    (void)co_await CopyEvents(*connection);  // runs until the connection fails or the primary steps down
  }
  co_await channel_->Stop();
  co_await charts.Join();
  channel_.reset();
}

// ---- events ----

Task<Status> Mirror::CopyEvents(std::shared_ptr<Connection> connection) {
  CO_TRY(co_await CatchUp(connection));
  for (;;) {
    const Journal::EventPtr newest = journal_.Newest();
    pb::EventsRequest request = EventsAfter(newest ? newest->number() : 0);
    request.set_wait_ms(kPollTime / 1ms);
    CO_TRY_ASSIGN(pb::EventsResponse answer, co_await AskEvents(connection, request));
    for (pb::Event& event : *answer.mutable_events()) journal_.Take(std::move(event));
    if (answer.events().size() < int{kEventsAtOnce}) co_await loop_.Sleep(kGatherTime);
  }
}

// Checks that the primary also has this metaserver's newest event. A former primary may have events that were never
// copied, and whose numbers its successor has reused. In that case, fetches all of the primary's events, and only then
// replaces the local ones.
Task<Status> Mirror::CatchUp(std::shared_ptr<Connection> connection) {
  const Journal::EventPtr newest = journal_.Newest();
  if (!newest) co_return Status();
  pb::EventsRequest same = EventsAfter(newest->number() - 1);
  same.set_since_ns(newest->time_ns());
  same.set_until_ns(newest->time_ns());
  CO_TRY_ASSIGN(const pb::EventsResponse found, co_await AskEvents(connection, same));
  if (!found.events().empty() && found.events(0).number() == newest->number()) co_return Status();
  std::vector<pb::Event> all;
  for (bool more = true; more;) {
    const pb::EventsRequest request = EventsAfter(all.empty() ? 0 : all.back().number());
    CO_TRY_ASSIGN(pb::EventsResponse answer, co_await AskEvents(connection, request));
    more = !answer.events().empty();
    for (pb::Event& event : *answer.mutable_events()) all.push_back(std::move(event));
  }
  journal_.Clear();
  for (pb::Event& event : all) journal_.Take(std::move(event));
  co_return Status();
}

// ---- charts ----

Task<void> Mirror::CopyHistory(std::shared_ptr<Connection> connection) {
  pb::TopRequest request;
  request.set_history(true);
  for (;;) {
    for (const uint32_t seconds : kSpans) {
      request.set_history_seconds(seconds);
      const auto answer =
          co_await CallTyped<pb::TopResponse>(connection, pb::TOP, request, Payload(), kMirrorAnswerTime);
      if (!answer) co_return connection->Close(answer.error());
      history_.Take(seconds, answer->message);
      history_changed_ = true;
      request.set_after(answer->message.window());
      // Once all resolutions are copied, make the next request block until the primary has a new sample.
      request.set_wait(seconds == kSpans.back());
    }
    if (Now() >= keep_history_at_) KeepHistory();
  }
}

void Mirror::KeepHistory() {
  if (!std::exchange(history_changed_, false)) return;
  keep_history_at_ = Now() + kKeepHistoryEvery;
  journal_.Write([&options = options_, bytes = history_.Encode()] {
    History::Save(*options.files.files, options.data_dir, bytes);
  });
}

}  // namespace shoal::meta
