// shoal policy apply PATH: erasure-codes and moves the files below PATH now, as their storage policies say, without
// waiting for the data to reach the age that the policies require.
#include "tools/cli/policy/policy_command.h"

namespace shoal::cli {

int RunPolicyApply(const Arguments& arguments) {
  PolicyCommand policy("apply", "Codes and moves all files below PATH by their policies now, whatever their age.");
  policy.DeclarePath(true);
  policy.DeclareDryRunAndWait();
  policy.command().options().Epilogue(
      "Each chunk counts as cold until it is written again. Files without a policy stay as they are.");
  if (auto exit = policy.Parse(arguments)) return *exit;
  if (auto exit = policy.Connect()) return *exit;
  pb::PolicyRequest request;
  request.set_action(pb::PolicyRequest::APPLY);
  const auto applied = policy.Ask(request);
  if (!applied) return policy.Fail(applied.error());
  PolicyReport report = policy.Describe(*applied);
  if (applied->directory() || applied->policy().ByteSizeLong() == 0)
    report.text += "Each file follows its own policy; one that has none stays as it is.\n";
  return policy.Finish(std::move(report), *applied, {});
}

}  // namespace shoal::cli
