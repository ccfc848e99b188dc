#include "metaserver/web/pages.h"

#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>

#include "common/daemon/http.h"
#include "common/proto/events.pb.h"
#include "common/report/event.h"
#include "common/report/json.h"
#include "common/report/status.h"
#include "common/report/values.h"
#include "metaserver/web/files.h"
#include "metaserver/web/overview.h"

namespace shoal {
namespace {

using Json = nlohmann::ordered_json;

constexpr uint32_t kEvents = 50;

HttpAnswer Answer(const char* schema, const Json& members) {
  Json object{{"schema", schema}};
  object.update(members);
  return {200, "application/json", JsonText(object) + "\n"};
}

HttpAnswer Failed(const Error& error) { return {503, "text/plain; charset=utf-8", ToString(error) + "\n"}; }

// An answer that is made anew when it is old: looking must not become the metaserver's main work, however many look.
// Errors are soon over. Called on the HTTP thread only.
class Kept {
 public:
  explicit Kept(std::function<HttpAnswer()> make) : make_(std::move(make)) {}
  HttpAnswer Get() {
    auto now = std::chrono::steady_clock::now();
    if (now < until_) return answer_;
    answer_ = make_();
    auto made = std::chrono::steady_clock::now();
    const Duration took = answer_.status == 200 ? Duration(made - now) : Duration{0};
    // A single slow answer may only have waited for a standby to take over.
    until_ = made + std::max<Duration>(500ms, std::min(took, took_before_) * 10);
    took_before_ = took;
    return answer_;
  }

 private:
  std::function<HttpAnswer()> make_;
  HttpAnswer answer_;
  std::chrono::steady_clock::time_point until_{};
  Duration took_before_{0};
};

void AddKept(HttpServer& http, const std::string& path, std::function<HttpAnswer()> make) {
  auto kept = std::make_shared<Kept>(std::move(make));
  http.Route(path, [kept] { return kept->Get(); });
}

HttpAnswer StatusPage(const PageSource& source, bool whole) {
  pb::TopRequest request;
  request.set_overview(true);
  request.set_brief(true);
  auto top = source.top(request);
  if (!top) return Failed(top.error());
  if (!whole) return Answer("shoal.overview/1", PageOverview(*top));
  const Status added = AddLeftOut(source.servers, source.clients, top->mutable_overview()->mutable_status());
  return added ? Answer("shoal.status/1", StatusJson(*top)) : Failed(added.error());
}

HttpAnswer HistoryPage(const PageSource& source, uint32_t seconds) {
  pb::TopRequest request;
  request.set_history_seconds(seconds);
  request.set_history(true);
  auto top = source.top(request);
  if (!top) return Failed(top.error());
  Json samples = Json::array();
  for (const pb::Sample& sample : top->history()) {
    Json one{{"time", FormatTime(sample.time_ns())},
             {"window_seconds", sample.window_ms() / 1000.0},
             {"operation_p99_seconds", static_cast<double>(sample.operation_p99_ns()) * 1e-9}};
    one.update(ActivityJson(sample.all(), sample.window_ms()));
    samples.push_back(std::move(one));
  }
  return Answer("shoal.history/1", {{"seconds", seconds}, {"samples", std::move(samples)}});
}

HttpAnswer EventsPage(const PageSource& source) {
  pb::EventsRequest request;
  request.set_max(kEvents);
  auto found = source.events(request);
  if (!found) return Failed(found.error());
  Json events = Json::array();
  for (const pb::Event& event : found->events()) events.push_back(EventJson(event));
  return Answer("shoal.events/1", {{"events", std::move(events)}});
}

}  // namespace

void AddPages(HttpServer& http, const PageSource& source) {
  http.Route("/", [] { return HttpAnswer{200, "text/html; charset=utf-8", std::string(web::Index())}; });
  http.Route("/style.css", [] { return HttpAnswer{200, "text/css; charset=utf-8", std::string(web::Style())}; });
  http.Route("/app.js", [] { return HttpAnswer{200, "text/javascript; charset=utf-8", std::string(web::Script())}; });
  AddKept(http, "/api/status", [source] { return StatusPage(source, true); });
  AddKept(http, "/api/overview", [source] { return StatusPage(source, false); });
  AddKept(http, "/api/history", [source] { return HistoryPage(source, 3600); });
  AddKept(http, "/api/history/day", [source] { return HistoryPage(source, 24 * 3600); });
  AddKept(http, "/api/history/month", [source] { return HistoryPage(source, 31 * 24 * 3600); });
  AddKept(http, "/api/events", [source] { return EventsPage(source); });
}

}  // namespace shoal
