// The in-memory tail of a metaserver's replication log. Each entry is a "group" of metadata changes.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

namespace shoal::meta::standby {

// The position of an entry (a Group) in the replication log. Two logs that contain the same position are equal up to
// it, as only the primary of a term creates entries in that term. Zero means before the first entry.
struct Position {
  uint64_t term = 0, txn = 0;
  constexpr auto operator<=>(const Position&) const = default;
};

// One entry of the replication log: the metadata changes from one round of the metaserver's loop, written together.
struct Group {
  Position at;
  std::shared_ptr<const std::string> changes;
  uint64_t bytes_before = 0;  // set by GroupLog: a running total of the bytes of the entries before this one
};

// The log entries after position `base`, in ascending order. Entries up to `base` are in the database, and no longer
// kept here.
class GroupLog {
 public:
  explicit GroupLog(Position base = {}) : base_(base) {}

  Position base() const { return base_; }
  Position end() const { return groups_.empty() ? base_ : groups_.back().at; }
  const std::deque<Group>& groups() const { return groups_; }
  bool Has(Position at) const {
    if (at == base_) return true;
    auto found = Behind(at);
    return found != groups_.begin() && std::prev(found)->at == at;
  }
  // Returns the number of entries after `at`.
  size_t CountBehind(Position at) const { return static_cast<size_t>(groups_.end() - Behind(at)); }
  uint64_t BytesBehind(Position at) const {
    const auto from = Behind(at);
    return from == groups_.end() ? 0 : Bytes() - from->bytes_before;
  }
  // Returns the latest position after which the log has at least `bytes` bytes, or base() if there is none.
  Position BeforeLast(uint64_t bytes) const {
    const auto kept =
        std::ranges::partition_point(groups_, [&](const Group& g) { return Bytes() - g.bytes_before >= bytes; });
    return kept - groups_.begin() < 2 ? base_ : std::prev(kept, 2)->at;
  }
  // Returns the first `limit` entries after `at`, or fewer if the log ends.
  std::vector<Group> Next(Position at, size_t limit) const {
    auto from = Behind(at);
    return {from, from + static_cast<ptrdiff_t>(std::min(limit, CountBehind(at)))};
  }

  void Append(Group group) {
    group.bytes_before = Bytes();
    groups_.push_back(std::move(group));
  }
  void CutBehind(Position at) { groups_.erase(Behind(at), groups_.end()); }
  void Forget(Position through) {
    if (through <= base_) return;
    groups_.erase(groups_.begin(), Behind(through));
    base_ = through;
  }

 private:
  uint64_t Bytes() const { return groups_.empty() ? 0 : groups_.back().bytes_before + groups_.back().changes->size(); }
  std::deque<Group>::const_iterator Behind(Position at) const {
    return std::upper_bound(groups_.begin(), groups_.end(), at, [](Position a, const Group& g) { return a < g.at; });
  }

  Position base_;
  std::deque<Group> groups_;
};

}  // namespace shoal::meta::standby
