#include "chunkserver/disk/slot.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <limits>

#include "common/base/checksum.h"

namespace shoal {
namespace {

uint64_t SlotSum(const Slot& slot, uint64_t pack, uint32_t index) {
  return Checksum(&slot, offsetof(Slot, checksum), pack + index);
}

}  // namespace

void Slot::Seal(uint64_t pack, uint32_t index) { checksum = SlotSum(*this, pack, index); }

bool Slot::Valid(uint64_t pack, uint32_t index) const {
  return checksum == SlotSum(*this, pack, index) && blocks > 0 && blocks <= kMaxPackedBlocks &&
         first_page >= kSlotPages && first_page + blocks <= int{kPackPages};
}

bool Slot::Blank() const {
  const Slot blank;
  return std::memcmp(this, &blank, sizeof blank) == 0;
}

uint32_t Slot::WrittenBlocks() const {
  return kMaxPackedBlocks - static_cast<uint32_t>(std::ranges::count(entries, 0));
}

ReplicaState Slot::State() const {
  ReplicaState state{.sequence = sequence, .version = ChunkVersion{version}, .table_pages = 1, .run = run};
  for (uint32_t i = 0; i < kRegions; ++i) state.dirty_regions[i] = dirty_regions[i / 8] >> i % 8 & 1;
  for (uint32_t block = 0; block < kMaxPackedBlocks; ++block) {
    if (lost >> block & 1) state.lost.insert(block);
  }
  return state;
}

void Slot::Give(uint64_t offset, Page& page) const {
  if (offset == 0) {
    const std::string cluster(cluster_uuid.data(), strnlen(cluster_uuid.data(), cluster_uuid.size()));
    ReplicaHeader{ChunkId{chunk}, InstanceId{instance}, ChunkVersion{version}, cluster}.Encode(page);
  } else if (offset == StatePageOffset(sequence) || (offset < kTableOffset && sequence > 1)) {
    ReplicaState state = State();
    // A replica file has two state pages, written alternately. Emulate the older one by lowering the sequence number,
    // which is the only field of it that is used.
    if (offset != StatePageOffset(sequence)) --state.sequence;
    state.Encode(page);
  } else if (offset == kTableOffset) {
    TablePage table;
    std::ranges::copy(entries, table.entries.begin());
    table.Seal(table_place());
    std::memcpy(page.data(), &table, sizeof table);
  } else {
    page.fill(0);
  }
}

bool Slot::Take(uint64_t offset, const Page& page) {
  if (offset == 0) return TakeHeader(page);
  if (offset < kTableOffset) return page == Page{} || TakeState(page);
  return offset == kTableOffset && TakeTable(page);
}

bool Slot::TakeHeader(const Page& page) {
  const Result<ReplicaHeader> header = ReplicaHeader::Decode(page);
  if (!header) return false;
  chunk = header->chunk.value;
  instance = header->instance.value;
  version = header->version.value;
  cluster_uuid.fill(0);
  header->cluster_uuid.copy(cluster_uuid.data(), cluster_uuid.size());
  return true;
}

bool Slot::TakeState(const Page& page) {
  const Result<ReplicaState> state = ReplicaState::Decode(page);
  if (!state || state->table_pages != 1 || state->sequence > std::numeric_limits<uint32_t>::max()) return false;
  if (!state->lost.empty() && *state->lost.rbegin() >= blocks) return false;
  if (state->sequence < sequence) return true;
  sequence = static_cast<uint32_t>(state->sequence);
  run = state->run;
  dirty_regions.fill(0);
  for (uint32_t i = 0; i < kRegions; ++i)
    dirty_regions[i / 8] |= static_cast<uint8_t>(state->dirty_regions[i] << i % 8);
  lost = 0;
  for (uint32_t block : state->lost) lost |= 1u << block;
  return true;
}

bool Slot::TakeTable(const Page& page) {
  TablePage table;
  std::memcpy(static_cast<void*>(&table), page.data(), sizeof table);
  const bool fits = std::all_of(table.entries.begin() + blocks, table.entries.end(), [](uint64_t e) { return e == 0; });
  if (!fits || !table.Valid(table_place())) return false;
  std::copy_n(table.entries.begin(), entries.size(), entries.begin());
  return true;
}

}  // namespace shoal
