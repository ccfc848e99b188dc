// shoal policy pause|resume: stops or restarts the background conversion and moving of chunks by storage policies.
#include "tools/cli/policy/policy_command.h"

namespace shoal::cli {
namespace {

int SetPaused(PolicyCommand& policy, const Arguments& arguments, bool paused) {
  if (auto exit = policy.Parse(arguments)) return *exit;
  if (auto exit = policy.Connect()) return *exit;
  pb::PolicyRequest request;
  request.set_action(paused ? pb::PolicyRequest::PAUSE : pb::PolicyRequest::RESUME);
  const auto done = policy.Ask(request);
  if (!done) return policy.Fail(done.error());
  return policy.command().Answer(
      {{"paused", paused}},
      paused
          ? "Policies are paused: what has begun is finished, and writes and repairs go on.\nTo go on, run: shoal policy resume"
          : "Policies are running. To follow them, run: shoal policy show");
}

}  // namespace

int RunPolicyPause(const Arguments& arguments) {
  PolicyCommand policy("pause", "Stops converting chunks and moving them between classes, also across restarts.");
  return SetPaused(policy, arguments, true);
}

int RunPolicyResume(const Arguments& arguments) {
  PolicyCommand policy("resume", "Goes on converting chunks and moving them between classes.");
  return SetPaused(policy, arguments, false);
}

}  // namespace shoal::cli
