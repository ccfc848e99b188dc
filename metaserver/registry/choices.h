// Choices: why new chunks were put where they are.
#pragma once

#include <array>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace shoal::meta {

class Chunkservers;

// One choice, small enough to be kept for every new chunk. A plain value.
struct Choice {
  // Of one of the first places.
  struct Place {
    uint32_t server = 0;
    uint8_t fill = 0;  // percent
  };
  ChunkId chunk;
  uint16_t candidates = 0;  // servers that were live
  uint8_t copies = 0;       // wanted
  uint8_t placed = 0;
  std::array<Place, 4> places;

  static Choice Of(const Chunkservers& servers, const std::vector<ServerId>& chosen, uint32_t copies);
  // For people.
  std::string Text(const Chunkservers& servers) const;
};

// The last ones, in memory. Owner: ChunkService; namespace thread.
class Choices {
 public:
  void Note(const Choice& choice) {
    if (kept_.size() < kMax) {
      kept_.push_back(choice);
    } else {
      kept_[next_++ % kMax] = choice;
    }
  }
  // Null: it is not kept any more.
  const Choice* Find(ChunkId chunk) const;

 private:
  static constexpr size_t kMax = 1 << 16;
  std::vector<Choice> kept_;
  size_t next_ = 0;
};

}  // namespace shoal::meta
