// What becomes of a replica or part that has left its chunk's record. Pure: no clock, socket or disk.
#pragma once

#include <cstdint>

namespace shoal::meta {

// What is known of such a retired piece, and of the pieces that its chunk has now. A plain value.
struct RetentionFacts {
  // Of the chunk:
  uint32_t wanted = 1;
  uint32_t needed = 1;       // to read it
  uint32_t whole = 0;        // current and undamaged pieces, which their live servers have confirmed
  bool in_reach = true;      // servers that may be alive have enough pieces to read it
  bool missing = false;      // pieces have to be made
  bool lost_blocks = false;  // some blocks are good in no piece
  // Of the retired piece:
  bool current = false;     // the chunk has not been written since
  bool newer = false;       // it may have writes that a restore of the metadata has missed
  bool unexamined = false;  // it was out of reach, and no recall has been tried since
  bool replaced = false;    // its server has a whole piece in its place
  bool needs_room = false;  // its server is nearly full
};

enum class Retention : uint8_t {
  kDelete,
  kKeep,
  kRecall,  // keep it, and use it now: it rejoins the chunk if it is current, and else gives the blocks that are lost
};

// The only judge of deletions from a chunk that still exists. A piece is deleted when as many others as wanted are
// whole. With fewer, it yields only to its replacement or to the room for one, and only while every block can be read.
inline Retention DecideRetention(const RetentionFacts& facts) {
  if (facts.newer) return facts.current && facts.unexamined ? Retention::kRecall : Retention::kKeep;
  if (facts.whole >= facts.wanted && !facts.lost_blocks) return Retention::kDelete;
  if (facts.current && !facts.in_reach) return Retention::kRecall;
  const bool saves_a_copy = facts.current && facts.missing && !facts.replaced;
  if (facts.unexamined && (facts.lost_blocks || saves_a_copy)) return Retention::kRecall;
  if (facts.lost_blocks || facts.whole < facts.needed) return Retention::kKeep;
  const bool yields_room = facts.needs_room && (facts.missing || !facts.current);
  return facts.replaced || yields_room ? Retention::kDelete : Retention::kKeep;
}

}  // namespace shoal::meta
