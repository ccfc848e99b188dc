#include "tools/cli/policy/policy_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <filesystem>

#include "common/erasure/shape.h"
#include "common/os/descriptor.h"
#include "common/report/numbers.h"
#include "common/report/policy.h"
#include "common/report/values.h"
#include "tools/cli/replicas/run.h"

namespace shoal::cli {
namespace {

// Calls fsync on `path`. Does nothing unless it is a readable file or directory.
void SyncLocalPath(const std::string& path) {
  std::error_code ignored;
  const auto status = std::filesystem::symlink_status(path, ignored);
  if (!is_regular_file(status) && !is_directory(status)) return;
  if (const Descriptor opened(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW)); opened)
    (void)fsync(opened.get());
}

void AddForecast(const pb::CheckPolicyResponse& found, PolicyReport* report) {
  using Json = nlohmann::ordered_json;
  const pb::PolicyOverview& all = found.overview();
  const uint64_t now = found.disk_bytes(), after = found.disk_bytes_after();
  report->object["forecast"] = {
      {"files", found.files()},
      {"disk_bytes", now},
      {"disk_bytes_after", after},
      {"failures_survived", found.has_survives() ? Json(found.survives()) : Json()},
      {"failures_survived_after", found.has_survives() ? Json(found.survives_after()) : Json()},
      {"policies", PoliciesJson(all)}};
  const auto add = [&](const char* label, const std::string& line) {
    report->text += fmt::format("  {:<10}{}\n", label, line);
  };
  report->text += fmt::format("\nFor its {}, once cold:\n", Count(found.files(), "file"));
  add("space", fmt::format("{} now, {} then: {} {}", FormatSize(now), FormatSize(after),
                           FormatSize(now > after ? now - after : after - now), after > now ? "more" : "saved"));
  if (found.has_survives())
    add("survives", fmt::format("{} now, {} then", Count(found.survives(), "failed machine"), found.survives_after()));
  const std::string time = FormatDuration(FromSeconds(all.seconds_left()));
  add("work", fmt::format("{} in {} to convert or move{}", FormatSize(all.left_bytes()),
                          Count(all.left_chunks(), "chunk"), all.has_seconds_left() ? ", about " + time : ""));
  for (const pb::PolicyWait& wait : all.waits())
    add("waiting", Count(wait.chunks(), "chunk") + ": " + Printable(wait.text()));
  if (all.small_chunks()) add("too small", Count(all.small_chunks(), "chunk") + " under 1 MiB, kept as copies");
  if (found.survives_after() < found.survives())
    report->text += "Chunks that snapshots share would stay as they are.\n";
}

}  // namespace

PolicyCommand::PolicyCommand(const std::string& verb, const std::string& summary)
    : command_("policy " + verb, summary) {
  command_.options().CommandLineOnly();
}

void PolicyCommand::DeclarePath(bool required) {
  needs_path_ = required;
  const std::string help = "shoal:/a/b, or a local path under a mount";
  command_.options().Argument("PATH", &path_, required ? help : help + " (default: the whole file system)", required);
}

void PolicyCommand::DeclareDryRunAndWait() {
  command_.options().Flag("dry-run", &dry_run_, "Change nothing; show the space, the time and the failures survived");
  command_.options().Flag("wait", &wait_,
                          "Wait until cold chunks are converted and moved (with --json: one object per line)");
}

std::optional<int> PolicyCommand::Parse(const Arguments& arguments) {
  if (auto exit = command_.Parse(arguments)) return exit;
  if (dry_run_ && wait_) return command_.Fail(Failure::Usage("--dry-run leaves nothing to wait for: leave out --wait"));
  if (needs_path_ && path_.empty()) return command_.Fail(Failure::Usage("PATH is empty: for all files write shoal:/"));
  return std::nullopt;
}

std::optional<int> PolicyCommand::Connect() {
  if (auto exit = command_.ConnectFor(path_)) return exit;
  target_ = command_.target();
  return std::nullopt;
}

Result<pb::PolicyResponse> PolicyCommand::Ask(pb::PolicyRequest request) {
  request.set_inode(target_.inode.value);
  request.set_path(target_.path);
  request.set_name(target_.shown);
  request.set_dry_run(dry_run_);
  auto answer = command_.metaserver().Call<pb::PolicyResponse>(pb::POLICY, request);
  if (!answer && answer.error().code == ErrorCode::kNotFound && target_.is_inode) {
    SyncLocalPath(path_);  // the mount may not have sent a newly created file to the metaserver yet
    answer = command_.metaserver().Call<pb::PolicyResponse>(pb::POLICY, request);
  }
  if (!answer) return answer;
  // Use the inode from now on, as the path may be renamed while the command waits.
  target_.inode = InodeId(answer->inode());
  has_policy_ = answer->policy().ByteSizeLong() > 0;
  return answer;
}

