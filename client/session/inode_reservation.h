// InodeReservation: the inode numbers that the metaserver has set aside for this client's early calls.
#pragma once

#include <cstdint>
#include <utility>

#include "common/base/ids.h"

namespace shoal::client {

// One range is in use, and the next is asked for (KEEP_ALIVE) before that runs out. Owner: Session. No errors.
class InodeReservation {
 public:
  // True once when few are left: more are wanted from then on, until Hear.
  bool WantMoreIfLow() { return end_ - next_ < kFew && !spare_first_ && !std::exchange(wanted_, true); }
  bool wanted() const { return wanted_; }
  // What an answer has reserved; `first` is 0 if nothing. It counts only while more are wanted.
  void Hear(uint64_t first, uint64_t count) {
    if (!std::exchange(wanted_, false)) return;
    spare_first_ = first;
    spare_count_ = count;
  }

  // None: there is none at the moment.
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
