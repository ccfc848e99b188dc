// What the commands of `shoal policy` share.
#pragma once

#include <nlohmann/json.hpp>

#include "common/proto/policy.pb.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/walk.h"

namespace shoal::cli {

// The output of a policy command, both as JSON and as text.
struct PolicyReport {
  nlohmann::ordered_json object;
  std::string text;
};

// Describes a storage setting, as in "3 copies, after 1d coded 4+2".
std::string StorageText(const pb::PolicyRecord& policy, uint32_t copies);

// One run of a `shoal policy` command, which concerns one path. Lives on the command's stack.
class PolicyCommand {
 public:
  PolicyCommand(const std::string& verb, const std::string& summary);
  Command& command() { return command_; }
  void DeclarePath(bool required);
  void DeclareDryRunAndWait();
  // Parse and Connect return an exit code if the command should end.
  std::optional<int> Parse(const Arguments& arguments);
  std::optional<int> Connect();
  bool has_path() const { return !path_.empty(); }
  bool dry_run() const { return dry_run_; }
  std::string QuotedPath() const { return Quoted(target_.shown); }

  // Sends a POLICY request for the command's path, and remembers the path's inode.
  Result<pb::PolicyResponse> Ask(pb::PolicyRequest request);
  // Runs CHECK_POLICY over the files below the command's path. Requires an earlier Ask.
  Result<pb::CheckPolicyResponse> Walk(pb::CheckPolicyRequest request);
  int Fail(const Error& error);
  // Returns a report of the path's storage policy, with the erasure code that the policy gives on the cluster's current
  // machines.
  PolicyReport Describe(const pb::PolicyResponse& path) const;
  // Returns a line of output that says how many files below the path have a storage policy other than the path's own,
  // or "" if there are none.
  std::string OtherFilesText(const pb::CheckPolicyResponse& found) const;
  // Finishes a command that changes existing files, and returns the exit code. Prints a forecast with --dry-run, waits
  // for the change with --wait, and otherwise answers at once.
  int Finish(PolicyReport report, const pb::PolicyResponse& changed, pb::CheckPolicyRequest forecast);
  // Prints the command's final result, and returns the exit code.
  int Answer(PolicyReport report);

 private:
  // ---- wait.cc ----
  int Wait(PolicyReport report, uint64_t run);
  // Returns the work that remains until the files below the path match their storage policies. `run` is the id of the
  // metaserver's background job that assigns a new policy to the files, or 0. Sets `*doing` to a short progress text.
  Result<pb::CheckPolicyResponse> Look(uint64_t run, std::string* doing);

  ClusterCommand command_;
  std::string path_;
  bool needs_path_ = false, dry_run_ = false, wait_ = false;
  Target target_;
  bool has_policy_ = false;  // whether the path had a policy at the last Ask
};

}  // namespace shoal::cli
