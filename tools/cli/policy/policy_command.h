// What the commands of `shoal policy` share.
#pragma once

#include <nlohmann/json.hpp>

#include "common/proto/policy.pb.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/walk.h"

namespace shoal::cli {

// What a command tells, in both forms. A plain value.
struct PolicyReport {
  nlohmann::ordered_json object;
  std::string text;
};

// "3 copies, after 1d coded 4+2".
std::string StorageText(const pb::PolicyRecord& policy, uint32_t copies);

// One run of such a command, about one path. On its stack.
class PolicyCommand {
 public:
  PolicyCommand(const std::string& verb, const std::string& summary);
  Command& command() { return command_; }
  void DeclarePath(bool required);
  void DeclareDryRunAndWait();
  // Each of these two may give an exit code, with which the command ends.
  std::optional<int> Parse(const Arguments& arguments);
  std::optional<int> Connect();
  bool has_path() const { return !path_.empty(); }
  bool dry_run() const { return dry_run_; }
  std::string QuotedPath() const { return Quoted(target_.shown); }

  // Both add the path to the request. Walk comes after an Ask.
  Result<pb::PolicyResponse> Ask(pb::PolicyRequest request);
  Result<pb::CheckPolicyResponse> Walk(pb::CheckPolicyRequest request);
  int Fail(const Error& error);
  // The policy of the path, and what it means on this cluster.
  PolicyReport Describe(const pb::PolicyResponse& path) const;
  // A line about the files that do not have the path's policy; empty if all do.
  std::string OtherFilesText(const pb::CheckPolicyResponse& found) const;
  // Ends a command that has changed existing files: with a forecast, after the wait, or at once.
  int Finish(PolicyReport report, const pb::PolicyResponse& changed, pb::CheckPolicyRequest forecast);
  // Prints the last answer.
  int Answer(PolicyReport report);

 private:
  // ---- wait.cc ----
  int Wait(PolicyReport report, uint64_t run);
  // What is left below the path, including the work of `run`. `doing`: the same in a few words.
  Result<pb::CheckPolicyResponse> Look(uint64_t run, std::string* doing);

  ClusterCommand command_;
  std::string path_;
  bool needs_path_ = false, dry_run_ = false, wait_ = false;
  Target target_;
  bool has_policy_ = false;  // the target, at the last Ask
};

}  // namespace shoal::cli
