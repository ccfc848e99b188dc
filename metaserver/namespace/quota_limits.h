// What is left of a quota, and for how long.
#pragma once

#include "common/proto/areas.pb.h"
#include "metaserver/txn/area_table.h"

namespace shoal::meta {

// kNoLimit if there is none.
uint64_t FreeBytes(const pb::QuotaRecord& quota);
uint64_t FreeFiles(const pb::QuotaRecord& quota);

// The rate of growth is measured from now on.
void RestartSamples(pb::QuotaRecord* quota, int64_t now_ns);
// Before each change of the usage.
void RollSamples(pb::QuotaRecord* quota, int64_t now_ns);

// Of an area that exists: all but the path.
void FillAreaInfo(const AreaTable& areas, InodeId directory, int64_t now_ns, pb::AreaInfo* info);

}  // namespace shoal::meta
