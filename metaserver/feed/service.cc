#include "metaserver/feed/service.h"

#include "metaserver/feed/recorder.h"
#include "metaserver/sessions/hand_in.h"

namespace shoal::meta {

FeedService::FeedService(const CoreContext& context, const Namespace& ns, const HandIn& hand_in)
    : CoreContext(context),
      ns_(ns),
      hand_in_(hand_in),
      background_(env_.loop, driver_, [this] { Tick(); }),
      writers_(background_, ns, hand_in),
      expiry_(background_, ns, file_system_),
      reader_(background_, ns, file_system_),
      records_gauge_(env_.metrics.gauge("shoal_metaserver_feed_records", "Records in all change feeds")),
      bytes_gauge_(env_.metrics.gauge("shoal_metaserver_feed_bytes", "Bytes of the records in all change feeds")) {}

void FeedService::Register() {
  driver_.AddTrigger([this](View& view) -> Status {
    if (view.areas().feeds().empty()) return {};
    TRY(RecordNamesAndAttributes(view, ns_.sessions));
    return view.written().file ? writers_.RecordWrite(view) : Status();
  });
  writers_.Register(applier_);
  reader_.Register();
}

Task<Status> FeedService::Start() {
  CO_TRY(co_await writers_.Load());
  background_.Start();
  co_return Status();
}

void FeedService::Tick() {
  if (background_.stopping() || hand_in_.holding()) return;
  writers_.Tick();
  expiry_.Tick();
  uint64_t records = 0, bytes = 0;
  for (const auto& [id, feed] : file_system_.areas.feeds()) {
    records += feed.next() - feed.first();
    bytes += feed.bytes();
  }
  records_gauge_.Set(static_cast<int64_t>(records));
  bytes_gauge_.Set(static_cast<int64_t>(bytes));
}

}  // namespace shoal::meta
