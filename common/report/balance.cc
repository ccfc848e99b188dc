#include "common/report/balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "common/cluster/fill.h"
#include "common/cluster/states.h"
#include "common/daemon/config.h"
#include "common/report/numbers.h"
#include "common/report/values.h"

namespace shoal {
namespace {

constexpr size_t kBar = 40;

double Fill(uint64_t bytes, uint64_t capacity) {
  return capacity ? static_cast<double>(bytes) / static_cast<double>(capacity) : 0;
}

std::string Clock(uint32_t minute) { return fmt::format("{:02}:{:02}", minute / 60, minute % 60); }

uint64_t FilledAfter(const pb::BalancedServer& s) { return FilledBytes(s) - s.used_bytes() + s.after_bytes(); }

// "######++++      |   ": what is there, what comes (or what goes: "####----"), and the mean.
std::string FillBar(const pb::BalancedServer& server, double mean) {
  auto at = [](double fill) { return static_cast<size_t>(std::lround(UnitPart(fill) * kBar)); };
  size_t now = at(Fill(FilledBytes(server), server.capacity_bytes())),
         after = at(Fill(FilledAfter(server), server.capacity_bytes()));
  std::string bar(kBar, ' ');
  for (size_t i = 0; i < std::max(now, after); ++i) bar[i] = i >= now ? '+' : i >= after ? '-' : '#';
  size_t mark = at(mean);
  if (mark < kBar && bar[mark] == ' ') bar[mark] = '|';
  return "[" + bar + "]";
}

double MeanFor(const pb::BalancedServer& server, const pb::RebalanceResponse& status) {
  return server.has_mean_fill() ? server.mean_fill() : status.mean_fill();
}

std::string Left(const pb::RebalanceResponse& status) {
  return status.has_eta() ? FormatDuration(FromSeconds(status.eta_seconds())) + " left" : "";
}

}  // namespace

nlohmann::ordered_json BalanceJson(const pb::RebalanceResponse& status) {
  nlohmann::ordered_json servers = nlohmann::ordered_json::array();
  for (const auto& s : status.servers()) {
    servers.push_back({{"id", s.id()},
                       {"name", s.name()},
                       {"state", s.state()},
                       {"capacity_bytes", s.capacity_bytes()},
                       {"used_bytes", s.used_bytes()},
                       {"filled_bytes", FilledBytes(s)},
                       {"after_bytes", s.after_bytes()},
                       {"in_left_bytes", s.in_left_bytes()},
                       {"out_left_bytes", s.out_left_bytes()},
                       {"replicas", s.replicas()},
                       {"rate_share_percent", s.share()},
                       {"class", s.storage_class()},
                       {"mean_fill", MeanFor(s, status)}});
    if (s.has_eta_seconds()) servers.back()["seconds_left"] = s.eta_seconds();
  }
  nlohmann::ordered_json json{
      {"state", status.state()},
      {"reason", status.reason()},
      {"limited_by", status.limit()},
      {"settled", status.settled()},
      {"threshold_points", status.threshold() / 100.0},
      {"rate_bytes_per_second", status.rate()},
      {"automatic_rate", status.automatic_rate()},
      {"window", status.has_window() ? Clock(status.window_begin()) + "-" + Clock(status.window_end()) : ""},
      {"mean_fill", status.mean_fill()},
      {"farthest_points", 100 * status.farthest()},
      {"moved_bytes", status.moved_bytes()},
      {"moved_chunks", status.moved_chunks()},
      {"left_bytes", status.left_bytes()},
      {"left_chunks", status.left_chunks()},
      {"least_bytes", status.least_bytes()},
      {"failed_moves", status.failed()},
      {"bytes_per_second", status.bytes_per_second()},
      {"stuck_replicas", status.stuck()},
      {"stuck_reason", status.stuck_reason()},
      {"parts_to_convert", status.to_convert()},
      {"misplaced_chunks", status.misplaced()},
      {"late", status.late()}};
  if (status.has_eta()) json["seconds_left"] = status.eta_seconds();
  if (status.finish_by_ns()) json["finish_by"] = FormatTime(status.finish_by_ns());
  json["servers"] = std::move(servers);
  return json;
}

std::string BalanceLine(const pb::RebalanceResponse& status) {
  if (StateIn(status) == BalancerState::kWaiting) return status.reason();  // says for what
  if (StateIn(status) != BalancerState::kMoving) return status.state() + ": " + status.reason();
  constexpr size_t kWidth = 20;
  double done = UnitPart(Fill(status.moved_bytes(), status.moved_bytes() + status.left_bytes()));
  size_t full = static_cast<size_t>(done * kWidth);
  std::string bar = std::string(full, '=') + (full < kWidth ? ">" + std::string(kWidth - full - 1, ' ') : "");
  std::string line = fmt::format("[{}] {:.0f} %  {} moved, {} left", bar, 100 * done, FormatSize(status.moved_bytes()),
                                 FormatSize(status.left_bytes()));
  if (status.bytes_per_second()) line += fmt::format(", {}/s", FormatSize(status.bytes_per_second()));
  if (status.has_eta()) line += ", " + Left(status);
  return status.limit().empty() ? line : line + " (limited by: " + status.limit() + ")";
}

std::string BalanceText(const pb::RebalanceResponse& status) {
  std::string text = StateIn(status) == BalancerState::kMoving
                         ? "moving: " + status.reason() + "\n" + BalanceLine(status)
                         : BalanceLine(status);
  text += "\n";
  if (status.failed()) text += fmt::format("{} could not be moved yet; retrying\n", Count(status.failed(), "chunk"));
  if (status.finish_by_ns()) {
    text += fmt::format("deadline {}{}\n", FormatTime(status.finish_by_ns()),
                        status.late() ? ", which will be missed" : "");
  }
  if (status.stuck() && StateIn(status) != BalancerState::kStuck) {
    text += fmt::format("{} on draining servers can't be moved: {}\n", Count(status.stuck(), "replica"),
                        status.stuck_reason());
  }
  if (status.to_convert())
    text += fmt::format("{} on draining servers can leave only with a narrower code, or as copies\n",
                        Count(status.to_convert(), "part"));
  if (status.misplaced())
    text += fmt::format("{} could be spread better over racks and hosts, but no suitable server has room\n",
                        Count(status.misplaced(), "chunk"));
  text += fmt::format(
      "threshold {} points, {}{}\n\n", status.threshold() / 100.0,
      status.automatic_rate() ? "automatic rate" : "rate " + FormatSize(status.rate()) + "/s per server",
      status.has_window() ? ", from " + Clock(status.window_begin()) + " to " + Clock(status.window_end()) : "");
  size_t longest = 6;
  for (const auto& s : status.servers()) longest = std::max(longest, s.name().size());
  for (const auto& s : status.servers()) {
    double now = 100 * Fill(FilledBytes(s), s.capacity_bytes()), after = 100 * Fill(FilledAfter(s), s.capacity_bytes());
    std::string then = s.after_bytes() != s.used_bytes() ? fmt::format(" -> {:.1f} %", after) : "";
    if (s.has_eta_seconds() && StateIn(s) == DrainState::kDraining)
      then += " in " + FormatDuration(FromSeconds(s.eta_seconds()));
    if (!s.storage_class().empty()) then += "  " + s.storage_class();
    text += fmt::format("{:<{}} {} {:5.1f} %{}{}\n", s.name(), longest, FillBar(s, MeanFor(s, status)), now, then,
                        StateIn(s) == DrainState::kOk ? "" : "  " + s.state());
  }
  const bool classes = std::ranges::any_of(status.servers(), &pb::BalancedServer::has_mean_fill);
  return text + fmt::format("{:<{}}  # used, + to be added, - to be removed, | mean {}\n", "", longest,
                            classes ? "of its class" : fmt::format("({:.1f} %)", 100 * status.mean_fill()));
}

}  // namespace shoal
