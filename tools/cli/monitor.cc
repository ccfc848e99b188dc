// shoal monitor: runs a program when the cluster's health changes.
#include <fmt/format.h>

#include <fstream>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "common/base/clock.h"
#include "common/cluster/states.h"
#include "common/daemon/child.h"
#include "common/daemon/daemon.h"
#include "common/daemon/server_main.h"
#include "common/os/host_name.h"
#include "common/proto/events.pb.h"
#include "common/report/causes.h"
#include "common/report/event.h"
#include "common/report/status.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

constexpr Duration kNotifyTime = 60s;

// The result of one check of the cluster's health.
struct HealthNews {
  std::string state = "ok", summary = "All is well", report;
  // What is compared to detect a change: the codes of failing checks, and the ids of servers that are not live. Figures
  // are left out, as they change all the time.
  std::multiset<std::string> troubles;
};

HealthNews NewsOf(const Failure& failure) {
  return {"unreachable",
          "No metaserver answers",
          fmt::format("{}\nnext: {}\n", failure.message, failure.next),
          {"unreachable"}};
}

bool IsAboutFullQuota(const pb::HealthCheck& check) {
  return check.code() == "QUOTA_REACHED" || check.code() == "QUOTA_NEAR" || check.code() == "OWNER_QUOTA_NEAR";
}

HealthNews NewsOf(const pb::TopResponse& top, bool with_quotas) {
  HealthNews news{.report = StatusText(top)};
  for (const pb::HealthCheck& check : top.overview().checks()) {
    if (check.severity() < pb::WARNING) continue;
    news.troubles.insert(check.code());
    if (news.state != "ok" || !CauseOf(top.overview(), check.code()).empty()) continue;
    news.state = SeverityName(check.severity());
    news.summary = check.code() + ": " + check.text();
  }
  for (const pb::HealthCheck& check : top.overview().checks()) {
    if (!with_quotas || !IsAboutFullQuota(check)) continue;
    news.troubles.insert(check.code());
    if (news.state != "ok") continue;
    news.state = SeverityName(pb::WARNING);
    news.summary = check.code() + ": " + check.text();
  }
  for (const pb::ServerStatus& server : top.overview().status().servers()) {
    if (StateIn(server) != ServerState::kLive) news.troubles.insert(std::to_string(server.id()));
  }
  return news;
}

// Checks the cluster's health. Opens a new connection each time, so that it sees what a newly started client would.
HealthNews LookAtHealth(const ClientSettings& settings, bool with_quotas) {
  const auto metaserver = MetaConnection::Connect(settings, "monitor");
  if (!metaserver) return NewsOf(metaserver.error());
  const Result<pb::TopResponse> top = AskOverview(**metaserver);
  return top ? NewsOf(*top, with_quotas) : NewsOf(NoAnswer(top.error(), settings));
}

Status RunNotifier(const std::string& program, const HealthNews& news) {
  const std::string report = fmt::format("Seen from {} at {}:\n\n{}", HostName(), LocalTime(WallClock()), news.report);
  TRY(RunChild({program, news.state, Printable(news.summary.substr(0, 200))}, kNotifyTime, program,
               PrintableLines(report)));
  return {};
}

// Gives this process the environment and working directory of the systemd unit shoal-monitor, which has no proxy
// settings and no $HOME unless its unit files set them. If the unit is not running, uses systemd's defaults for a
// service.
void ActAsUnit() {
  const Result<std::string> pid =
      RunChild({"systemctl", "show", "-p", "MainPID", "--value", "shoal-monitor"}, 10s, "systemctl");
  std::ifstream running("/proc/" + pid.value_or("0") + "/environ");
  clearenv();
  setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 1);
  for (std::string line; std::getline(running, line, '\0');) {
    const size_t equals = line.find('=');
    if (equals != line.npos) setenv(line.substr(0, equals).c_str(), line.c_str() + equals + 1, 1);
  }
  std::ignore = chdir("/");
}

[[noreturn]] void Monitor(ClusterCommand& command, const std::string& program, Duration settle, bool with_quotas) {
  std::multiset<std::string> told;
  // How long the cluster's health has differed from the last report; a new report is made when this reaches `settle`.
  // While the health matches the report, this shrinks slowly instead of resetting, so that an intermittent problem is
  // reported too.
  Duration differing{};
  const Duration every = std::clamp<Duration>(settle / 3, 100ms, 10s);
  for (SteadyTime looked = Now();; std::this_thread::sleep_for(every)) {
    const HealthNews news = LookAtHealth(command.settings(), with_quotas);
    const SteadyTime before = std::exchange(looked, Now());
    differing = news.troubles == told ? std::max(differing - every / 4, Duration{}) : differing + (looked - before);
    if (news.troubles == told || differing < settle) continue;
    const Status ran = RunNotifier(program, news);
    if (ran) told = news.troubles;
    differing = {};
    looked = Now();
    const std::string failure = ran ? "" : ran.error().message;
    if (command.json()) command.PrintLine({{"state", news.state}, {"summary", news.summary}, {"failure", failure}});
    else
      fmt::print("{}{}\n", Printable(news.summary),
                 ran ? "" : "; the program has failed, and will run again: " + Printable(failure));
    fflush(stdout);
  }
}

}  // namespace

int RunMonitor(const Arguments& arguments) {
  ClusterCommand command("monitor", "Runs a program whenever the cluster's health changes, or no metaserver answers.");
  std::string program;
  Duration settle = 30s;
  bool test = false, with_quotas = false;
  command.options().Flag("test", &test, "Run the program once as the unit would, with the state 'test', and exit");
  command.options().CommandLineOnly(false);
  command.options().Text("notify", &program, "The program to run", "PROGRAM");
  command.options().Time("notify-after", &settle, "Time for which a change must last");
  command.options().Flag("notify-quotas", &with_quotas, "Also warn of a directory, user or group at or near its quota");
  command.options().Epilogue(
      "The program gets two arguments: the state (ok, warning, error or unreachable) and a summary of one line. The output of 'shoal status' is on its standard input. If it fails, or takes more than a minute, it is run again.\nThe unit shoal-monitor runs this command.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (program.empty())
    return command.Fail(Failure::Usage("no program is named", "set notify = PROGRAM in /etc/shoal/client.conf"));
  program = AbsolutePath(program);
  if (access(program.c_str(), X_OK) != 0)
    return command.Fail(Failure::Usage(ErrnoError(errno, "can't run " + program).message,
                                       "name an executable file by its path, without arguments"));
  if (const auto key = command.settings().LoadMonitorKey(); !key) return command.Fail(key.error());
  if (!test) {
    TellServiceManager("READY=1");
    Monitor(command, program, settle, with_quotas);
  }
  HealthNews news = LookAtHealth(command.settings(), with_quotas);
  news.state = "test";
  news.summary = "Test: " + news.summary;
  const bool as_unit = geteuid() == 0 && command.options().SourceOf("notify").contains("/etc/shoal/client.conf");
  if (as_unit) ActAsUnit();
  if (const Status ran = RunNotifier(program, news); !ran) {
    const char* const hint =
        as_unit ? "; it runs without your shell's variables, so set those that it needs in it" : "";
    return command.Fail(ran.error(), fmt::format("mend {}, and test again{}", Quoted(program), hint));
  }
  return command.Answer({{"program", program}, {"summary", news.summary}},
                        fmt::format("Ran {}. Check that its message has arrived.\n", program));
}

}  // namespace shoal::cli
