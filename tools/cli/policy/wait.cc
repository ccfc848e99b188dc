// The --wait option of `shoal policy set` and `apply`: polls until the files match their storage policies.
#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "common/report/numbers.h"
#include "common/report/policy.h"
#include "common/report/values.h"
#include "tools/cli/policy/policy_command.h"

namespace shoal::cli {
namespace {

constexpr Duration kFirstLook = 50ms, kLongestLook = 1s;
// --wait gives up if, for this long, the metaserver is down or none of the remaining chunks can be converted or moved.
constexpr Duration kGiveUpAfter = 60s;
constexpr Duration kTellEvery = 10s;  // interval of progress messages when there is no terminal

bool NeedsOperator(const pb::PolicyWait& wait) {
  switch (wait.reason()) {
    case pb::PolicyWait::PAUSED:
    case pb::PolicyWait::TOO_FEW_MACHINES:
    case pb::PolicyWait::LESS_SAFE:
    case pb::PolicyWait::BALANCER: return true;
    default: return false;
  }
}

// Returns true if every chunk still to be converted or moved is blocked. A chunk that waits for a repair does not count
// as blocked, since repairs finish without an operator.
bool StandsStill(const pb::PolicyOverview& left) {
  uint64_t waiting = 0;
  for (const pb::PolicyWait& wait : left.waits())
    waiting += wait.reason() == pb::PolicyWait::REPAIR ? 0 : wait.chunks();
  return waiting > 0 && waiting == left.left_chunks();
}

std::string WaitsText(const pb::PolicyOverview& left) {
  std::string text;
  for (const pb::PolicyWait& wait : left.waits())
    text += fmt::format("; {} waiting: {}", Count(wait.chunks(), "chunk"), Printable(wait.text()));
  return text;
}

}  // namespace

Result<pb::CheckPolicyResponse> PolicyCommand::Look(uint64_t run, std::string* doing) {
  pb::PolicyRequest ask;
  ask.set_run(run);
  TRY_ASSIGN(const pb::PolicyResponse state, Ask(ask));
  pb::CheckPolicyResponse found;
  if (state.run() && !state.marked()) {
    found.mutable_overview()->set_marking(true);
    *doing = Count(state.files(), "file") + " marked so far";
    return found;
  }
  if (state.chunks_left() > 0) {
    found.mutable_overview()->set_left_chunks(state.chunks_left());
    *doing = Count(state.chunks_left(), "chunk") + " to get the new number of copies";
    if (state.waits_for().empty()) return found;
    pb::PolicyWait* wait = found.mutable_overview()->add_waits();
    wait->set_chunks(state.chunks_left());
    wait->set_text(state.waits_for());
    wait->set_next("shoal servers");
    return found;
  }
  pb::CheckPolicyRequest check;
  check.set_awaited(true);
  *check.mutable_policy() = state.policy();
  TRY_ASSIGN(found, Walk(check));
  pb::PolicyOverview& left = *found.mutable_overview();
  // `marking` means that some background job is still assigning a policy to files. This command's own job has finished,
  // so clear the flag, to avoid waiting for other commands' jobs.
  left.clear_marking();
  *doing =
      fmt::format("{} in {} to convert or move", FormatSize(left.left_bytes()), Count(left.left_chunks(), "chunk"));
  if (left.has_seconds_left()) *doing += ", about " + FormatDuration(FromSeconds(left.seconds_left())) + " left";
  return found;
}

int PolicyCommand::Wait(PolicyReport report, uint64_t run) {
  const auto clock = std::chrono::steady_clock::now;
  const SteadyTime begun = clock();
  SteadyTime answered = begun, told = begun;
  SteadyTime lost{};  // when the current run of failed requests to the metaserver began
  // Time during which no remaining chunk could be converted or moved. Reset when the number of remaining chunks
  // changes.
  Duration stood{};
  pb::PolicyOverview left;
  if (!command_.json()) command_.Answer({}, std::exchange(report.text, ""));
  ProgressLine progress(!command_.json());
  for (Duration pause = kFirstLook;; std::this_thread::sleep_for(pause)) {
    const SteadyTime asked = clock();
    std::string doing;
    const auto found = Look(run, &doing);
    const SteadyTime now = clock();
    pause = std::max<Duration>(std::clamp<Duration>((now - begun) / 20, kFirstLook, kLongestLook), 2 * (now - asked));
    if (!found) {
      progress.Clear();
      if (found.error().code == ErrorCode::kNotFound) return Fail(found.error());
      const auto again = command_.Reconnect();
      if (lost < answered) lost = now;
      if (now - lost > kGiveUpAfter) return again ? Fail(found.error()) : command_.Fail(again.error());
      pause = kLongestLook;
      continue;
    }
    if (StandsStill(found->overview())) stood += now - answered;
    if (found->overview().left_chunks() != left.left_chunks()) stood = {};
    answered = now;
    left = found->overview();
    report.text = OtherFilesText(*found);
    if (left.left_chunks() == 0 && !left.marking()) break;
    if (StandsStill(left) && (stood > kGiveUpAfter || std::ranges::all_of(left.waits(), NeedsOperator))) {
      progress.Clear();
      const std::string& next = left.waits(0).next();
      return command_.Fail(
          Error{ErrorCode::kNotReady,
                Printable(target_.shown) + ": the policy stays in force, but is not reached" + WaitsText(left)},
          next.empty() ? "shoal policy show " + QuotedPath() : next);
    }
    progress.Show(doing + WaitsText(left));
    if (command_.json()) command_.PrintEvent("progress", {{"policies", PoliciesJson(left)}});
    if (command_.json() || progress.shown() || now - told < kTellEvery) continue;
    told = now;
    fmt::print(stderr, "{}{}\n", doing, WaitsText(left));
  }
  progress.Clear();
  const Duration took = clock() - begun;
  report.object.update(
      {{"policies", PoliciesJson(left)}, {"took_seconds", std::chrono::duration<double>(took).count()}});
  report.text += PoliciesText(left) + fmt::format("Done in {}.\n", FormatDuration(took));
  if (left.hot_chunks())
    report.text += fmt::format("To treat the hot chunks as cold now, run: shoal policy apply {}\n", QuotedPath());
  return Answer(std::move(report));
}

}  // namespace shoal::cli
