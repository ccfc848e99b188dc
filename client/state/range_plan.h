// RangePlan: decides whether a write asks for a range lease, and for which ranges.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "common/cluster/byte_ranges.h"

namespace shoal::client {

// Follows this client's writes to one file. Adjacent writes form a record, since the kernel cuts a call into pieces.
//
// Each request for ranges costs a round trip. That pays only if many writes follow it, so the plan predicts them: the
// next records at the same stride, or more of a long record. Where it keeps failing, as with random writes or a program
// that keeps looking at the file, it is faster to take turns with the whole file. A plain value.
class RangePlan {
 public:
  static constexpr uint32_t kFirstAhead = 4;  // records; doubles with each request
  static constexpr uint32_t kLongRecord = 4;  // a record with more pieces than this is expected to go on
  static constexpr uint64_t kMostAhead = 64 << 20;
  // A request has paid if this many writes or bytes have followed it.
  static constexpr uint64_t kPayingWrites = 8, kPayingBytes = 1 << 20;
  // After kTries requests in a row that have not paid, the next kRests are for the whole file.
  static constexpr uint32_t kTries = 16, kRests = 64;

  // Records a write. `ranged` says that a range lease has covered it.
  void Wrote(uint64_t offset, uint64_t length, bool ranged) {
    has_read_ = false;
    writes_ += ranged ? 1 : 0;
    bytes_ += ranged ? length : 0;
    series_.Add(offset, length);
  }
  // A program that has read the file will probably read it again, which ends all range leases.
  void Read() { has_read_ = true; }

  // Returns the ranges to ask for before this write, or nullopt if it should get the whole file.
  std::optional<ByteRanges> Ask(uint64_t offset, uint64_t length) {
    const uint64_t writes = std::exchange(writes_, 0), bytes = std::exchange(bytes_, 0);
    if (has_read_ || length == 0 || offset > kMaxFileSize || length > kMaxFileSize - offset) return std::nullopt;
    failures_ = writes >= kPayingWrites || bytes >= kPayingBytes ? 0 : (failures_ + 1) % (kTries + kRests);
    if (failures_ >= kTries) return std::nullopt;
    Series next = series_;
    next.Add(offset, length);
    const uint64_t so_far = next.end - next.begin;
    const bool fits_last = so_far <= next.last_length;
    if (next.repeats && fits_last) {
      ahead_ = std::clamp(2 * ahead_, kFirstAhead, ByteRanges::kMostCount);
      return ByteRanges{next.begin, next.last_length, next.stride, ahead_};
    }
    ahead_ = 0;
    uint64_t more = next.pieces > kLongRecord ? std::min(so_far, kMostAhead) : 0;
    if (fits_last) more = std::min(more, next.last_length - so_far);
    const auto count = static_cast<uint32_t>(std::min<uint64_t>(1 + more / length, ByteRanges::kMostCount));
    return ByteRanges{offset, length, length, count};
  }

 private:
  struct Series {
    uint64_t begin = 0, end = 0, pieces = 0;  // of the current record
    uint64_t last_length = 0, stride = 0;     // of the record before, and from its start to this one's
    bool repeats = false;                     // the record before that had the same length and stride

    void Add(uint64_t offset, uint64_t length) {
      if (pieces == 0 || offset != end) {
        const uint64_t distance = pieces > 0 && offset > end ? offset - begin : 0;
        repeats = distance != 0 && distance == stride && end - begin == last_length;
        *this = {.begin = offset, .last_length = end - begin, .stride = distance, .repeats = repeats};
      }
      end = offset + length;
      ++pieces;
    }
  };

  Series series_;
  uint64_t writes_ = 0, bytes_ = 0;  // under range leases, since the last request
  uint32_t ahead_ = 0, failures_ = 0;
  bool has_read_ = false;
};

}  // namespace shoal::client
