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
  uint64_t small_bytes = 0;       // of all replicas that stay because their files are small
  int64_t oldest_ns = INT64_MAX;  // the earliest last write among the chunks that can still be evicted
  bool moving = false;            // some chunks of these policies are about to change their class

  bool has_evictable() const { return oldest_ns != INT64_MAX; }
};
using HotClasses = std::map<std::string, HotClass>;

void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, const Verdict& verdict, int64_t now_ns,
                     HotClasses* classes);

// Whether more than four fifths of the class are used.
bool IsTooFull(const Fleet::Class& servers);

// The new value of PolicyTable::EvictedUntil for a class that IsTooFull, or nothing if it is to stay. The time advances
// halfway from the oldest chunk to a minute ago, so each step evicts something, and no step evicts all of a steady
// load.
std::optional<int64_t> NextEviction(const HotClass& found, int64_t now_ns);

}  // namespace shoal::meta
