// shoal events: what happened in the cluster.
#include <fmt/format.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <ranges>
#include <utility>

#include "common/base/clock.h"
#include "common/proto/events.pb.h"
#include "common/report/event.h"
#include "metaserver/events/kinds.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/times.h"

namespace shoal::cli {
namespace {

constexpr uint32_t kLastEvents = 50;  // without --since
constexpr Duration kWait = 20s;       // of one question, with --follow
constexpr Duration kAbsent = 60s;     // a metaserver that is started again is waited for

// A kind as it was given; an error names the nearest.
Status CheckKinds(const std::vector<std::string>& kinds) {
  for (const std::string& kind : kinds) {
    if (meta::FindEventKind(kind)) continue;
    std::vector<std::string> known;
    for (const auto& info : meta::EventKinds()) known.emplace_back(info.name);
    auto near = Nearest(kind, known);
    return ::shoal::Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("there is no kind of event '{}'{}", kind, near ? fmt::format(": did you mean '{}'?", *near) : ""));
  }
  return {};
}

std::string KindsText() {
  std::string text = "Kinds:\n";
  for (const auto& info : meta::EventKinds()) text += fmt::format("  {:<16} {}\n", info.name, info.meaning);
  return text +
         "\nEvents of single chunks are shown only if they are warnings or errors, unless --all or --kind is given.";
}

void PrintLines(const Command& command, const pb::EventsResponse& response) {
  for (const pb::Event& event : response.events()) {
    if (command.json()) {
      command.PrintLine(EventJson(event));
    } else {
      fmt::print("{}  {:<7}  {}\n", LocalTime(event.time_ns()), SeverityName(event.severity()),
                 Printable(event.text()));
    }
  }
  fflush(stdout);
}

// Until somebody ends the command, or the metaserver is away too long.
int Follow(ClusterCommand& command, pb::EventsRequest request) {
  auto seen = std::chrono::steady_clock::now();
  for (;;) {
    auto response = command.metaserver().Call<pb::EventsResponse>(pb::EVENTS, request, kWait + 10s);
    if (response) {
      PrintLines(command, *response);
      request.set_after(response->last());
      request.set_since_ns(0);
      request.set_max(0);
      request.set_oldest(true);  // so that a burst is continued, not skipped
      request.set_wait_ms(kWait / 1ms);
      seen = std::chrono::steady_clock::now();
      continue;
    }
    for (;;) {
      const auto again = command.Reconnect();  // waits itself
      if (again) break;
      if (std::chrono::steady_clock::now() - seen > kAbsent) return command.Fail(again.error());
    }
  }
}

// Page by page, if the request is for the oldest first.
Result<pb::EventsResponse> AskEvents(MetaConnection& connection, pb::EventsRequest request) {
  pb::EventsResponse all;
  for (;;) {
    TRY_ASSIGN(const auto page, connection.Call<pb::EventsResponse>(pb::EVENTS, request));
    all.MergeFrom(page);
    if (!request.oldest() || page.events().empty() || page.events().rbegin()->number() != page.last()) return all;
    request.set_after(page.last());
  }
}

}  // namespace

int RunEvents(const Arguments& arguments) {
  ClusterCommand command(
      "events", "Lists what happened in the cluster: to servers, disks and clients, in recovery and rebalancing.");
  std::string since, until, severity = "detail";
  bool follow = false, all = false;
  std::vector<std::string> kinds;
  command.options().Text(
      "since", &since,
      "Only events since then, as 12h, yesterday, 14:30 or \"2026-12-27 14:30\" (default: the last 50 events)", "TIME");
  command.options().Text("until", &until, "Only events until then, in the same form", "TIME");
  command.options().Choice("severity", &severity, {"detail", "info", "warning", "error"},
                           "Only events of this severity and above");
  command.options().Flag("f,follow", &follow, "Keep running, and print new events as they happen");
  command.options().Flag("all", &all, "Include all events of single chunks");
  command.options().List("kind", &kinds, "Only events of this kind (see below)", "KIND");
  command.options().Epilogue(KindsText());
  if (auto exit = command.Parse(arguments)) return *exit;
  if (Status known = CheckKinds(kinds); !known)
    return command.Fail(Failure::Usage(known.error().message, "shoal events --help"));
  const int64_t now = WallClock();
  const Result<int64_t> from = since.empty() ? 0 : ParseTime(since, TimeUse::kEvents, now),
                        to = until.empty() ? 0 : ParseTime(until, TimeUse::kEvents, now);
  for (const auto& [option, moment] : {std::pair("--since ", &from), std::pair("--until ", &to)}) {
    if (!*moment) return command.Fail(Failure::Usage(option + moment->error().message, "shoal events --help"));
  }
  if (follow && !until.empty())
    return command.Fail(Failure::Usage("--follow shows what happens from now on: leave out --until"));
  if (auto exit = command.Connect()) return *exit;
  pb::EventsRequest request;
  for (const std::string& kind : kinds) request.add_kinds(kind);
  request.set_chunks(all);
  for (int level = pb::DETAIL; level <= pb::ERROR; ++level) {
    if (severity == SeverityName(level)) request.set_at_least(static_cast<pb::Severity>(level));
  }
  request.set_since_ns(*from);
  request.set_until_ns(*to);
  const size_t most = since.empty() ? kLastEvents : SIZE_MAX;
  if (since.empty()) request.set_max(kLastEvents);
  request.set_oldest(!since.empty());
  if (follow) return Follow(command, request);
  auto response = AskEvents(command.metaserver(), request);
  if (!response) return command.Fail(response.error(), "shoal status");
  nlohmann::ordered_json events = nlohmann::ordered_json::array();
  Table table = EventTable();
  const auto& found = response->events();
  if (std::cmp_less(found.size(), most) && response->dropped_ns() > *from)
    command.Warn(fmt::format("not all events up to {} are kept", LocalTime(response->dropped_ns())));
  for (const pb::Event& event : found | std::views::drop(found.size() - std::min<size_t>(most, found.size()))) {
    events.push_back(EventJson(event));
    AddEvent(table, event);
  }
  return command.Answer({{"events", std::move(events)}}, table.empty() ? "No events.\n" : table.Text());
}

}  // namespace shoal::cli
