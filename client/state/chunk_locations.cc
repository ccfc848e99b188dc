#include "client/state/chunk_locations.h"

#include "common/base/limits.h"

namespace shoal::client {
namespace {

const LocationPtr& Hole() {
  static const LocationPtr hole = std::make_shared<Location>();
  return hole;
}

}  // namespace

LocationPtr WithoutGrant(const Location& location) {
  auto plain = std::make_shared<Location>(location);
  plain->lease = 0;
  return plain;
}

LocationPtr ChunkLocations::Find(uint64_t index) const {
  auto it = chunks_.find(index);
  return it == chunks_.end() ? nullptr : it->second;
}

bool ChunkLocations::HasGrantOf(uint64_t index, const Location& location) const {
  const LocationPtr now = Find(index);
  return now && now->lease != 0 && now->chunk == location.chunk && now->version == location.version;
}

bool ChunkLocations::Cover(uint64_t size) const {
  const uint64_t count = (size + kChunkSize - 1) / kChunkSize;
  return chunks_.size() >= count && (count == 0 || chunks_.contains(count - 1));
}

LocationPtr ChunkLocations::Put(uint64_t index, std::shared_ptr<Location> told) {
  refreshed_ = true;
  LocationPtr& entry = chunks_[index];
  if (entry && entry->chunk == told->chunk && entry->version == told->version && told->lease == 0) {
    told->lease = entry->lease;
    told->write_pass = entry->write_pass;
  }
  entry = std::move(told);
  return entry;
}

void ChunkLocations::SetHoles(uint64_t first, uint64_t count) {
  for (uint64_t index = first; index < first + count; ++index) {
    LocationPtr& entry = chunks_[index];
    if (!entry || entry->lease == 0) entry = Hole();
  }
}

void ChunkLocations::FillHoles(uint64_t count) {
  for (uint64_t index = 0; index < count; ++index) chunks_.try_emplace(index, Hole());
}

void ChunkLocations::MarkWritten(uint64_t index, const Location& location) {
  LocationPtr now = Find(index);
  if (!now || now->chunk != location.chunk || now->written) return;
  auto written = std::make_shared<Location>(*now);
  written->written = true;
  chunks_[index] = std::move(written);
}

void ChunkLocations::CountBlocks(uint64_t index, ChunkId chunk, uint32_t blocks) {
  LocationPtr now = Find(index);
  if (!now || now->chunk != chunk || now->blocks == blocks) return;
  auto counted = std::make_shared<Location>(*now);
  counted->blocks = blocks;
  chunks_[index] = std::move(counted);
}

void ChunkLocations::DropGrants() {
  for (auto& [index, location] : chunks_) {
    if (location->lease != 0) location = WithoutGrant(*location);
  }
}

void ChunkLocations::Forget(uint64_t first, uint64_t last) {
  chunks_.erase(chunks_.lower_bound(first), chunks_.upper_bound(last));
}

void ChunkLocations::ForgetUngranted() {
  std::erase_if(chunks_, [](const auto& entry) { return entry.second->lease == 0; });
}

void ChunkLocations::Trim() {
  if (chunks_.size() > kMaxKnown) ForgetUngranted();
}

}  // namespace shoal::client
