#include "tools/cli/bench/rows.h"

#include <fmt/format.h>

#include <future>

#include "common/base/clock.h"
#include "tools/cli/bench/job.h"
#include "tools/cli/bench/probe.h"
#include "tools/cli/bench/recall.h"
#include "tools/cli/files/interrupt.h"

namespace shoal::cli::bench {
namespace {

constexpr uint64_t kMostFiles = 200'000;

// The definition of one benchmark, which is one row of the result table.
struct Row {
  const char* name;
  const char* title;
  Status (Job::*work)(Pace&);
  uint64_t bytes_each = 0;
  bool takes_space = false;
  bool recall_first = false;
  bool sync_last = false;
};

constexpr Row kRows[] = {
    {.name = "large_write",
     .title = "write large files",
     .work = &Job::WriteLarge,
     .bytes_each = kLargeBytes,
     .takes_space = true},
    {.name = "large_read", .title = "read large files", .work = &Job::ReadLarge, .bytes_each = kLargeBytes},
    {.name = "synced_write", .title = "write 4 KiB and sync", .work = &Job::WriteSynced, .bytes_each = kSmallBytes},
    {.name = "small_create",
     .title = "create small files",
     .work = &Job::CreateSmall,
     .bytes_each = kSmallBytes,
     .takes_space = true,
     .sync_last = true},
    {.name = "small_stat", .title = "stat small files", .work = &Job::StatSmall, .recall_first = true},
    {.name = "small_read",
     .title = "read small files",
     .work = &Job::ReadSmall,
     .bytes_each = kSmallBytes,
     .recall_first = true},
    {.name = "small_delete", .title = "delete small files", .work = &Job::DeleteSmall}};

// Runs one benchmark for `job`, and returns the CPU seconds used. Must run on a new thread, as it reads the thread's
// total CPU time.
Result<double> RunJob(const Row& row, Job& job, Pace& pace) {
  if (Status done = (job.*row.work)(pace); !done) {
    pace.stop = true;
    return Fail(done.error());
  }
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9;
}

// The state that all benchmarks of one run share.
struct Runner {
  const Plan& plan;
  const Scratch& scratch;
  ProgressLine& progress;
  Probe probe;
  std::vector<Job> jobs{};

  void Show(const Row& row, const std::string& text, bool now = false) {
    progress.Show(fmt::format("[{}/{}] {}: {}", &row - kRows + 1, std::size(kRows), row.title, text), now);
  }
  Result<Measured> Time(const Row& row);
  Result<Measured> Measure(const Row& row);
};

Result<Measured> Runner::Time(const Row& row) {
  Measured measured{row.name, row.title, row.bytes_each, {.jobs = plan.jobs}};
  Evidence& evidence = measured.evidence;
  Pace pace;
  const SteadyTime began = Now();
  const auto count = [&] { evidence.seconds = (Now() - began) / 1.0s, evidence.operations = pace.operations; };
  // A future's destructor waits for its thread, so no thread outlives this function, even on an early return.
  std::vector<std::future<Result<double>>> running;
  try {
    for (Job& job : jobs) running.push_back(std::async(std::launch::async, [&] { return RunJob(row, job, pace); }));
  } catch (const std::system_error&) {
    pace.stop = true;
    return Fail(ErrorCode::kOverloaded, "can't start a thread for each job: use fewer --jobs");
  }
  double busiest = 0;
  for (auto& job : running) {
    while (job.wait_for(100ms) != std::future_status::ready) {
      count();
      if (Interrupted() || evidence.seconds >= plan.seconds) pace.stop = true;
      if (row.takes_space && !pace.stop && scratch.SpaceRunsOut()) {
        pace.stop = true;
        return Fail(ErrorCode::kNoSpace, "stopped, because half of the free space has gone since the start");
      }
      Show(row, pace.stop ? "finishing" : fmt::format("{:.0f} s, {}", evidence.seconds, measured.Rate()));
    }
    TRY_ASSIGN(const double used, job.get());
    busiest = std::max(busiest, used);
  }
  if (Interrupted()) return Fail(ErrorCode::kInterrupted, "interrupted");
  if (row.sync_last) {
    TRY(jobs.front().SyncMount());
  }
  count();
  evidence.uses.push_back({Limit::kThread, "a thread of shoal bench", busiest / evidence.seconds});
  return measured;
}

Result<Measured> Runner::Measure(const Row& row) {
  const std::vector<ProcessCounters> before = probe.Read();
  const MachineCounters machine = MachineCounters::Read();
  TRY_ASSIGN(Measured measured, Time(row));
  AddUses(machine, MachineCounters::Read(), measured.evidence);
  const std::vector<ProcessCounters> after = probe.Read();
  for (size_t i = 0; i < after.size(); ++i) AddUses(before[i], after[i], measured.evidence);
  // Record the round-trip time only for benchmarks that wait for each request. Large transfers and creates keep many
  // requests in flight, so round trips don't explain their time per operation.
  if (row.bytes_each != kLargeBytes && !row.sync_last)
    measured.evidence.round_trip = row.bytes_each ? probe.chunkserver_trip() : probe.metaserver_trip();
  return measured;
}

}  // namespace

std::string Measured::Rate() const {
  return fmt::format("{:.{}f}{}/s", PerSecond(), PerSecond() < 100 ? 1 : 0, bytes_each == kLargeBytes ? " MiB" : "");
}

Result<Report> MeasureRows(const Plan& plan, const Scratch& scratch, const ClientSettings& settings,
                           ProgressLine& progress) {
  progress.Show("connecting", true);
  Runner runner{plan, scratch, progress, Probe(settings, scratch.mount_pid)};
  Report report;
  if (!runner.probe.obstacle().empty())
    report.notes.push_back("The servers' load is not known: " + runner.probe.obstacle());
  for (uint32_t i = 0; i < plan.jobs; ++i) {
    const std::string path = fmt::format("{}/{}", scratch.path, i);
    TRY_ASSIGN(Job job, Job::Make(path, scratch.allowed_bytes() / plan.jobs, kMostFiles / plan.jobs));
    runner.jobs.push_back(std::move(job));
  }
  Status recalled;
  for (const Row& row : kRows) {
    if (row.recall_first && recalled) {
      runner.Show(row, "dropping them from the mount's cache", true);
      std::vector<InodeId> inodes;
      for (const Job& job : runner.jobs) inodes.insert(inodes.end(), job.inodes().begin(), job.inodes().end());
      recalled = RecallLeases(settings, std::move(inodes));
      if (!recalled) report.notes.push_back("Names and attributes stayed cached: " + recalled.error().message);
    }
    TRY_ASSIGN(Measured measured, runner.Measure(row));
    measured.evidence.cached = row.recall_first && !recalled && row.bytes_each == 0;
    report.rows.push_back(std::move(measured));
  }
  for (const std::string& name : runner.probe.DeadServers())
    report.notes.push_back(name + " is down, so fewer copies may have been written: see `shoal status`");
  return report;
}

}  // namespace shoal::cli::bench
