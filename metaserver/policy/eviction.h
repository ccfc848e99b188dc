// Eviction: how a hot class that fills up gives its oldest large chunks to the cold class. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "metaserver/policy/judge.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// What a sweep has found in the hot class of policies that also have a cold class.
struct HotClass {
  // Bytes on one server of the class.
  struct Held {
    uint64_t small = 0;    // that stay because their files are small
    uint64_t leaving = 0;  // that belong to the cold class already
  };
  std::map<ServerId, Held> servers{};
  uint32_t copies = 1;            // the most that a chunk wants
  int64_t oldest_ns = INT64_MAX;  // the earliest last write among the chunks that can still be evicted

  bool has_evictable() const { return oldest_ns != INT64_MAX; }
  uint64_t small_bytes() const;
};
using HotClasses = std::map<std::string, HotClass>;

// `bytes`: the chunk's DataBytes.
void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, uint64_t bytes, int64_t now_ns,
                     HotClasses* classes);

// What counts as used in IsTooFull.
enum class Counted { kAll, kStaying, kSmallFiles };

// Whether more than four fifths of the class are used, or of so many of its machines that too few are left for the
// copies of a new chunk.
bool IsTooFull(const Fleet::Class& servers, const HotClass& found, Counted counted);

// The new value of PolicyTable::EvictedUntil for a class that IsTooFull, or nothing if it is to stay. The time advances
// halfway from the oldest chunk to a minute ago, so each step evicts something, and no step evicts all of a steady
// load.
std::optional<int64_t> NextEviction(const HotClass& found, int64_t now_ns);

}  // namespace shoal::meta
