#include "metaserver/balance/planner.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>
#include <set>

#include "common/base/result.h"
#include "metaserver/balance/levels.h"

namespace shoal {

void ChunkTable::Reserve(size_t chunks, size_t replicas) {
  ids_.reserve(chunks);
  bytes_.reserve(chunks);
  first_.reserve(chunks + 1);
  replicas_.reserve(replicas);
}

void ChunkTable::Add(ChunkId chunk, uint32_t bytes, std::span<const ServerIndex> replicas) {
  ids_.push_back(chunk.value);
  bytes_.push_back(bytes);
  replicas_.insert(replicas_.end(), replicas.begin(), replicas.end());
  CHECK(replicas_.size() <= UINT32_MAX);
  first_.push_back(static_cast<uint32_t>(replicas_.size()));
}

namespace {

constexpr double kSettle =
    0.9;  // what moves goes this part of the threshold deep, so that the next write starts nothing
constexpr size_t kBlock = 256;       // chunks that are looked at one after the other
constexpr size_t kTries = 64;        // servers that are looked at for one replica, where it need not move
constexpr double kMaxLooks = 200e6;  // that find nothing, of one pass: a second or so
constexpr int kMaxPasses = 24;
constexpr uint32_t kNone = UINT32_MAX;

// Over how many racks and hosts the replicas of a chunk are.
struct Spread {
  uint32_t racks = 0, hosts = 0;
  bool AtLeast(const Spread& other) const { return racks >= other.racks && hosts >= other.hosts; }
  auto operator<=>(const Spread&) const = default;
};

class Planner {
 public:
  explicit Planner(BalanceInput& input) : input_(input), servers_(input.servers), rng_(input.seed) {
    std::set<uint16_t> racks, hosts;
    for (const BalanceServer& s : servers_) {
      if (s.role != BalanceRole::kOpen || s.room == 0) continue;
      racks.insert(s.rack);
      hosts.insert(s.host);
    }
    possible_ = {static_cast<uint32_t>(racks.size()), static_cast<uint32_t>(hosts.size())};
    above_.resize(servers_.size());
    below_.resize(servers_.size());
  }

  BalancePlan Run() {
    uint64_t leaving = BytesToDrain();
    SetLevels(static_cast<double>(leaving), input_.threshold);
    plan_.mean = levels_.mean;
    plan_.spread_before = Farthest();
    plan_.least_bytes =
        leaving > 0 || plan_.spread_before > input_.threshold ? static_cast<uint64_t>(levels_.bytes) : 0;
    if (leaving > 0 || HasDraining()) Drain(static_cast<double>(leaving));
    Mend();
    Balance();
    plan_.spread_after = Farthest();
    for (const BalanceServer& s : servers_) plan_.used_after.push_back(s.used);
    return std::move(plan_);
  }

 private:
  enum class Fit {
    kSand,   // not beyond the levels
    kStone,  // nearer to the mean than before, on both sides
    kRoom,   // there is room
  };

  bool HasDraining() const {
    return std::ranges::any_of(servers_, [](const BalanceServer& s) { return s.role == BalanceRole::kDraining; });
  }

  uint64_t BytesToDrain() const {
    if (!HasDraining()) return 0;
    uint64_t sum = 0;
    for (size_t i = 0; i < input_.chunks.size(); ++i) {
      for (ServerIndex s : input_.chunks.replicas(i)) {
        if (servers_[s].role == BalanceRole::kDraining) sum += input_.chunks.bytes(i);
      }
    }
    return sum;
  }

  void SetLevels(double incoming, double band) {
    std::vector<Vessel> vessels;
    for (const BalanceServer& s : servers_) {
      if (s.role != BalanceRole::kOpen) continue;
      auto used = static_cast<double>(s.used);
      vessels.push_back({static_cast<double>(s.capacity), used, used + static_cast<double>(s.room)});
    }
    levels_ = FindLevels(vessels, incoming, band);
    takers_.clear();
    for (size_t i = 0; i < servers_.size(); ++i) {
      above_[i] = static_cast<int64_t>(levels_.high * static_cast<double>(servers_[i].capacity));
      below_[i] = static_cast<int64_t>(levels_.low * static_cast<double>(servers_[i].capacity));
      if (servers_[i].role == BalanceRole::kOpen && servers_[i].room > 0)
        takers_.push_back(static_cast<ServerIndex>(i));
    }
  }

