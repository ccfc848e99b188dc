// Checks that each storage policy has a supported erasure code, and that each referenced policy exists.
#include <fmt/format.h>

#include "common/erasure/shape.h"
#include "metaserver/check/invariants.h"
#include "metaserver/db/metadata_format.h"

namespace shoal::meta {

Status CheckPolicies(CheckRun& run) {
  return ForEach<pb::PolicyRecord>(run, KeyKind::kPolicy, [&](const Key& key, const pb::PolicyRecord& policy) {
    run.NeedFeature(kPoliciesFeature, key);
    run.policies.insert(key.number(0));
    const Shape shape{policy.k(), policy.m()};
    if (shape &&
        (shape.k < kDataWidths.front() || shape.k > kDataWidths.back() || shape.m == 0 || shape.m > kMaxParityParts))
      run.Problem("policies", key, fmt::format("its code {} is not supported", shape.ToString()), kNext);
    return Status();
  });
}

void CheckPolicyExists(CheckRun& run, const Key& key, uint32_t policy) {
  if (policy == 0 || run.policies.contains(policy)) return;
  run.Problem("policies", key, fmt::format("its storage policy {} has no record", policy),
              "set the file's policy again with 'shoal policy set', or restore a backup");
}

}  // namespace shoal::meta
