// shoal status: is all well? Exit status 1 when it is not.
#include "common/report/status.h"

#include <fmt/format.h>
#include <unistd.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/proto/events.pb.h"
#include "fuse/mounting/loss_notes.h"
#include "metaserver/survey/health.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/words.h"

namespace shoal::cli {

AskServers ServersOver(MetaConnection& connection) {
  return [&connection](const auto& request) {
    return connection.Call<pb::ListServersResponse>(pb::LIST_SERVERS, request);
  };
}

AskClients ClientsOver(MetaConnection& connection) {
  return [&connection](const auto& request) {
    return connection.Call<pb::ListClientsResponse>(pb::LIST_CLIENTS, request);
  };
}

// The metaserver knows owners only by number, and begins this check with "user 1000 " or "group 1000 ".
static void NameOwner(pb::HealthCheck* check) {
  if (check->code() != "OWNER_QUOTA_NEAR") return;
  std::string& text = *check->mutable_text();
  const size_t begin = text.find(' ') + 1, length = text.find(' ', begin) - begin;
  if (const auto id = WholeNumber<uint32_t>(text.substr(begin, length)))
    text.replace(begin, length, text.starts_with("user") ? UserName(*id) : GroupName(*id));
}

Result<pb::TopResponse> AskOverview(MetaConnection& connection, bool whole) {
  pb::TopRequest request;
  request.set_overview(true);
  request.set_brief(true);
  auto top = connection.Call<pb::TopResponse>(pb::TOP, request);
  for (int i = 0; top && i < top->overview().checks_size(); ++i) NameOwner(top->mutable_overview()->mutable_checks(i));
  if (top && whole) {
    TRY(AddLeftOut(ServersOver(connection), ClientsOver(connection), top->mutable_overview()->mutable_status()));
  }
  return top;
}

void WarnOfLosses(Command& command, const pb::TopResponse& top) {
  for (std::string& note : fuse::ReadLossNotes(top.overview().status().cluster_uuid())) command.Warn(std::move(note));
}

namespace {

using Seen = std::expected<pb::TopResponse, Failure>;

// Over a connection that is made anew when the one before is lost.
Seen Look(const ClientSettings& settings, std::unique_ptr<MetaConnection>& connection, bool whole) {
  if (!connection) {
    TRY_ASSIGN(connection, MetaConnection::Connect(settings, "status"));
  }
  auto top = AskOverview(*connection, whole);
  if (top) return std::move(*top);
  connection.reset();
  return std::unexpected(NoAnswer(top.error(), settings));
}

void PrintAgain(const Command& command, const Seen& top, Duration every, bool all) {
  if (command.json()) {
    command.PrintLine(
        top ? StatusJson(*top)
            : nlohmann::ordered_json{{"error", {{"code", top.error().code}, {"message", top.error().message}}}});
  } else {
    const bool screen = isatty(STDOUT_FILENO);
    fmt::print("{}{}{}", screen ? "\x1b[H\x1b[2J" : "",
               PrintableLines(top ? StatusText(*top, all) : top.error().message + "\n"),
               screen ? fmt::format("\nUpdated every {}; Ctrl-C quits.\n", FormatDuration(every)) : "\n");
  }
  fflush(stdout);
}

}  // namespace

int RunStatus(const Arguments& arguments) {
  ClusterCommand command("status", "Shows the health and activity of the cluster, its servers and clients.");
  bool watch = false, all = false;
  Duration every = 2s;
  command.options().Flag("w,watch", &watch, "Keep updating (with --json: one object per line)");
  command.options().Time("every", &every, "With --watch: time between updates");
  command.options().Flag("all", &all, "In a large cluster, too, list each problem, server and client");
  command.options().Epilogue("Exit status: 0 the cluster is healthy, 1 something is wrong, 3 no metaserver answers.");
  if (auto exit = command.Parse(arguments)) return *exit;
  std::unique_ptr<MetaConnection> connection;
  for (bool first = true;; first = false) {
    const auto asked = std::chrono::steady_clock::now();
    const Seen top = Look(command.settings(), connection, all || command.json());
    if (!top && first) return command.Fail(top.error());
    if (first) WarnOfLosses(command, *top);
    if (!watch) return command.Answer(StatusJson(*top), StatusText(*top, all), IsHealthy(*top) ? kExitDone : kExitNo);
    PrintAgain(command, top, every, all);
    // Looking must not become the metaserver's main work.
    const Duration took = std::chrono::steady_clock::now() - asked;
    std::this_thread::sleep_for(std::max(every - took, took * 10));
  }
}

}  // namespace shoal::cli
