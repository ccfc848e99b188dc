// WriteErrors: what went wrong when a file's data was written out.
#pragma once

#include <cstdint>
#include <utility>

#include "common/base/result.h"

namespace shoal::client {

// Data is written out after write(2) was answered, so nobody may be waiting when that fails: the error stays here, and
// every handle that was open then reports it once. If there was none, the next one that may write does. A place in this
// history is how many errors there were. Owner: the file's InodeState; lives on the engine's loop.
class WriteErrors {
 public:
  uint64_t count() const { return count_; }
  void Add(Error error) {
    if (muted_) return;
    ++count_;
    last_ = std::move(error);
    heard_ = false;
  }
  // While data is given up whose loss was added already: handles that are opened meanwhile have no part in it.
  void Mute(bool muted) { muted_ = muted; }
  // The last error, while nobody has heard of it. Null: there is none.
  const Error* unheard() const { return heard_ ? nullptr : &last_; }
  // The place before that.
  uint64_t unheard_place() const { return heard_ ? count_ : count_ - 1; }
  // The last error, if there was any after this place.
  Status Since(uint64_t place) const {
    if (place == count_) return {};
    return Fail(last_);
  }
  // The same, and moves the place behind it.
  Status Report(uint64_t* place) {
    heard_ |= *place != count_;
    return Since(std::exchange(*place, count_));
  }

 private:
  uint64_t count_ = 0;
  bool heard_ = true;
  bool muted_ = false;
  Error last_;
};

}  // namespace shoal::client
