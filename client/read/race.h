// The state of one read of a chunk's range that the Reader has in progress.
#pragma once

#include <algorithm>

#include "client/read/reader.h"

namespace shoal::client {

// One attempt to read the range from a single replica or erasure-coded part.
struct Reader::Turn {
  size_t which;
  SteadyTime moved;  // When bytes of this attempt's reply, or of replies ahead of it on the connection, last arrived.
  std::shared_ptr<Connection> connection{};  // null until connected
  // Byte counts of the connection: `received` at the last check, and `due` an upper estimate of the count at which this
  // attempt's answer will be complete.
  uint64_t received = 0, due = 0;
  bool over = false;
};

// A read of one range of a chunk, tried at one or more replicas until one returns the data.
struct Reader::Race {
  Race(EventLoop& loop, StatePtr s, uint64_t i, LocationPtr l, uint32_t b, uint32_t n)
      : state(std::move(s)), index(i), location(std::move(l)), begin(b), length(n), changed(loop) {}
  Race(EventLoop& loop, StatePtr s, uint64_t i, LocationPtr l, PartRange range)
      : Race(loop, std::move(s), i, std::move(l), range.first * kBlockSize, range.count * kBlockSize) {}
  const ReplicaPlace& place(size_t which) const {
    return location->coded ? location->coded->parts[which] : location->replicas[which];
  }
  bool LocationSeemsOld() const {
    return std::ranges::any_of(failures, [](const auto& failure) {
      return failure.second.code == ErrorCode::kNoReplica || failure.second.code == ErrorCode::kVersionMismatch;
    });
  }

  StatePtr state;
  uint64_t index;
  LocationPtr location;
  uint32_t begin;  // in the replica or part; multiples of the block size
  uint32_t length;
  WaitList changed;
  std::vector<std::shared_ptr<Turn>> turns;
  size_t running = 0;
  Buffer bytes;  // the data from the first attempt that succeeded
  bool won = false;
  bool abandoned = false;
  SteadyTime trial_began{};  // when a second replica was tried because the first was slow (SlowReads)
  std::vector<std::pair<size_t, Error>> failures;

  // The remaining fields are for reads of erasure-coded parts.
  bool is_input = false;  // the bytes feed a StripeReader's decoding, which verifies them itself
  // The checksums of the blocks. If `is_input`, the ones that the chunkserver sent with the bytes. Otherwise the ones
  // recorded when the part was written, if known, against which the bytes are verified.
  std::vector<uint64_t> checksums;
  bool decoding = false;
  std::optional<Error> undecoded;
};

}  // namespace shoal::client
