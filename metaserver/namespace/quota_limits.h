// How much of a quota is free, and when it will be full at the current rate of growth.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// Return the bytes or files that are still free under `quota`, or kNoLimit if it has no such limit.
uint64_t FreeBytes(const pb::QuotaRecord& quota);
uint64_t FreeFiles(const pb::QuotaRecord& quota);

// Resets the usage samples, so that the rate of growth is measured from `now_ns`.
void RestartSamples(pb::QuotaRecord* quota, int64_t now_ns);
// Takes a new usage sample for the rate of growth, if one is due. Call before each change of the usage.
void RollSamples(pb::QuotaRecord* quota, int64_t now_ns);

// Fills in `info`, except for the path, for `directory`, which must be in `areas`.
void FillAreaInfo(const AreaTable& areas, InodeId directory, int64_t now_ns, pb::AreaInfo* info);

}  // namespace shoal::meta
