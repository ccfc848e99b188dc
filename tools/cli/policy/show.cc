// shoal policy show [PATH]: shows the storage policy, how far the files comply with it, and why chunks are blocked.
#include <fmt/format.h>

#include "common/report/policy.h"
#include "common/report/values.h"
#include "tools/cli/policy/policy_command.h"

namespace shoal::cli {

int RunPolicyShow(const Arguments& arguments) {
  PolicyCommand policy("show", "Shows the policy of PATH, how far its files have reached theirs, and why chunks wait.");
  policy.DeclarePath(false);
  policy.command().options().Epilogue(
      "With PATH it goes through all files below. To see a file's parts, run 'shoal stat FILE'.");
  if (auto exit = policy.Parse(arguments)) return *exit;
  if (auto exit = policy.Connect()) return *exit;
  pb::PolicyRequest request;
  request.set_recount(!policy.has_path());
  const auto path = policy.Ask(request);
  if (!path) return policy.Fail(path.error());
  PolicyReport report = policy.Describe(*path);
  pb::PolicyOverview overview = path->overview();
  if (policy.has_path()) {
    pb::CheckPolicyRequest check;
    *check.mutable_policy() = path->policy();
    const auto found = policy.Walk(check);
    if (!found) return policy.Fail(found.error());
    overview = found->overview();
    report.object.update({{"files", found->files()}, {"other_files", found->other_files()}});
    report.text += policy.OtherFilesText(*found);
  }
  report.object["policies"] = PoliciesJson(overview);
  if (overview.in_use())
    report.text += (policy.has_path() ? "\n" : "\nIn the whole file system:\n") + PoliciesText(overview);
  return policy.command().Answer(std::move(report.object), report.text);
}

}  // namespace shoal::cli
