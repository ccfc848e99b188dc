// shoal bench DIR: measures the speed of large and small files on a mount, and reports the bottleneck.
#include <fmt/format.h>
#include <signal.h>

#include <nlohmann/json.hpp>

#include "common/report/table.h"
#include "tools/cli/bench/job.h"
#include "tools/cli/bench/rows.h"
#include "tools/cli/files/interrupt.h"

namespace shoal::cli {
namespace bench {
namespace {

nlohmann::ordered_json RowJson(const Measured& row, const Verdict& verdict) {
  const Evidence& evidence = row.evidence;
  auto uses = nlohmann::ordered_json::array();
  for (const Use& use : evidence.uses) {
    uses.push_back({{"kind", LimitName(use.kind)}, {"name", use.name}, {"busy", use.busy}});
    if (use.kind != Limit::kDisk) continue;
    uses.back()["requests_at_work"] = use.at_work;
    uses.back()["requests_waiting"] = use.waiting;
  }
  return {{"name", row.name},
          {"took_seconds", evidence.seconds},
          {"operations", evidence.operations},
          {"bytes", evidence.operations * row.bytes_each},
          {"operations_per_second", row.PerSecond()},
          {"bytes_per_second", row.PerSecond() * static_cast<double>(row.bytes_each)},
          {"limit", LimitName(verdict.limit)},
          {"reason", verdict.text},
          {"resources", uses},
          {"unmeasured", evidence.unseen}};
}

int PrintReport(const Command& command, const std::string& path, const Plan& plan, const Report& report) {
  Table table({Count(plan.jobs, "job"), ">rate", ">each", "limited by"});
  auto rows = nlohmann::ordered_json::array();
  for (const Measured& row : report.rows) {
    const Verdict verdict = Judge(row.evidence);
    table.Row({row.title, row.Rate(), fmt::format("{:.2f} ms", row.evidence.SecondsEach() * 1e3), verdict.text});
    rows.push_back(RowJson(row, verdict));
  }
  std::string text = table.Text();
  for (const std::string& note : report.notes) text += "\n" + Printable(note);
  return command.Answer({{"path", path}, {"jobs", plan.jobs}, {"rows", rows}, {"notes", report.notes}}, text);
}

// Handles SIGHUP like Ctrl-C, unless SIGHUP is ignored, as under nohup.
void WatchInterruptsAndHangUp() {
  WatchInterrupts();
  struct sigaction action {};
  if (sigaction(SIGHUP, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) return;
  sigaction(SIGTERM, nullptr, &action);
  action.sa_flags = 0;  // keep the handler after the first SIGHUP: both the shell and the kernel may send one
  sigaction(SIGHUP, &action, nullptr);
}

}  // namespace
}  // namespace bench

int RunBench(const Arguments& arguments) {
  Command command("bench", "Measures large and small files through a mount, and says what limited each result.");
  ClientSettings settings;
  bench::Plan plan;
  std::string path;
  Options& options = command.options();
  settings.Declare(options);
  options.CommandLineOnly();
  options.Number("j,jobs", &plan.jobs, "Threads that work at once, each on its own files", 1, 256);
  options.Number("seconds", &plan.seconds, "Time after which each of the seven rows stops", 1, 3600);
  options.Argument("DIR", &path, "A directory under a mount", true);
  options.Epilogue(
      "It writes at most a tenth of the free space, into a new directory in DIR, and removes that at the end.\n"
      "Other clients are slower meanwhile. The load of the servers is known only with the cluster key.");
  if (auto exit = command.Parse(arguments)) return *exit;

  bench::WatchInterruptsAndHangUp();
  const auto scratch = bench::Scratch::Make(path, plan.jobs * bench::Job::kLeastBytes);
  if (!scratch) return command.Fail(scratch.error());
  ProgressLine progress;
  const Result<Target> target = ResolvePath(scratch->path, options, settings);
  const auto report = target ? bench::MeasureRows(plan, *scratch, settings, progress) : Fail(target.error());
  progress.Show("removing its files", true);
  const Status removed = scratch->Remove();
  progress.Clear();

  if (!removed) {
    Error error = removed.error();
    if (!report) error.message = report.error().message + "; " + error.message;
    return command.Fail(error, "rm -r " + Quoted(scratch->path));
  }
  if (report) return bench::PrintReport(command, path, plan, *report);
  if (!Interrupted()) return command.Fail(bench::Explained(report.error()));
  Failure failure = Failure::Of({ErrorCode::kInterrupted, "interrupted; its files are removed"},
                                plan.seconds > 2 ? "--seconds 2 is quicker" : "run it again");
  failure.exit = kExitInterrupted;
  return command.Fail(failure);
}

}  // namespace shoal::cli
