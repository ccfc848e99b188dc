#include "common/report/policy.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/daemon/config.h"
#include "common/erasure/shape.h"
#include "common/proto/events.pb.h"
#include "common/report/numbers.h"
#include "common/report/values.h"

namespace shoal {
namespace {

using Json = nlohmann::ordered_json;

template <typename Message>
std::string CodeIn(const Message& message) {
  return Shape{message.k(), message.m()}.ToString();
}

std::string BytesInChunks(uint64_t bytes, uint64_t chunks) {
  return fmt::format("{} in {}", FormatSize(bytes), Count(chunks, "chunk"));
}

std::string CodedLine(const pb::PolicyOverview& all) {
  if (all.coded_chunks() == 0) return "nothing";
  std::vector<std::string> shapes;
  for (const auto& shape : all.shapes())
    shapes.push_back(all.shapes_size() == 1 ? CodeIn(shape) : fmt::format("{} as {}", shape.chunks(), CodeIn(shape)));
  const auto saved = static_cast<uint64_t>(all.saved_bytes());  // negate as unsigned: INT64_MIN can't be negated
  return fmt::format("{} ({}), {} {}", BytesInChunks(all.coded_bytes(), all.coded_chunks()), fmt::join(shapes, ", "),
                     FormatSize(all.saved_bytes() < 0 ? -saved : saved),
                     all.saved_bytes() < 0 ? "more than copies take" : "saved");
}

std::string LeftLine(const pb::PolicyOverview& all) {
  std::vector<std::string> words;
  if (all.paused()) words.emplace_back("paused");
  if (all.marking()) words.emplace_back("files are getting a new policy");
  if (all.counted_ns() == 0) words.emplace_back("not counted yet");
  if (all.left_chunks() > 0)
    words.push_back(BytesInChunks(all.left_bytes(), all.left_chunks()) + " to convert or move");
  if (all.has_seconds_left())
    words.push_back(FormatDuration(FromSeconds(std::max<uint64_t>(1, all.seconds_left()))) + " left");
  return words.empty() ? "nothing to convert or move" : fmt::format("{}", fmt::join(words, ", "));
}

}  // namespace

std::string PolicyText(const pb::PolicyRecord& policy) {
  std::string text = policy.hot().empty() ? "" : "written to class " + Printable(policy.hot());
  if (policy.k() == 0 && policy.cold().empty()) return text.empty() ? "none" : text;
  if (!text.empty()) text += "; ";
  text += policy.after_ns() ? "after " + FormatDuration(Duration(policy.after_ns())) : "once closed";
  text += policy.k() ? " coded " + CodeIn(policy) : " kept";
  if (!policy.cold().empty()) text += " on class " + Printable(policy.cold());
  if (policy.keep_small()) text += ", except files of up to " + FormatSize(policy.keep_small());
  return policy.less_safe() ? text + " (less safe)" : text;
}

Json PolicyJson(const pb::PolicyRecord& policy) {
  return {{"code", policy.k() ? Json(CodeIn(policy)) : Json(nullptr)},
          {"after_seconds", static_cast<double>(policy.after_ns()) / 1e9},
          {"hot", policy.hot()},
          {"cold", policy.cold()},
          {"less_safe", policy.less_safe()},
          {"keep_small_bytes", policy.keep_small()}};
}

const char* WaitName(int reason) {
  switch (reason) {
    case pb::PolicyWait::FAILED: return "failed";
    case pb::PolicyWait::PAUSED: return "paused";
    case pb::PolicyWait::OPEN: return "open";
    case pb::PolicyWait::REPAIR: return "repair";
    case pb::PolicyWait::SERVERS_AWAY: return "servers_away";
    case pb::PolicyWait::NO_ROOM: return "no_room";
    case pb::PolicyWait::TOO_FEW_MACHINES: return "too_few_machines";
    case pb::PolicyWait::LESS_SAFE: return "less_safe";
    case pb::PolicyWait::BALANCER: return "balancer";
    default: return "unknown";
  }
}

std::string PoliciesText(const pb::PolicyOverview& policies) {
  std::string text;
  auto add = [&](std::string_view label, const std::string& line) { text += fmt::format("{:<12}{}\n", label, line); };
  add("policies", LeftLine(policies));
  for (const pb::PolicyWait& wait : policies.waits()) {
    add("  waiting", BytesInChunks(wait.bytes(), wait.chunks()) + ": " + Printable(wait.text()));
    if (!wait.next().empty()) add("", "next: " + Printable(wait.next()));
  }
  if (policies.counted_ns()) add("  coded", CodedLine(policies));
  if (policies.hot_chunks()) add("  still hot", BytesInChunks(policies.hot_bytes(), policies.hot_chunks()));
  if (policies.small_chunks()) add("  too small", BytesInChunks(policies.small_bytes(), policies.small_chunks()));
  return text;
}

Json PoliciesJson(const pb::PolicyOverview& policies) {
  Json shapes = Json::array(), waits = Json::array();
  for (const auto& shape : policies.shapes())
    shapes.push_back({{"code", CodeIn(shape)}, {"chunks", shape.chunks()}, {"bytes", shape.bytes()}});
  for (const pb::PolicyWait& wait : policies.waits()) {
    waits.push_back({{"reason", WaitName(wait.reason())},
                     {"chunks", wait.chunks()},
                     {"bytes", wait.bytes()},
                     {"text", wait.text()},
                     {"next", wait.next()}});
  }
  return {{"paused", policies.paused()},
          {"marking", policies.marking()},
          {"counted_time", policies.counted_ns() ? Json(FormatTime(policies.counted_ns())) : Json(nullptr)},
          {"coded_chunks", policies.coded_chunks()},
          {"coded_bytes", policies.coded_bytes()},
          {"saved_bytes", policies.saved_bytes()},
          {"shapes", std::move(shapes)},
          {"left_chunks", policies.left_chunks()},
          {"left_bytes", policies.left_bytes()},
          {"left_seconds", policies.has_seconds_left() ? Json(policies.seconds_left()) : Json(nullptr)},
          {"waits", std::move(waits)},
          {"hot_chunks", policies.hot_chunks()},
          {"hot_bytes", policies.hot_bytes()},
          {"small_chunks", policies.small_chunks()},
          {"small_bytes", policies.small_bytes()}};
}

std::string PartsText(const pb::Overview& overview) {
  Table table({"code", ">parts present", ">to spare", ">chunks"});
  for (const pb::PartsCount& count : overview.parts()) {
    table.Row({CodeIn(count), std::to_string(count.present()),
               count.present() < count.k() ? "too few" : std::to_string(count.present() - count.k()),
               std::to_string(count.chunks())});
  }
  return table.empty() ? "" : "\n" + table.Text("  ");
}

Json PartsJson(const pb::Overview& overview) {
  Json rows = Json::array();
  for (const pb::PartsCount& count : overview.parts()) {
    rows.push_back({{"code", CodeIn(count)},
                    {"needed", count.k()},
                    {"wanted", count.k() + count.m()},
                    {"present", count.present()},
                    {"chunks", count.chunks()}});
  }
  return rows;
}

bool AreShortOfParts(const pb::Overview& overview) {
  return std::ranges::any_of(overview.parts(),
                             [](const auto& count) { return count.present() < count.k() + count.m(); });
}

}  // namespace shoal
