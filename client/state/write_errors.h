// WriteErrors: remembers the errors from writing a file's buffered data to the chunkservers.
#pragma once

#include <cstdint>
#include <utility>

#include "client/journal/journaled.h"
#include "client/journal/records.h"
#include "common/base/result.h"

namespace shoal::client {

// Remembers a file's write-back errors. Data is written out after write(2) has returned, so there may be no caller to
// take the error. Each file handle that was open at the time reports it once. So does a writable handle that is opened
// before any has reported it. Each handle stores the error count up to which it has reported (`place` below). Owner:
// the file's InodeState; used on the engine's event loop.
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
  // Makes Add ignore errors while `muted`. Used while the client discards data whose loss it has already recorded as an
  // error. Otherwise file handles opened during the discarding would report that loss too.
  void Mute(bool muted) { muted_ = muted; }
  // Returns the last error if no handle has reported it yet, or else null.
  const Error* unheard() const { return unheard_ ? &last_ : nullptr; }
  // Returns the number of write-back errors, not counting the last one if no file handle has reported it yet. A new
  // handle that starts from this count will therefore report that error.
  uint64_t unheard_place() const { return count_ - (unheard_ ? 1 : 0); }
  // Returns the last error if the error count has risen since it was `place`, or else OK.
  Status Since(uint64_t place) const {
    if (place == count_) return {};
    return Fail(last_);
  }
  // Returns the last error if the error count has risen since it was `*place`. Sets `*place` to the current count, so
  // that the caller gets each error only once.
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