  // How far the farthest open server is from the mean. Who is low for want of room is where it should be.
  double Farthest() const {
    double farthest = 0;
    for (const BalanceServer& s : servers_) {
      if (s.role == BalanceRole::kOpen && s.capacity > 0) farthest = std::max(farthest, std::abs(Distance(s)));
    }
    return farthest;
  }
  double Distance(const BalanceServer& s) const {
    double fill = static_cast<double>(s.used) / static_cast<double>(s.capacity);
    double could = static_cast<double>(s.used + s.room) / static_cast<double>(s.capacity);
    return fill - std::min(levels_.mean, std::max(fill, could));
  }
  bool Beyond(ServerIndex s) const { return std::abs(Distance(servers_[s])) > input_.threshold; }

  // Chunks in an order that mixes old and new ones, without a jump in memory for each.
  template <typename F>
  void ForEachChunk(F visit) {
    size_t size = input_.chunks.size(), blocks = (size + kBlock - 1) / kBlock;
    if (blocks == 0) return;
    size_t step = static_cast<size_t>(static_cast<double>(blocks) * 0.618) | 1;
    while (std::gcd(step, blocks) != 1) ++step;
    size_t block = rng_() % blocks;
    for (size_t n = 0; n < blocks; ++n, block = (block + step) % blocks) {
      for (size_t i = block * kBlock; i < std::min(size, (block + 1) * kBlock); ++i) {
        if (!visit(i)) return;
      }
    }
  }

  // With the replica at place `leaves` on `comes` instead (kNone: as it is).
  Spread SpreadOf(std::span<const ServerIndex> replicas, size_t leaves, uint32_t comes) const {
    Spread spread;
    auto at = [&](size_t i) -> const BalanceServer& {
      return servers_[i == leaves && comes != kNone ? comes : replicas[i]];
    };
    for (size_t i = 0; i < replicas.size(); ++i) {
      bool new_rack = true, new_host = true;
      for (size_t j = 0; j < i; ++j) {
        new_rack &= at(j).rack != at(i).rack;
        new_host &= at(j).host != at(i).host;
      }
      spread.racks += new_rack;
      spread.hosts += new_host;
    }
    return spread;
  }
  Spread BestFor(size_t replicas) const {
    auto n = static_cast<uint32_t>(replicas);
    return {std::min(n, possible_.racks), std::min(n, possible_.hosts)};
  }

  bool CanTake(ServerIndex t, uint32_t bytes, Fit fit) const {
    const BalanceServer& s = servers_[t];
    if (s.room < bytes) return false;
    if (fit == Fit::kRoom) return true;
    int64_t takes = below_[t] - static_cast<int64_t>(s.used);
    return fit == Fit::kSand ? takes >= bytes : 2 * takes > bytes;
  }
  bool CanGive(ServerIndex f, uint32_t bytes, Fit fit) const {
    const BalanceServer& s = servers_[f];
    if (s.role != BalanceRole::kOpen) return false;
    int64_t gives = static_cast<int64_t>(s.used) - above_[f];
    return fit == Fit::kSand ? gives >= bytes : 2 * gives > bytes;
  }

  // The server for replica `r` of chunk `i` that leaves the best spread, at least `least`; the first one of the best
  // possible.
  uint32_t FindTaker(size_t i, size_t r, Fit fit, Spread least, size_t tries) {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    Spread perfect = BestFor(replicas.size()), best;
    uint32_t taker = kNone;
    if (takers_.empty()) return taker;
    size_t at = rng_() % takers_.size();
    for (size_t n = std::min(tries, takers_.size()); n > 0; --n, at = at + 1 == takers_.size() ? 0 : at + 1) {
      ++looks_;
      ServerIndex t = takers_[at];
      if (!CanTake(t, input_.chunks.bytes(i), fit) || std::ranges::find(replicas, t) != replicas.end()) continue;
      Spread spread = SpreadOf(replicas, r, t);
      if (!spread.AtLeast(least) || (taker != kNone && spread <= best)) continue;
      taker = t;
      best = spread;
      if (spread.AtLeast(perfect)) break;
    }
    return taker;
  }

  void Move(size_t i, size_t r, uint32_t to, MoveReason reason) {
    ServerIndex from = input_.chunks.replicas(i)[r];
    uint32_t bytes = input_.chunks.bytes(i);
    plan_.moves.push_back({input_.chunks.id(i), bytes, from, static_cast<ServerIndex>(to), reason});
    plan_.bytes += bytes;
    input_.chunks.replicas(i)[r] = static_cast<ServerIndex>(to);
    servers_[from].used -= std::min<uint64_t>(servers_[from].used, bytes);
    servers_[from].room += bytes;
    servers_[to].used += bytes;
    servers_[to].room -= std::min<uint64_t>(servers_[to].room, bytes);
    looks_ = 0;
  }

