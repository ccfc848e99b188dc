// Checking the metadata as a whole.
#pragma once

#include <string>

#include "metaserver/check/run.h"

namespace shoal::meta {

inline constexpr uint32_t kUsualHashBits = 55;

// Looks at every invariant of the state that `snapshot` (null: the newest) of `db` has. Blocks for as long as that
// takes; any thread. `scratch_parent`: where a directory for scratch data is made. An error means that the check could
// not be made; what is wrong with the state stands in the result.
Result<CheckResult> CheckState(leveldb::DB* db, const leveldb::Snapshot* snapshot, const std::string& scratch_parent,
                               CheckProgress& progress, uint32_t hash_bits = kUsualHashBits, CheckSplit split = {});

// Makes the mends of a result, in one durable batch with the next transaction number. Nobody else uses the state.
// One mend can call for another, as in a quota's usage: check and mend until there are none.
Status MendState(leveldb::DB* db, const CheckResult& result);

}  // namespace shoal::meta
