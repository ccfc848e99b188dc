#include "metaserver/policy/change.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/cluster/class_label.h"
#include "common/daemon/config.h"
#include "common/report/table.h"
#include "metaserver/transfers/set_copies.h"

namespace shoal::meta {
namespace {

constexpr Duration kDefaultAfter = std::chrono::hours(24), kLongestAfter = std::chrono::hours(100 * 366 * 24);

std::string GroupName(const std::string& label) { return label.empty() ? "the cluster" : "class " + label; }

Status CheckClassExists(const Fleet& fleet, const std::string& label) {
  if (label.empty() || !fleet.ClassNamed(label).servers.empty()) return {};
  const std::vector<std::string> known = fleet.Labels();
  return Fail(ErrorCode::kNotFound,
              fmt::format("no chunkserver in use has the class {}{}: label some with 'shoal class SERVER {}'", label,
                          known.empty() ? "" : fmt::format(" (there are: {})", fmt::join(known, ", ")), label));
}

Status CheckClassHolds(const Fleet& fleet, const std::string& label, uint32_t copies) {
  if (fleet.CopiesOutside(label, copies) == 0) return {};
  uint32_t most = copies;
  while (fleet.CopiesOutside(label, most) > 0) --most;
  const Fleet::Class& group = fleet.ClassNamed(label);
  const bool for_racks = group.racks.size() < std::min<size_t>(copies, fleet.sites().racks());
  const std::string has = for_racks ? Count(group.racks.size(), "rack") : Count(group.machines.size(), "machine");
  const char* mend = for_racks ? "check the racks in 'shoal servers', or label servers in other racks"
                               : "label servers on other machines";
  const std::string fewer =
      most > 1 ? fmt::format(", or use --copies {}, which survives {}", most, Count(most - 1, "failure")) : "";
  return Fail(ErrorCode::kNotEnoughServers,
              fmt::format("class {} has {}, too few to keep {} copies apart: {} with 'shoal class SERVER {}'{}", label,
                          has, copies, mend, label, fewer));
}

// Returns a hint for an error message, with the flags for the safest erasure code that fits the machines. Returns "" if
// none fits.
std::string CodeThatFits(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies) {
  for (uint32_t m = kMaxParityParts; m > 0; --m) {
    const Shape shape = fleet.sites().Widest({{policy.k(), m}, policy.cold()});
    if (!shape) continue;
    return fmt::format(", or use --code {}{}, which survives {}", shape.ToString(),
                       m + 1 < copies ? " --less-safe" : "", Count(m, "failure"));
  }
  return "";
}

Status CheckCodeFits(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies) {
  const PartRules rules{{policy.k(), policy.m()}, policy.cold(), policy.less_safe()};
  if (fleet.sites().Widest(rules)) return {};
  const Shape least{kDataWidths.front(), policy.m()};
  const std::string code = rules.shape.ToString(), group = GroupName(policy.cold());
  const uint32_t machines = fleet.sites().Machines(policy.cold());
  if (machines < least.parts()) {
    return Fail(ErrorCode::kNotEnoughServers,
                fmt::format("{} needs at least {} machines{}, and {} has {}: add {}{}", code, least.parts(),
                            least == rules.shape ? "" : " (to run as " + least.ToString() + ")", group, machines,
                            Count(least.parts() - machines, "machine"), CodeThatFits(fleet, policy, copies)));
  }
  return Fail(
      ErrorCode::kNotEnoughServers,
      fmt::format(
          "{} survives the loss of a rack only with at most {} in each, and the {} of {} can't hold {} that way: spread the machines over more racks, or accept that risk with --less-safe{}",
          code, Count(policy.m(), "part"), Count(fleet.ClassNamed(policy.cold()).racks.size(), "rack"), group,
          least.parts(), CodeThatFits(fleet, policy, copies)));
}

Status CheckCodeIsAsSafe(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies) {
  if (policy.less_safe() || policy.m() + 1 >= copies) return {};
  const Shape safe{policy.k(), copies - 1};
  const bool possible = safe.m <= kMaxParityParts && fleet.sites().Widest({safe, policy.cold()});
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{}+{} survives {}, but its {} copies survive {}: {}accept that with --less-safe", policy.k(),
                          policy.m(), Count(policy.m(), "failure"), copies, copies - 1,
                          possible ? "use --code " + safe.ToString() + ", or " : "keep the copies, or "));
}

Status CheckChange(const pb::PolicyChange& change) {
  const bool known =
      std::ranges::count(kDataWidths, change.k()) > 0 && change.m() >= 1 && change.m() <= kMaxParityParts;
  if ((change.k() || change.m()) && !known) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "there is no code {}+{}: the first number is one of {}, and the second 1 to {}; 4+2 suits most clusters",
            change.k(), change.m(), fmt::join(kDataWidths, ", "), kMaxParityParts));
  }
  if (change.after_ns() < 0 || change.after_ns() > kLongestAfter.count())
    return Fail(ErrorCode::kInvalidArgument, "--after must be from 0 to 100 years");
  if (change.copies() > kMaxCopies)
    return Fail(ErrorCode::kInvalidArgument, fmt::format("--copies must be at most {}", kMaxCopies));
  if (change.keep_small() > kChunkSize / 2)
    return Fail(ErrorCode::kInvalidArgument, "--keep-small must be at most " + FormatSize(kChunkSize / 2));
  TRY(CheckClassLabel(change.hot()));
  return CheckClassLabel(change.cold());
}

}  // namespace

Result<pb::PolicyRecord> ChangePolicy(pb::PolicyRecord policy, const pb::PolicyChange& change) {
  TRY(CheckChange(change));
  if (IsNone(policy)) policy.set_after_ns(kDefaultAfter.count());
  if (change.has_k()) {
    policy.set_k(change.k());
    policy.set_m(change.m());
  }
  if (change.has_after_ns()) policy.set_after_ns(change.after_ns());
  if (change.has_hot()) policy.set_hot(change.hot());
  if (change.has_cold()) policy.set_cold(change.cold());
  if (change.has_k() || change.copies() || change.less_safe()) policy.set_less_safe(change.less_safe() && policy.k());
  if (change.has_keep_small()) policy.set_keep_small(change.keep_small());
  if (change.keep_small() && policy.hot().empty())
    return Fail(ErrorCode::kInvalidArgument, "--keep-small keeps files in the hot class: name that, as in --hot ssd");
  if (policy.hot().empty()) policy.clear_keep_small();
  if (!IsNone(policy)) return policy;
  if (change.has_after_ns() && !change.has_k() && !change.has_hot() && !change.has_cold())
    return Fail(ErrorCode::kInvalidArgument, "nothing would happen after that time: add --code or --cold");
  // Refuse a request that sets nothing on a directory without a policy. With --recursive, the empty policy would
  // replace the policies of everything below the directory.
  if (!change.copies() && !change.has_k() && !change.has_hot() && !change.has_cold())
    return Fail(ErrorCode::kInvalidArgument, "it has no policy to pass on: say what to set, for example --code 4+2");
  return pb::PolicyRecord();
}

Status CheckPolicyFits(const Fleet& fleet, const pb::PolicyRecord& policy, uint32_t copies) {
  TRY(CheckClassExists(fleet, policy.hot()));
  TRY(CheckClassExists(fleet, policy.cold()));
  TRY(CheckClassHolds(fleet, policy.hot(), copies));
  if (!policy.k()) return CheckClassHolds(fleet, policy.cold(), copies);
  TRY(CheckCodeFits(fleet, policy, copies));
  return CheckCodeIsAsSafe(fleet, policy, copies);
}

}  // namespace shoal::meta