  void Drain(double leaving) {
    SetLevels(leaving, kSettle * input_.threshold);
    ForEachChunk([&](size_t i) {
      std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      for (size_t r = 0; r < replicas.size(); ++r) {
        if (servers_[replicas[r]].role != BalanceRole::kDraining) continue;
        uint32_t to = FindTaker(i, r, Fit::kSand, BestFor(replicas.size()), takers_.size());
        if (to == kNone) to = FindTaker(i, r, Fit::kRoom, Spread(), takers_.size());
        if (to == kNone) {
          ++plan_.stuck;
          plan_.stuck_bytes += input_.chunks.bytes(i);
        } else {
          Move(i, r, to, MoveReason::kDrain);
        }
      }
      return true;
    });
  }

  // Chunks that could be on more racks or hosts.
  void Mend() {
    SetLevels(0, kSettle * input_.threshold);
    ForEachChunk([&](size_t i) {
      if (input_.chunks.bytes(i) == 0) return true;  // nothing is there yet
      std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      Spread perfect = BestFor(replicas.size()), before = SpreadOf(replicas, 0, kNone);
      for (bool better = true; better && !before.AtLeast(perfect);) {
        better = static_cast<double>(looks_) < kMaxLooks && MendOne(i, before);
        before = SpreadOf(replicas, 0, kNone);
      }
      plan_.misplaced += !before.AtLeast(perfect);
      return true;
    });
  }
  // One replica goes where the spread is better: to one that wants more if there is such, from the fullest that can.
  bool MendOne(size_t i, Spread before) {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    for (Fit fit : {Fit::kSand, Fit::kRoom}) {
      size_t leaves = 0;
      uint32_t to = kNone;
      Spread best = before;
      for (size_t r = 0; r < replicas.size(); ++r) {
        if (servers_[replicas[r]].role != BalanceRole::kOpen) continue;
        uint32_t taker = FindTaker(i, r, fit, before, takers_.size());
        Spread spread = taker == kNone ? before : SpreadOf(replicas, r, taker);
        bool fuller =
            to != kNone && spread == best && Distance(servers_[replicas[r]]) > Distance(servers_[replicas[leaves]]);
        if (spread <= best && !fuller) continue;
        leaves = r;
        to = taker;
        best = spread;
      }
      if (to == kNone) continue;
      Move(i, leaves, to, MoveReason::kSpread);
      return true;
    }
    return false;
  }

  void Balance() {
    Fit fit = Fit::kSand;
    for (int pass = 0; pass < kMaxPasses; ++pass) {
      SetLevels(0, fit == Fit::kSand ? kSettle * input_.threshold : 0);
      if (Farthest() <= input_.threshold) return;
      std::erase_if(takers_, [&](ServerIndex t) { return below_[t] <= static_cast<int64_t>(servers_[t].used); });
      size_t before = plan_.moves.size();
      MoveSome(fit);
      if (plan_.moves.size() > before) continue;
      if (fit == Fit::kStone) return;
      fit = Fit::kStone;
    }
  }

  // At most one replica of each chunk. A server of which nothing can go anywhere is left alone after a while.
  void MoveSome(Fit fit) {
    std::vector<double> in_vain(servers_.size());
    double patience = kMaxLooks / static_cast<double>(servers_.size() + 1);
    ForEachChunk([&](size_t i) {
      std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      uint32_t bytes = input_.chunks.bytes(i);
      size_t leaves = replicas.size();
      for (size_t r = 0; bytes > 0 && r < replicas.size(); ++r) {
        if (!CanGive(replicas[r], bytes, fit) || in_vain[replicas[r]] > patience) continue;
        if (leaves == replicas.size() || Distance(servers_[replicas[r]]) > Distance(servers_[replicas[leaves]]))
          leaves = r;
      }
      if (leaves == replicas.size()) return true;
      ServerIndex from = replicas[leaves];
      size_t looked = looks_;
      uint32_t to = FindTaker(i, leaves, fit, SpreadOf(replicas, 0, kNone), kTries);
      if (to != kNone && (fit == Fit::kSand || Beyond(from) || Beyond(static_cast<ServerIndex>(to)))) {
        Move(i, leaves, to, MoveReason::kFill);
        in_vain[from] = 0;
      } else {
        in_vain[from] += static_cast<double>(looks_ - looked);
      }
      return true;
    });
  }

  BalanceInput& input_;
  std::vector<BalanceServer>& servers_;
  std::mt19937_64 rng_;
  BalancePlan plan_;
  Levels levels_;
  std::vector<int64_t> above_, below_;  // the levels as bytes, by server
  std::vector<ServerIndex> takers_;
  Spread possible_;
  size_t looks_ = 0;  // since the last move
};

}  // namespace

BalancePlan PlanBalance(BalanceInput& input) { return Planner(input).Run(); }

}  // namespace shoal
