// Reads what the planner needs out of the metadata.
#pragma once

#include <atomic>
#include <unordered_map>

#include "metaserver/balance/paged_planner.h"
#include "metaserver/balance/wishes.h"

namespace leveldb {
class DB;
}

namespace shoal::meta {

// The chunks as the database has them at each call: their replicas or parts on `servers`, and what one takes on a disk,
// by the size of its file (holes count as data) unless it is known to be small.
// Blocks; what it is given outlives it. Errors: those of a Cursor.
class StoredChunks final : public ChunkSource {
 public:
  StoredChunks(leveldb::DB* db, const std::atomic<bool>& stop, const Wishes& wishes,
               const std::vector<BalanceServer>& servers);

  Result<ChunkId> ReadFrom(ChunkId first, size_t most, ChunkTable* table) override;
  Result<std::vector<ChunkId>> ListOn(ServerId server, ChunkId first, size_t most) override;
  Status Read(std::span<const ChunkId> ids, ChunkTable* table) override;

  // Some of those that were read have more copies than they want.
  const std::vector<ChunkId>& surplus() const { return surplus_; }

 private:
  class Sizes;
  void Add(ChunkId id, const pb::ChunkRecord& record, Sizes& sizes, ChunkTable* table);

  leveldb::DB* const db_;
  const std::atomic<bool>& stop_;
  const Wishes& wishes_;
  std::unordered_map<uint32_t, ServerIndex> places_;
  std::vector<ServerIndex> on_;  // for Add
  std::vector<ChunkId> surplus_;
};

}  // namespace shoal::meta