Result<pb::CheckPolicyResponse> PolicyCommand::Walk(pb::CheckPolicyRequest request) {
  request.mutable_walk()->set_inode(target_.inode.value);
  ProgressLine progress(!command_.json() && !wait_);
  return WalkAll<pb::CheckPolicyResponse>(command_.metaserver(), pb::CHECK_POLICY, request, [&](const auto& page) {
    if (!page.done()) progress.Show(Count(page.files(), "file") + " so far");
  });
}

int PolicyCommand::Fail(const Error& error) {
  Failure failure = Failure::Of(error);
  if (has_path()) failure.message = Printable(target_.shown) + ": " + failure.message;
  return command_.Fail(failure);
}

PolicyReport PolicyCommand::Describe(const pb::PolicyResponse& path) const {
  const pb::PolicyRecord& policy = path.policy();
  const Shape wanted{policy.k(), policy.m()}, runs{path.k(), policy.m()};
  PolicyReport report;
  PutName(report.object, "path", target_.shown);
  report.object.update({{"directory", path.directory()},
                        {"own", path.own()},
                        {"copies", path.copies()},
                        {"policy", PolicyJson(policy)},
                        {"runs_as", runs ? nlohmann::ordered_json(runs.ToString()) : nlohmann::ordered_json()}});
  report.text = fmt::format("{}: {}{}\n", Printable(target_.shown), StorageText(policy, path.copies()),
                            path.own() ? "" : " (the default of the file system)");
  if (wanted && !runs) report.text += "The code does not fit the present machines.\n";
  if (runs && runs != wanted)
    report.text +=
        fmt::format("On the present machines and racks it runs as {}; it widens as more join.\n", runs.ToString());
  return report;
}

int PolicyCommand::Finish(PolicyReport report, const pb::PolicyResponse& changed, pb::CheckPolicyRequest forecast) {
  if (wait_) return Wait(std::move(report), changed.run());
  if (dry_run_) {
    forecast.set_forecast(true);
    const auto found = Walk(std::move(forecast));
    if (!found) return Fail(found.error());
    AddForecast(*found, &report);
    const auto room = command_.metaserver().Call<pb::SetCopiesResponse>(pb::SET_COPIES, CopiesRequestOf(target_));
    if (!room) return Fail(room.error());
    const uint64_t free = room->free_bytes() * std::min(room->copies(), room->servers());
    const bool fits = found->disk_bytes_after() <= found->disk_bytes() + free;
    report.object["forecast"]["fits"] = fits;
    if (!fits) report.text += fmt::format("That does not fit: the disks have about {} free.\n", FormatSize(free));
  } else if (changed.overview().paused()) {
    report.text += "Policies are paused. To go on, run: shoal policy resume\n";
  } else {
    report.text +=
        fmt::format("Chunks change in the background. To follow it, run: shoal policy show {}\n", QuotedPath());
  }
  return Answer(std::move(report));
}

int PolicyCommand::Answer(PolicyReport report) {
  report.object["dry_run"] = dry_run_;
  if (dry_run_) report.text += "Nothing was changed (--dry-run).\n";
  if (!wait_ || !command_.json()) return command_.Answer(std::move(report.object), report.text);
  command_.PrintEvent("done", report.object);
  return kExitDone;
}

std::string StorageText(const pb::PolicyRecord& policy, uint32_t copies) {
  return Copies(copies) + ", " + (policy.ByteSizeLong() == 0 ? "no policy" : PolicyText(policy));
}

std::string PolicyCommand::OtherFilesText(const pb::CheckPolicyResponse& found) const {
  if (found.other_files() == 0) return "";
  const std::string some = fmt::format("{} of its {}", found.other_files(), Count(found.files(), "file"));
  if (!has_policy_) return fmt::format("With a policy of their own: {}.\n", some);
  return fmt::format(
      "With another policy or none: {}. To replace theirs with this one: shoal policy set {} --recursive\n", some,
      QuotedPath());
}

}  // namespace shoal::cli
