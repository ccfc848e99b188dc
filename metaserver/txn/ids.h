// IdAllocator: numbers that are never given twice.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/environment.h"

namespace shoal::pb {
class IdRanges;
}

namespace shoal::meta {

class Applier;
class Commit;

// Hands out numbers from ranges whose upper bound is durable before any number below it is given. The next range is
// made durable in the background when half of one is used. Inode, chunk, instance and session ids carry the
// incarnation in their top 16 bits (ids of servers too, less one, and of 32). Owner: Core; namespace thread.
class IdAllocator final : public Component {
 public:
  enum Which { kInode, kChunk, kInstance, kSession, kServer, kOrder, kLease, kCount };

  // `stored`: what was durable at the start; numbers begin there. `tasks` runs what is done in the background.
  IdAllocator(const Environment& env, Commit& commit, Applier& applier, TaskGroup& tasks, const pb::IdRanges& stored);
  // Makes the first ranges durable.
  Task<Status> Start() override { return Extend(); }
  // Nullopt: none is left until More() has ended.
  std::optional<uint64_t> Next(Which which);
  Task<Status> More();
  // As many in a row: the first of them, or nullopt (then soon).
  std::optional<uint64_t> Reserve(Which which, uint64_t count);
  // Whether it was given, now or before this start.
  bool IsGiven(Which which, uint64_t id) const;
  // Of a lease or an order: since this start.
  bool IsNew(Which which, uint64_t number) const { return number >= ranges_[which].begin; }
  // For what is executed again (Recipe): the number without its incarnation, and back. Nullopt: none that was given
  // before this start.
  static uint64_t Bare(uint64_t id) { return SerialOfId(id); }
  std::optional<uint64_t> Again(Which which, uint64_t bare) const;

 private:
  struct Range {
    uint64_t begin = 0;  // those below may have been given before this start
    uint64_t next = 0;
    uint64_t end = 0;     // durable
    bool wanted = false;  // somebody was told that there is none
  };
  uint64_t Tag(Which which, uint64_t number) const;
  void ExtendInTime(Which which);
  Task<Status> Extend();
  Task<void> Background();
  std::array<Range, kCount> ranges_;
  const Environment& env_;
  Commit& commit_;
  Applier& applier_;
  TaskGroup& tasks_;
  bool extending_ = false;
  WaitList extended_;
};

}  // namespace shoal::meta
