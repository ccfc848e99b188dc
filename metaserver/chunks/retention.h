// Decides whether to delete a replica or part that was removed from its chunk's record. Uses no clock, socket or disk.
#pragma once

#include <cstdint>

namespace shoal::meta {

// The facts about a retired piece (a replica or erasure-coded part removed from its chunk's record), and about the
// chunk's remaining pieces.
struct RetentionFacts {
  // Facts about the chunk:
  uint32_t wanted = 1;
  uint32_t needed = 1;       // replicas or parts needed to read the chunk
  uint32_t whole = 0;        // up-to-date, undamaged replicas or parts that live servers have confirmed
  bool in_reach = true;      // servers that may be alive have enough replicas or parts to read the chunk
  bool missing = false;      // the chunk lacks replicas or parts that repair must create
  bool lost_blocks = false;  // some blocks have no good copy in any replica or part
  // Facts about the replica or part that was removed from the chunk's record:
  bool current = false;     // the chunk has not been written since this piece was removed
  bool newer = false;       // the piece may have writes that the metadata, restored from a backup, lacks
  bool unexamined = false;  // the piece was unreachable, and nobody has tried to reuse it since
  bool replaced = false;    // the piece's server already holds a good replacement for it
  bool needs_room = false;  // the piece's server is nearly full
};

enum class Retention : uint8_t {
  kDelete,
  kKeep,
  // Keep the removed replica or part and use it now: it rejoins the chunk if up to date, or else supplies lost blocks.
  kRecall,
};

// Decides the fate of a replica or part that was removed from a chunk that still exists; no other code decides such
// deletions. It is not deleted while the chunk has lost blocks, or if it may be newer than the restored metadata.
// Otherwise it is deleted when the chunk has the wanted number of good ones. With fewer, it is deleted only if its
// server has a replacement or needs the space, and only if every block is readable without it.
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
