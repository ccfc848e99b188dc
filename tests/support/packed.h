// Finds the replicas in a chunkserver's packs (files that hold many small replicas), so that tests can inspect or
// damage them.
#pragma once

#include <string>
#include <vector>

#include "chunkserver/disk/slot.h"
#include "common/os/files.h"

namespace shoal::test {

// One replica in a pack file, with its slot: the entry that holds its metadata. The slot's checksum is not verified.
struct Packed {
  std::string path;  // of the pack
  uint32_t index = 0;
  Slot slot;

  uint64_t slot_offset() const { return uint64_t{index} * kSlotBytes; }
  uint64_t data_offset() const { return uint64_t{slot.first_page} * kBlockSize; }
};

inline std::vector<Packed> PackedIn(Files& files, const std::string& directory) {
  std::vector<Packed> found;
  for (const std::string& name : files.List(directory + "/packs").value_or(std::vector<std::string>())) {
    const std::string path = directory + "/packs/" + name;
    auto file = files.Open(path, Files::Mode::kRead);
    std::vector<Slot> slots(kSlotsPerPack);
    if (!file || !(*file)->Read(0, {reinterpret_cast<uint8_t*>(slots.data()), slots.size() * kSlotBytes})) continue;
    for (uint32_t index = 0; index < kSlotsPerPack; ++index) {
      if (slots[index].chunk != 0) found.push_back({path, index, slots[index]});
    }
  }
  return found;
}

}  // namespace shoal::test
