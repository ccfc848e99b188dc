#include "metaserver/balance/planner.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>
#include <set>

#include "common/base/result.h"
#include "metaserver/balance/levels.h"
#include "metaserver/balance/spread.h"

namespace shoal {

void ChunkTable::Reserve(size_t chunks, size_t replicas) {
  ids_.reserve(chunks);
  bytes_.reserve(chunks);
  wishes_.reserve(chunks);
  first_.reserve(chunks + 1);
  replicas_.reserve(replicas);
}

void ChunkTable::Add(ChunkId chunk, uint32_t bytes, std::span<const ServerIndex> replicas, ChunkWish wish) {
  wishes_.push_back(wish);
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

// The servers of one class, which is levelled by itself.
struct ClassLevels {
  Levels levels;
  std::vector<ServerIndex> takers;
  double incoming = 0;  // bytes that the next step brings
};

class Planner {
 public:
  explicit Planner(BalanceInput& input) : input_(input), servers_(input.servers), rng_(input.seed), classes_(1) {
    std::set<uint16_t> racks, hosts;
    for (const BalanceServer& s : servers_) {
      if (s.storage_class >= classes_.size()) classes_.resize(s.storage_class + 1u);
      if (s.role != BalanceRole::kOpen || s.room == 0) continue;
      racks.insert(s.rack);
      hosts.insert(s.host);
    }
    possible_ = {static_cast<uint32_t>(racks.size()), static_cast<uint32_t>(hosts.size())};
    above_.resize(servers_.size());
    below_.resize(servers_.size());
  }

  BalancePlan Run() {
    if (HasDraining()) ExpectDrained();
    NoteStart();
    if (HasDraining()) Drain();
    Mend();
    if (classes_.size() > 1 && input_.class_moves) MoveToClasses();
    for (size_t c = 0; c < classes_.size(); ++c) Balance(c);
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

  // Where a replica that leaves `from` should go.
  ClassLevels& HomeOf(size_t i, ServerIndex from) {
    const ClassIndex wanted = input_.chunks.wish(i).storage_class;
    return classes_[wanted ? wanted : servers_[from].storage_class];
  }

  void ExpectDrained() {
    for (size_t i = 0; i < input_.chunks.size(); ++i) {
      for (ServerIndex s : input_.chunks.replicas(i)) {
        if (servers_[s].role == BalanceRole::kDraining) HomeOf(i, s).incoming += input_.chunks.bytes(i);
      }
    }
  }
  void ExpectNothing() {
    for (ClassLevels& one : classes_) one.incoming = 0;
  }

  void NoteStart() {
    SetLevels(input_.threshold);
    plan_.spread_before = Farthest();
    for (size_t c = 0; c < classes_.size(); ++c) {
      plan_.class_means.push_back(classes_[c].levels.mean);
      if (classes_[c].incoming > 0 || Farthest(c) > input_.threshold)
        plan_.least_bytes += static_cast<uint64_t>(classes_[c].levels.bytes);
    }
    double capacity = 0, used = 0;
    for (const BalanceServer& s : servers_) {
      if (s.role != BalanceRole::kOpen) continue;
      capacity += static_cast<double>(s.capacity);
      used += static_cast<double>(s.capacity) * plan_.class_means[s.storage_class];
    }
    plan_.mean = capacity > 0 ? used / capacity : plan_.class_means[0];
  }

  void SetLevels(double band) {
    std::vector<std::vector<Vessel>> vessels(classes_.size());
    for (const BalanceServer& s : servers_) {
      if (s.role != BalanceRole::kOpen) continue;
      auto used = static_cast<double>(s.used);
      vessels[s.storage_class].push_back(
          {static_cast<double>(s.capacity), used, used + static_cast<double>(s.room), static_cast<double>(s.fixed)});
    }
    for (size_t c = 0; c < classes_.size(); ++c) {
      classes_[c].levels = FindLevels(vessels[c], classes_[c].incoming, band);
      classes_[c].takers.clear();
    }
    takers_.clear();
    for (size_t i = 0; i < servers_.size(); ++i) {
      ClassLevels& own = classes_[servers_[i].storage_class];
      above_[i] = static_cast<int64_t>(own.levels.high * static_cast<double>(servers_[i].capacity));
      below_[i] = static_cast<int64_t>(own.levels.low * static_cast<double>(servers_[i].capacity));
      if (servers_[i].role != BalanceRole::kOpen || servers_[i].room == 0) continue;
      takers_.push_back(static_cast<ServerIndex>(i));
      own.takers.push_back(static_cast<ServerIndex>(i));
    }
  }

  // How far the farthest open server is from its mean. Who is low for want of room is where it should be.
  double Farthest(size_t of_class = kNone) const {
    double farthest = 0;
    for (const BalanceServer& s : servers_) {
      if (s.role == BalanceRole::kOpen && s.capacity > 0 && (of_class == kNone || s.storage_class == of_class))
        farthest = std::max(farthest, std::abs(Distance(s)));
    }
    return farthest;
  }
  double Distance(const BalanceServer& s) const {
    double fill = static_cast<double>(s.used) / static_cast<double>(s.capacity);
    double could = static_cast<double>(s.used + s.room) / static_cast<double>(s.capacity);
    double least = static_cast<double>(std::min(s.fixed, s.used)) / static_cast<double>(s.capacity);
    return fill - std::clamp(classes_[s.storage_class].levels.mean, least, std::max(fill, could));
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

  // Of chunk `i`, with the replica at place `leaves` on `comes` instead (kNone: as it is).
  Spread SpreadOf(size_t i, size_t leaves = 0, uint32_t comes = kNone) const {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    return Spread::Of(replicas.size(), input_.chunks.wish(i).per_rack, [&](size_t r) -> const BalanceServer& {
      return servers_[r == leaves && comes != kNone ? comes : replicas[r]];
    });
  }
  Spread BestFor(size_t i) const {
    auto n = static_cast<uint32_t>(input_.chunks.replicas(i).size());
    if (input_.chunks.wish(i).coded) return {n, n};
    return {std::min(n, possible_.racks), std::min(n, possible_.hosts)};
  }

  bool MayHold(ServerIndex t, size_t i, size_t r) const {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    if (std::ranges::find(replicas, t) != replicas.end()) return false;
    auto shares_host = [&](ServerIndex s) { return s != replicas[r] && servers_[s].host == servers_[t].host; };
    return !input_.chunks.wish(i).coded || (servers_[t].knows_parts && std::ranges::none_of(replicas, shares_host));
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
  uint32_t FindTaker(const std::vector<ServerIndex>& takers, size_t i, size_t r, Fit fit, Spread least,
                     size_t tries = SIZE_MAX) {
    Spread perfect = BestFor(i), best;
    uint32_t taker = kNone;
    if (takers.empty()) return taker;
    size_t at = rng_() % takers.size();
    for (size_t n = std::min(tries, takers.size()); n > 0; --n, at = at + 1 == takers.size() ? 0 : at + 1) {
      ++looks_;
      ServerIndex t = takers[at];
      if (!CanTake(t, input_.chunks.bytes(i), fit) || !MayHold(t, i, r)) continue;
      Spread spread = SpreadOf(i, r, t);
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
    plan_.moves.push_back(
        {input_.chunks.id(i), bytes, from, static_cast<ServerIndex>(to), reason, input_.chunks.wish(i).coded});
    plan_.bytes += bytes;
    input_.chunks.replicas(i)[r] = static_cast<ServerIndex>(to);
    servers_[from].used -= std::min<uint64_t>(servers_[from].used, bytes);
    servers_[from].room += bytes;
    servers_[to].used += bytes;
    servers_[to].room -= std::min<uint64_t>(servers_[to].room, bytes);
    looks_ = 0;
  }

  void Drain() {
    SetLevels(kSettle * input_.threshold);
    ExpectNothing();
    ForEachChunk([&](size_t i) {
      std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      const bool too_wide = input_.chunks.wish(i).coded && input_.chunks.wish(i).converts;
      for (size_t r = 0; r < replicas.size(); ++r) {
        if (servers_[replicas[r]].role != BalanceRole::kDraining) continue;
        // Moving some of its parts would be wasted.
        const uint32_t to = too_wide && possible_.hosts < replicas.size() ? kNone : FindRefuge(i, r);
        if (to != kNone) {
          Move(i, r, to, MoveReason::kDrain);
        } else if (too_wide) {
          ++plan_.to_convert;
        } else {
          ++plan_.stuck;
        }
      }
      return true;
    });
  }
  // For a replica that has to leave. Another class is taken only for a better spread, or for want of room.
  uint32_t FindRefuge(size_t i, size_t r) {
    const std::vector<ServerIndex>& home = HomeOf(i, input_.chunks.replicas(i)[r]).takers;
    uint32_t to = FindTaker(home, i, r, Fit::kSand, BestFor(i));
    if (to != kNone) return to;
    const Spread least = input_.chunks.wish(i).coded ? SpreadOf(i) : Spread();
    to = FindTaker(home, i, r, Fit::kRoom, least);
    const uint32_t any = home.size() < takers_.size() ? FindTaker(takers_, i, r, Fit::kRoom, least) : kNone;
    return any != kNone && (to == kNone || SpreadOf(i, r, any) > SpreadOf(i, r, to)) ? any : to;
  }

  // Chunks that could be on more racks or hosts.
  void Mend() {
    SetLevels(kSettle * input_.threshold);
    ForEachChunk([&](size_t i) {
      if (input_.chunks.bytes(i) == 0) return true;  // nothing is there yet
      const ClassIndex wanted = input_.chunks.wish(i).storage_class;
      Spread perfect = BestFor(i), before = SpreadOf(i);
      for (bool better = true; better && !before.AtLeast(perfect);) {
        better = static_cast<double>(looks_) < kMaxLooks &&
                 ((wanted && MendOne(classes_[wanted].takers, i, before)) || MendOne(takers_, i, before));
        before = SpreadOf(i);
      }
      plan_.misplaced += !before.AtLeast(perfect);
      return true;
    });
  }
  // One replica goes where the spread is better: to one that wants more if there is such, from the fullest that can.
  bool MendOne(const std::vector<ServerIndex>& takers, size_t i, Spread before) {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    for (Fit fit : {Fit::kSand, Fit::kRoom}) {
      size_t leaves = 0;
      uint32_t to = kNone;
      Spread best = before;
      for (size_t r = 0; r < replicas.size(); ++r) {
        if (servers_[replicas[r]].role != BalanceRole::kOpen) continue;
        uint32_t taker = FindTaker(takers, i, r, fit, before);
        Spread spread = taker == kNone ? before : SpreadOf(i, r, taker);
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

  bool IsInWrongClass(size_t i, ServerIndex s) const {
    const ChunkWish wish = input_.chunks.wish(i);
    return wish.storage_class && !wish.converts && input_.chunks.bytes(i) > 0 &&
           servers_[s].role == BalanceRole::kOpen && servers_[s].storage_class != wish.storage_class;
  }
  void MoveToClasses() {
    for (size_t i = 0; i < input_.chunks.size(); ++i) {
      for (ServerIndex s : input_.chunks.replicas(i)) {
        if (IsInWrongClass(i, s)) HomeOf(i, s).incoming += input_.chunks.bytes(i);
      }
    }
    SetLevels(kSettle * input_.threshold);
    ExpectNothing();
    looks_ = 0;
    ForEachChunk([&](size_t i) {
      while (MoveOneToClass(i)) plan_.least_bytes += input_.chunks.bytes(i);
      return static_cast<double>(looks_) < kMaxLooks;
    });
  }
  // A move may make way for another replica, which could not go to that rack or host before.
  bool MoveOneToClass(size_t i) {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    for (Fit fit : {Fit::kSand, Fit::kStone, Fit::kRoom}) {
      for (size_t r = 0; r < replicas.size(); ++r) {
        if (!IsInWrongClass(i, replicas[r])) continue;
        const uint32_t to = FindTaker(HomeOf(i, replicas[r]).takers, i, r, fit, SpreadOf(i));
        if (to == kNone) continue;
        Move(i, r, to, MoveReason::kClass);
        return true;
      }
    }
    return false;
  }

  void Balance(size_t c) {
    Fit fit = Fit::kSand;
    for (int pass = 0; pass < kMaxPasses; ++pass) {
      SetLevels(fit == Fit::kSand ? kSettle * input_.threshold : 0);
      if (Farthest(c) <= input_.threshold) return;
      std::erase_if(classes_[c].takers,
                    [&](ServerIndex t) { return below_[t] <= static_cast<int64_t>(servers_[t].used); });
      size_t before = plan_.moves.size();
      MoveSome(c, fit);
      if (plan_.moves.size() > before) continue;
      if (fit == Fit::kStone) return;
      fit = Fit::kStone;
    }
  }

  // At most one replica of each chunk. A server of which nothing can go anywhere is left alone after a while.
  void MoveSome(size_t c, Fit fit) {
    std::vector<double> in_vain(servers_.size());
    double patience = kMaxLooks / static_cast<double>(servers_.size() + 1);
    ForEachChunk([&](size_t i) {
      std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      uint32_t bytes = input_.chunks.bytes(i);
      size_t leaves = replicas.size();
      for (size_t r = 0; bytes > 0 && r < replicas.size(); ++r) {
        if (servers_[replicas[r]].storage_class != c) continue;
        if (!CanGive(replicas[r], bytes, fit) || in_vain[replicas[r]] > patience) continue;
        if (leaves == replicas.size() || Distance(servers_[replicas[r]]) > Distance(servers_[replicas[leaves]]))
          leaves = r;
      }
      if (leaves == replicas.size()) return true;
      ServerIndex from = replicas[leaves];
      size_t looked = looks_;
      uint32_t to = FindTaker(classes_[c].takers, i, leaves, fit, SpreadOf(i), kTries);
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
  std::vector<ClassLevels> classes_;
  std::vector<int64_t> above_, below_;  // the levels as bytes, by server
  std::vector<ServerIndex> takers_;     // of all classes
  Spread possible_;
  size_t looks_ = 0;  // since the last move
};

}  // namespace

BalancePlan PlanBalance(BalanceInput& input) { return Planner(input).Run(); }

}  // namespace shoal
