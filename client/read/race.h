// The state of one piece that the Reader has under way.
#pragma once

#include <algorithm>

#include "client/read/reader.h"

namespace shoal::client {

// One replica's or part's turn in a race.
struct Reader::Turn {
  size_t which;
  SteadyTime moved;                          // when something came last that is its answer, or came before that
  std::shared_ptr<Connection> connection{};  // null: not yet
  uint64_t received = 0, due = 0;            // bytes there, when looked at last, and with its answer
  bool over = false;
};

// One piece of a chunk, tried at one or more replicas until one has given it.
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
  Buffer bytes;  // of the winner
  bool won = false;
  bool abandoned = false;
  SteadyTime trial_began{};  // see SlowReads
  std::vector<std::pair<size_t, Error>> failures;

  // Of a part:
  bool is_input = false;            // for a StripeReader, which checks the bytes itself
  std::vector<uint64_t> checksums;  // that came with an input; else the writer's, if they are known
  bool decoding = false;
  std::optional<Error> undecoded;
};

}  // namespace shoal::client
