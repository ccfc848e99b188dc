// The end of a metaserver's log of groups, in memory.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

namespace shoal::meta::standby {

// The place of a group in the log. Two logs that have the same position have the same groups up to it, as only the
// primary of a term makes groups in that term. A plain value; zero: before the first group.
struct Position {
  uint64_t term = 0, txn = 0;
  constexpr auto operator<=>(const Position&) const = default;
};

// Changes that are written together: what one round of the metaserver's loop made. A plain value.
struct Group {
  Position at;
  std::shared_ptr<const std::string> changes;
  uint64_t bytes_before = 0;  // in a GroupLog: of all that it ever had before this one
};

// Groups with rising positions, behind `base`: what is at or before it is in the state and no longer here. A plain
// value.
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
  // How many groups are behind it.
  size_t CountBehind(Position at) const { return static_cast<size_t>(groups_.end() - Behind(at)); }
  uint64_t BytesBehind(Position at) const {
    const auto from = Behind(at);
    return from == groups_.end() ? 0 : Bytes() - from->bytes_before;
  }
  // The latest place behind which there are at least so many bytes, or the base.
  Position BeforeLast(uint64_t bytes) const {
    const auto kept =
        std::ranges::partition_point(groups_, [&](const Group& g) { return Bytes() - g.bytes_before >= bytes; });
    return kept - groups_.begin() < 2 ? base_ : std::prev(kept, 2)->at;
  }
  // The next groups behind it, at most `limit`.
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
