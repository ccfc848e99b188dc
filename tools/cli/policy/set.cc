// shoal policy set PATH: how files are stored once they are cold.
#include <fmt/format.h>

#include <cctype>

#include "common/report/policy.h"
#include "common/report/values.h"
#include "tools/cli/policy/policy_command.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

// The options of `shoal policy set`, as the user gave them.
struct PolicyFlags {
  std::string code, after, copies, hot, cold, keep_small;
  bool recursive = false, less_safe = false;

  void Declare(Options& options) {
    options.Text("code", &code,
                 "Erasure code of cold chunks: K (2, 3, 4, 6, 8) data and M (1 to 3) parity parts, or none", "K+M");
    options.Text("after", &after, "Time after its last write from which a chunk is cold (at first: 1d)", "TIME");
    options.Text("copies", &copies, "Number of copies of chunks that are not coded, 1 to 16", "N");
    options.Text("hot", &hot, "Class of the chunkservers for new data, or any", "CLASS");
    options.Text("cold", &cold, "Class of the chunkservers for cold data, or any", "CLASS");
    options.Text("keep-small", &keep_small, "Files of up to this size stay in the hot class at any age (0: none)",
                 "SIZE");
    options.Flag("recursive", &recursive, "Also give the policy to all files and directories below PATH");
    options.Flag("less-safe", &less_safe,
                 "Accept a code that survives fewer failures than the copies, or not a rack's loss");
  }
};

// Parses a positive integer. Returns 0 if `text` is not one.
uint32_t PositiveNumber(std::string_view text) { return WholeNumber<uint32_t>(text).value_or(0); }

// Converts the options into a PolicyChange. Checks only their syntax; the metaserver validates the values.
Result<pb::PolicyChange> ChangeOf(const PolicyFlags& flags, const Options& options) {
  pb::PolicyChange change;
  if (flags.code == "none") {
    change.set_k(0);
  } else if (options.Given("code")) {
    const size_t plus = flags.code.find('+');
    change.set_k(PositiveNumber(flags.code.substr(0, plus)));
    if (plus != std::string::npos) change.set_m(PositiveNumber(flags.code.substr(plus + 1)));
    if (!change.k() || !change.m())
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("'{}' is not a code: write --code 4+2, or --code none", flags.code));
  }
  if (options.Given("after")) {
    TRY_ASSIGN(const Duration after, ParseDuration(flags.after));
    // Refuse a number without a unit: the user is unlikely to mean seconds.
    if (after > 0s && !std::isalpha(static_cast<unsigned char>(flags.after.back())))
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("--after {0} needs a unit: {0}d is days, {0}h hours", flags.after));
    change.set_after_ns(after.count());
  }
  change.set_copies(PositiveNumber(flags.copies));
  if (options.Given("copies") && !change.copies())
    return Fail(ErrorCode::kInvalidArgument, fmt::format("--copies: '{}' is not a number from 1 to 16", flags.copies));
  const auto label = [](const std::string& typed) { return typed == "any" || typed == "none" ? "" : typed; };
  if (options.Given("hot")) change.set_hot(label(flags.hot));
  if (options.Given("cold")) change.set_cold(label(flags.cold));
  if (options.Given("keep-small")) {
    const Result<uint64_t> size = ParseSize(flags.keep_small);
    if (!size) return Fail(size.error().code, "--keep-small: " + size.error().message);
    change.set_keep_small(*size);
  }
  change.set_less_safe(flags.less_safe);
  return change;
}

}  // namespace

int RunPolicySet(const Arguments& arguments) {
  PolicyCommand policy("set", "Sets how a file, or new files in a directory, are stored once they are cold.");
  Command& command = policy.command();
  PolicyFlags flags;
  policy.DeclarePath(true);
  flags.Declare(command.options());
  policy.DeclareDryRunAndWait();
  command.options().Epilogue(
      "What you leave out stays as PATH has it. A file that moves into a directory without a policy keeps its own.\n"
      "4+2 takes half the space of three copies, and also survives two failed machines; if three fail together, it loses more.\n"
      "The first write to a coded chunk copies all of it, so leave disk images and databases uncoded.");
  if (auto exit = policy.Parse(arguments)) return *exit;
  const auto change = ChangeOf(flags, command.options());
  if (!change) return command.Fail(Failure::Usage(change.error().message));
  if (change->ByteSizeLong() == 0 && !flags.recursive && !policy.dry_run())
    return command.Fail(Failure::Usage("say what to set, for example: --code 4+2 --after 1d"));
  if (auto exit = policy.Connect()) return *exit;

  pb::PolicyRequest request;
  request.set_action(pb::PolicyRequest::SET);
  request.set_recursive(flags.recursive);
  *request.mutable_change() = *change;
  const auto set = policy.Ask(request);
  if (!set) return policy.Fail(set.error());
  PolicyReport report = policy.Describe(*set);
  report.object.update({{"policy_before", PolicyJson(set->policy_before())}, {"copies_before", set->copies_before()}});
  const std::string before = StorageText(set->policy_before(), set->copies_before());
  if (before != StorageText(set->policy(), set->copies())) report.text += "Before: " + before + "\n";
  if (set->directory() && !flags.recursive) {
    report.text += "This is for new files in it. Existing files keep theirs; to change them too, use --recursive.\n";
    return policy.Answer(std::move(report));
  }
  pb::CheckPolicyRequest forecast;
  *forecast.mutable_policy() = set->policy();
  forecast.set_copies(change->copies());
  return policy.Finish(std::move(report), *set, std::move(forecast));
}

}  // namespace shoal::cli
