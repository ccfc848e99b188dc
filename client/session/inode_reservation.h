// InodeReservation: the inode numbers that the metaserver has reserved for this client's asynchronous creates.
#pragma once

#include <cstdint>
#include <utility>

#include "common/base/ids.h"

namespace shoal::client {

// Hands out reserved inode numbers from one range. The next range is requested in a KEEP_ALIVE before the current one
// runs out. Owner: Session.
class InodeReservation {
 public:
  // Sets wanted(), which makes the next KEEP_ALIVE ask for more inode numbers, if few are left and there is no spare
  // range. Returns true only if this call set it. Hear clears it.
  bool WantMoreIfLow() { return end_ - next_ < kFew && !spare_first_ && !std::exchange(wanted_, true); }
  bool wanted() const { return wanted_; }
  // Stores `count` inode numbers from `first`, which the metaserver has reserved, as the next range to use. `first` is
  // 0 if it reserved none. Does nothing unless wanted() is true.
  void Hear(uint64_t first, uint64_t count) {
    if (!std::exchange(wanted_, false)) return;
    spare_first_ = first;
    spare_count_ = count;
  }

  // Returns the next reserved inode number, or a null InodeId if none is left.
  InodeId Take() {
    if (next_ == end_) {
      next_ = std::exchange(spare_first_, 0);
      end_ = next_ ? next_ + spare_count_ : 0;
    }
    return next_ == end_ ? InodeId() : InodeId(next_++);
  }
  void Clear() { *this = {}; }

 private:
  static constexpr uint64_t kFew = 2048;

  uint64_t next_ = 0, end_ = 0;
  uint64_t spare_first_ = 0, spare_count_ = 0;
  bool wanted_ = false;
};

}  // namespace shoal::client
