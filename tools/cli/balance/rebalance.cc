// shoal rebalance status|plan|start|stop|set.
#include <fmt/format.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "common/cluster/states.h"
#include "common/report/balance.h"
#include "common/report/numbers.h"
#include "common/report/table.h"
#include "tools/cli/balance/watch.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// Asks and answers with how it stands then.
int AskBalance(ClusterCommand& command, const pb::RebalanceRequest& request) {
  auto status = command.Ask<pb::RebalanceResponse>(pb::REBALANCE, request, "shoal status", 600s);
  if (!status) return command.Fail(status.error());
  return command.Answer(BalanceJson(*status), BalanceText(*status));
}

// "HH:MM-HH:MM", or "always".
bool ParseWindow(const std::string& text, pb::RebalanceRequest* request) {
  request->set_set_window(true);
  if (text == "always") return true;
  unsigned h1 = 0, m1 = 0, h2 = 0, m2 = 0;
  int end = 0;
  if (std::sscanf(text.c_str(), "%2u:%2u-%2u:%2u%n", &h1, &m1, &h2, &m2, &end) != 4 ||
      static_cast<size_t>(end) != text.size())
    return false;
  if (h1 > 23 || h2 > 23 || m1 > 59 || m2 > 59) return false;
  request->set_window_begin(h1 * 60 + m1);
  request->set_window_end(h2 * 60 + m2);
  return true;
}

}  // namespace

int RunRebalanceStatus(const Arguments& arguments) {
  ClusterCommand command(
      "rebalance status",
      "Shows how evenly the servers are filled, what is being moved and why, and what limits the rate.");
  if (auto exit = command.Parse(arguments)) return *exit;
  return AskBalance(command, {});
}

int RunRebalancePlan(const Arguments& arguments) {
  ClusterCommand command(
      "rebalance plan",
      "Shows what rebalancing would move, and how full the servers would be afterwards. Nothing is moved.");
  if (auto exit = command.Start(arguments)) return *exit;
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::PLAN);
  auto plan = command.metaserver().Call<pb::RebalanceResponse>(pb::REBALANCE, request, 600s);
  if (!plan) return command.Fail(plan.error(), "shoal rebalance status");
  std::string text =
      plan->left_chunks() == 0
          ? "Nothing would be moved.\n"
          : fmt::format(
                "Would move {} with {} (the minimum is {}), in {} {}. The server farthest from the mean fill is off by {:.1f} points, and by {:.1f} afterwards.\n",
                Count(plan->left_chunks(), "replica"), FormatSize(plan->left_bytes()), FormatSize(plan->least_bytes()),
                FormatDuration(FromSeconds(plan->eta_seconds())),
                plan->automatic_rate() ? "if each disk does 50 MB/s" : "at the current rate", 100 * plan->farthest(),
                100 * plan->farthest_after());
  if (plan->estimated()) {
    if (plan->left_chunks() == 0) text = "No moves were found.\n";
    text +=
        "This is an estimate from some of the chunks. It may lack moves that spread chunks over racks or change their storage class.\n";
  }
  nlohmann::ordered_json json = BalanceJson(*plan);
  json["estimated"] = plan->estimated();
  json["farthest_points_after"] = 100 * plan->farthest_after();
  return command.Answer(std::move(json), text + "\n" + BalanceText(*plan));
}

int RunRebalanceStart(const Arguments& arguments) {
  ClusterCommand command("rebalance start",
                         "Starts rebalancing now, even outside its time window, or resumes it after a stop.");
  Duration finish_by{0};
  bool wait = false;
  command.options().Time("finish-by", &finish_by, "Choose the rate so that it finishes within TIME");
  command.options().Flag("wait", &wait, "Show progress, and return when it is done");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::START);
  request.set_finish_by_seconds(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::seconds>(finish_by).count()));
  if (!wait && finish_by == Duration{0}) return AskBalance(command, request);
  auto started = command.Ask<pb::RebalanceResponse>(pb::REBALANCE, request, "shoal status");
  if (!started) return command.Fail(started.error());
  auto status = WatchBalance(command, [&](const pb::RebalanceResponse& s) {
    return s.settled() || StateIn(s) == BalancerState::kStopped || (!wait && StateIn(s) == BalancerState::kMoving);
  });
  if (!status) return command.Fail(Failure::Unreachable(status.error(), "shoal rebalance status"));
  if (status->late()) {
    return command.Fail(Failure{
        .exit = kExitNo,
        .code = "TIMEOUT",
        .message =
            status->automatic_rate()
                ? fmt::format("it can't finish in time: {} are left to move, and the servers are too slow for that",
                              FormatSize(status->left_bytes()))
                : fmt::format("it can't finish in time: {} are left to move, which needs {}/s per server",
                              FormatSize(status->left_bytes()), FormatSize(status->rate())),
        .next = "it continues; to follow it, run: shoal rebalance status"});
  }
  bool done = !wait || StateIn(*status) == BalancerState::kBalanced;
  return command.Answer(BalanceJson(*status), BalanceText(*status), done ? kExitDone : kExitNo);
}

int RunRebalanceStop(const Arguments& arguments) {
  ClusterCommand command(
      "rebalance stop",
      "Stops rebalancing and draining until 'shoal rebalance start'. Chunks that are being copied are finished.");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::STOP);
  return AskBalance(command, request);
}

int RunRebalanceSet(const Arguments& arguments) {
  ClusterCommand command("rebalance set", "Changes the settings of rebalancing. They survive a restart.");
  std::string threshold, window;
  std::optional<uint64_t> rate;
  command.options().CommandLineOnly();
  command.options().Text("threshold", &threshold,
                         "How far a server's fill may be from the mean, in percentage points (default: 2)", "POINTS");
  command.options().Rate("rate", &rate,
                         "Bytes per second that moves may write to each server, and read from it; auto: what "
                         "clients leave of the disks");
  command.options().Text("window", &window,
                         "Move chunks only at this time of day (in the metaserver's time zone); or 'always'",
                         "HH:MM-HH:MM");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::RebalanceRequest request;
  request.set_action(pb::RebalanceRequest::SET);
  if (!threshold.empty()) {
    char* end = nullptr;
    double points = std::strtod(threshold.c_str(), &end);
    if (*end == '%') ++end;
    if (*end || !(points >= 0.1 && points <= 50))
      return command.Fail(Failure::Usage("--threshold must be from 0.1 to 50 percentage points"));
    request.set_threshold(static_cast<uint32_t>(points * 100 + 0.5));
  }
  const bool rate_given = command.options().Given("rate");
  if (rate == uint64_t{0})
    return command.Fail(Failure::Usage("--rate must be more than 0; to stop rebalancing, run 'shoal rebalance stop'"));
  request.set_rate(rate.value_or(0));
  request.set_automatic_rate(rate_given && !rate);
  if (!window.empty() && !ParseWindow(window, &request)) {
    return command.Fail(Failure::Usage("--window must be HH:MM-HH:MM, such as 22:00-06:00, or 'always'"));
  }
  if (threshold.empty() && !rate_given && window.empty())
    return command.Fail(Failure::Usage("give --threshold, --rate or --window"));
  return AskBalance(command, request);
}

}  // namespace shoal::cli
