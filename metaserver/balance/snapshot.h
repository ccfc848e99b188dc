// Reads what the planner needs out of the metadata.
#pragma once

#include <atomic>
#include <unordered_map>

#include "common/base/result.h"
#include "metaserver/balance/wishes.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// Fills `input->chunks` with all chunks as a snapshot has them: their replicas or parts on the servers of `input`, and
// what one takes on a disk, by the size of its file (holes count as data). `surplus`: some chunks with more copies than
// they want. Blocks. Errors: those of a ChunkPass.
Status ReadChunkTable(leveldb::DB* db, const std::atomic<bool>& stop, const Wishes& wishes, BalanceInput* input,
                      std::vector<ChunkId>* surplus);

}  // namespace shoal::meta
