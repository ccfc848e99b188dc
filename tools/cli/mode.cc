// shoal mode [read-only|normal]: browse-only mode, while the operator works.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>

#include "common/proto/mode.pb.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

constexpr Duration kLongestQuestion = 10s;  // the longest that one question waits

nlohmann::ordered_json ToJson(const pb::SetModeResponse& mode) {
  const bool read_only = mode.mode() == pb::MODE_READ_ONLY;
  nlohmann::ordered_json object{{"mode", read_only ? "read-only" : "normal"}};
  if (read_only) {
    object["reason"] = mode.reason();
    object["since"] = FormatTime(mode.since_ns());
  }
  object["by_operator"] = mode.by_operator();
  object["disk_full"] = mode.disk_full();
  object["metadata_free_bytes"] = mode.free_bytes();
  object["metadata_reserved_bytes"] = mode.reserved_bytes();
  object["writing_out"] = std::vector<std::string>(mode.writing_out().begin(), mode.writing_out().end());
  return object;
}

std::string ToText(const pb::SetModeResponse& mode) {
  if (mode.mode() != pb::MODE_READ_ONLY) return "normal: the file system is writable\n";
  std::string text = fmt::format("read-only since {}: {}\n", FormatTime(mode.since_ns()), mode.reason());
  if (mode.writing_out().empty()) return text + "All clients have written their cached data.\n";
  return text +
         fmt::format("Clients that are still writing their cached data: {}\n", fmt::join(mode.writing_out(), ", "));
}

// Sets the mode, then asks until all clients have written out, or the time is over.
Result<pb::SetModeResponse> SetAndWait(Cluster& cluster, pb::SetModeRequest request, Duration wait) {
  const auto until = std::chrono::steady_clock::now() + wait;
  for (;;) {
    const Duration left = std::max<Duration>(until - std::chrono::steady_clock::now(), 0s);
    request.set_wait_ms(static_cast<uint32_t>(std::min<Duration>(left, kLongestQuestion) / 1ms));
    Result<pb::SetModeResponse> answer = cluster.Run(cluster.engine().SetMode(request));
    if (!answer || answer->writing_out().empty() || left <= kLongestQuestion) return answer;
    request.set_mode(pb::MODE_UNSPECIFIED);
  }
}

}  // namespace

int RunMode(const Arguments& arguments) {
  ClusterCommand command("mode", "Shows whether the file system is read-only, or changes that.");
  std::string word, reason;
  Duration wait = 60s;
  command.options().Argument("read-only|normal", &word,
                             "read-only: every change fails with EROFS; normal: make it writable again", false);
  command.options().Text("reason", &reason, "Reason, shown by 'shoal status' and in error messages");
  command.options().Time(
      "wait", &wait,
      "Wait this long at most for clients to write their cached data; with normal, up to 10 s until they can write");
  command.options().Epilogue(
      "The mode survives a restart of the metaserver. Nothing that programs wrote before is lost.\nExit status: 0 the mode is set; 1 clients are still writing, or the metaserver's disk is too full for 'normal'.");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::SetModeRequest request;
  if (word == "read-only") {
    request.set_mode(pb::MODE_READ_ONLY);
  } else if (word == "normal") {
    request.set_mode(pb::MODE_NORMAL);
  } else if (!word.empty()) {
    return command.Fail(Failure::Usage(fmt::format("there is no mode '{}': give read-only or normal", word)));
  }
  request.set_reason(reason);
  const bool sets = !word.empty();
  if (sets) command.settings().patience = 2 * kLongestQuestion;  // the engine waits no longer for an answer, either
  if (auto exit = command.ConnectEngine()) return *exit;
  auto mode = SetAndWait(command.cluster(), request, sets ? wait : Duration(0));
  if (!mode) return command.Fail(mode.error(), "shoal status");
  const bool as_wished = !sets || (request.mode() == mode->mode() && mode->writing_out().empty());
  return command.Answer(ToJson(*mode), ToText(*mode), as_wished ? kExitDone : kExitNo);
}

}  // namespace shoal::cli
