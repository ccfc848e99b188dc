// Eviction: when the storage class for a policy's new data (the hot class) fills up, its oldest chunks move to the cold
// class ahead of time, except those of small files. These functions only compute, and do no I/O.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "metaserver/policy/judge.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {

// What a scan of the chunks has found for one hot storage class, the servers on which policies put new data. Covers
// only policies that later move the data to another (cold) class.
struct HotClass {
  // Bytes on one server of the hot storage class that are not candidates for the next eviction.
  struct Held {
    uint64_t small = 0;    // bytes that stay in the class because their files are small
    uint64_t leaving = 0;  // bytes that are due to move to another class, or to be deleted
  };
  std::map<ServerId, Held> servers{};
  uint32_t copies = 1;  // the highest number of replicas that any of the chunks wants
  // The disk space of the chunks that can still be evicted, by their last write. Many are merged into the later one's.
  struct Evictable {
    int64_t written_ns = 0;
    uint64_t bytes = 0;
  };
  std::vector<Evictable> evictable{};

  bool has_evictable() const { return !evictable.empty(); }
  uint64_t small_bytes() const;
};
using HotClasses = std::map<std::string, HotClass>;

// Adds a chunk with `bytes` of data to the entry in `classes` for its policy's hot storage class, unless it is coded or
// the policy lacks a hot or a cold class. Under any policy, its stray copies in a hot class count as leaving, such as
// those that a repair has put there while a server of their own class was away.
void CountInHotClass(const PolicyTable& policies, const pb::ChunkRecord& chunk, uint64_t bytes, int64_t now_ns,
                     HotClasses* classes);

// Which bytes IsTooFull counts as used: all, all except those that are leaving, or only those of small
// files.
enum class Counted { kAll, kStaying, kSmallFiles };

// Returns whether the storage class is over 80% full, or has too few machines under 80% to hold the replicas of a new
// chunk.
bool IsTooFull(const Fleet::Class& servers, const HotClass& found, Counted counted);

// Returns the next eviction cutoff for a hot storage class that is too full: chunks last written up to that time move
// to the cold class. It takes the oldest chunks, and only so many that the class is then 75% full, but at least a
// fiftieth of its capacity. Returns nullopt if no evictable chunk is a minute old.
std::optional<int64_t> NextEviction(const Fleet::Class& servers, const HotClass& found, int64_t now_ns);

}  // namespace shoal::meta
