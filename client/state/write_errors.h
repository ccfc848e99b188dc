// WriteErrors: what went wrong when a file's data was written out.
#pragma once

#include <cstdint>
#include <utility>

#include "client/journal/journaled.h"
#include "client/journal/records.h"
#include "common/base/result.h"

namespace shoal::client {

// Data is written out after write(2) was answered, so nobody may be waiting when that fails: the error stays here, and
// every handle that was open then reports it once. If there was none, the next one that may write does. A place in this
// history is how many errors there were. Owner: the file's InodeState; lives on the engine's loop.
class WriteErrors {
 public:
  void Attach(FileRecord& record) {
    count_.Attach(record.errors);
    unheard_.Attach(record.unheard);
    code_.Attach(record.error_code);
    if (count_ > 0) last_ = Inherited(record.error_code);
  }
  static Error Inherited(uint64_t code) {
    return {ErrorFromWire(static_cast<uint32_t>(code)),
            "data could not be written before the mount's restart: see the log"};
  }

  uint64_t count() const { return count_; }
  void Add(Error error) {
    if (muted_) return;
    code_ = error.code;
    count_ = count_ + 1;
    last_ = std::move(error);
    unheard_ = true;
  }
  // While data is given up whose loss was added already: handles that are opened meanwhile have no part in it.
  void Mute(bool muted) { muted_ = muted; }
  // The last error, while nobody has heard of it. Null: there is none.
  const Error* unheard() const { return unheard_ ? &last_ : nullptr; }
  // The place before that.
  uint64_t unheard_place() const { return count_ - (unheard_ ? 1 : 0); }
  // The last error, if there was any after this place.
  Status Since(uint64_t place) const {
    if (place == count_) return {};
    return Fail(last_);
  }
  // The same, and moves the place behind it.
  template <typename Place>
  Status Report(Place* place) {
    Status since = Since(*place);
    if (!since) unheard_ = false;
    *place = count();
    return since;
  }

 private:
  Journaled<uint64_t> count_;
  Journaled<bool> unheard_;
  Journaled<ErrorCode> code_;
  bool muted_ = false;
  Error last_;
};

}  // namespace shoal::client
