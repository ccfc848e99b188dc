#include "metaserver/balance/planner.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <random>
#include <set>

#include "common/base/result.h"
#include "metaserver/balance/levels.h"
#include "metaserver/balance/spread.h"
#include "metaserver/placement/copysets.h"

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
    if (input.chunks.size() == 0) return;
    std::vector<ServerId> ids;
    for (const BalanceServer& s : servers_) ids.push_back(s.id);
    copysets_ = Copysets(ids);
  }

  BalancePlan Run() {
    if (HasDraining()) ExpectDrained();
    NoteStart();
    if (HasDraining()) Drain();
    const bool drain_goes_on = input_.page && !plan_.moves.empty();  // and will change all fills
    Mend();
    if (classes_.size() > 1 && input_.class_moves) MoveToClasses();
    for (size_t c = 0; c < classes_.size() && input_.chunks.size() > 0 && !drain_goes_on; ++c) Balance(c);
    plan_.spread_after = Farthest();
    for (const BalanceServer& s : servers_) plan_.used_after.push_back(s.used);
    return std::move(plan_);
  }

 private:
  enum class Fit {
    kSand,   // not beyond the levels
    kStone,  // nearer to the mean than before, on both sides
    kBand,   // one side is beyond the band around the mean, and the other stays within it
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
    for (const BalanceServer& s : servers_) {
      if (input_.page && s.role == BalanceRole::kDraining)
        classes_[s.storage_class].incoming += static_cast<double>(s.used - std::min(s.used, s.fixed));
    }
    for (size_t i = 0; i < input_.chunks.size() && !input_.page; ++i) {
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
  bool IsLevel(size_t of_class) const {
    return Farthest(of_class) <= (input_.page && input_.page->levelling ? kLevelled : 1) * input_.threshold;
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
    return !input_.chunks.wish(i).coded || std::ranges::none_of(replicas, shares_host);
  }
  bool CanTake(ServerIndex t, uint32_t bytes, Fit fit) const {
    int64_t takes = below_[t] - static_cast<int64_t>(servers_[t].used);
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
  uint32_t FindTaker(const std::vector<ServerIndex>& takers, size_t i, size_t r, Spread least) {
    Spread perfect = BestFor(i), best;
    uint32_t taker = kNone;
    if (takers.empty()) return taker;
    size_t at = rng_() % takers.size();
    for (size_t n = takers.size(); n > 0; --n, at = at + 1 == takers.size() ? 0 : at + 1) {
      ++looks_;
      ServerIndex t = takers[at];
      if (servers_[t].room < input_.chunks.bytes(i) || !MayHold(t, i, r)) continue;
      Spread spread = SpreadOf(i, r, t);
      if (!spread.AtLeast(least) || (taker != kNone && spread <= best)) continue;
      taker = t;
      best = spread;
      if (spread.AtLeast(perfect)) break;
    }
    return taker;
  }

  // Those that could have replica `r` of chunk `i` with a spread of `least`, and are next to its others in a copyset.
  // `of_class` may be kNone. `may_stay`: the server that has it counts as such a neighbour, and hides those behind it.
  std::vector<ServerIndex> Neighbours(size_t i, size_t r, size_t of_class, Spread least, size_t depth, bool may_stay) {
    const std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    staying_.clear();
    for (const ServerIndex s : replicas) {
      if (s != replicas[r]) staying_.push_back(s);
    }
    const auto fits = [&](ServerIndex t) {
      if (t == replicas[r]) return may_stay;
      const BalanceServer& s = servers_[t];
      return s.role == BalanceRole::kOpen && (of_class == kNone || s.storage_class == of_class) &&
             s.room >= std::max(1u, input_.chunks.bytes(i)) && MayHold(t, i, r) && SpreadOf(i, r, t).AtLeast(least);
    };
    std::vector<ServerIndex> found = copysets_.Beside(staying_, std::cref(fits), depth);
    std::erase(found, replicas[r]);
    return found;
  }

  // The emptiest neighbour with that spread, for a replica that has to move. `takers`: all, or all of one class.
  uint32_t FindPlace(const std::vector<ServerIndex>& takers, size_t i, size_t r, Spread least) {
    const uint32_t any = FindTaker(takers, i, r, least);
    if (any == kNone) return any;
    // Comparing the sizes would not do: one class has all takers while the others are full, until a move frees room.
    const size_t of_class = &takers == &takers_ ? kNone : servers_[any].storage_class;
    const auto distance = [this](uint32_t t) { return Distance(servers_[t]); };
    uint32_t to = kNone;
    for (size_t depth = 1; depth <= kMostCopysetDepth; depth *= 2) {
      for (const ServerIndex t : Neighbours(i, r, of_class, SpreadOf(i, r, any), depth, false)) {
        if (to == kNone || distance(t) < distance(to)) to = t;
      }
      // A neighbour that gets ahead of the others would have to pass the excess on.
      if (to != kNone && distance(to) <= distance(any) + input_.threshold) break;
    }
    return to == kNone ? any : to;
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
    uint32_t to = FindPlace(home, i, r, BestFor(i));
    if (to != kNone) return to;
    const Spread least = input_.chunks.wish(i).coded ? SpreadOf(i) : Spread();
    to = FindPlace(home, i, r, least);
    const uint32_t any = home.size() < takers_.size() ? FindPlace(takers_, i, r, least) : kNone;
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
  // One replica goes where the spread is better, from the fullest that can.
  bool MendOne(const std::vector<ServerIndex>& takers, size_t i, Spread before) {
    std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
    size_t leaves = 0;
    uint32_t to = kNone;
    Spread best = before;
    for (size_t r = 0; r < replicas.size(); ++r) {
      if (servers_[replicas[r]].role != BalanceRole::kOpen) continue;
      uint32_t taker = FindPlace(takers, i, r, before);
      Spread spread = taker == kNone ? before : SpreadOf(i, r, taker);
      bool fuller =
          to != kNone && spread == best && Distance(servers_[replicas[r]]) > Distance(servers_[replicas[leaves]]);
      if (spread <= best && !fuller) continue;
      leaves = r;
      to = taker;
      best = spread;
    }
    if (to != kNone) Move(i, leaves, to, MoveReason::kSpread);
    return to != kNone;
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
    for (size_t r = 0; r < replicas.size(); ++r) {
      if (!IsInWrongClass(i, replicas[r])) continue;
      const uint32_t to = FindPlace(HomeOf(i, replicas[r]).takers, i, r, SpreadOf(i));
      if (to == kNone) continue;
      Move(i, r, to, MoveReason::kClass);
      return true;
    }
    return false;
  }

  // Only its neighbours can fill or relieve a server. They give and take their share first, which moves the fewest
  // bytes, and then more, within the band.
  void Balance(size_t c) {
    const size_t at_first = plan_.moves.size();
    size_t depth = input_.page ? input_.page->depth : 1;
    Fit fit = Fit::kSand;
    for (int pass = 0; pass < kMaxPasses; ++pass) {
      SetLevels(fit == Fit::kSand ? kSettle * input_.threshold : 0);
      if (IsLevel(c)) return;
      const size_t before = plan_.moves.size();
      MoveToNeighbours(c, fit, depth);
      // A page may just have run out of one server's chunks. The others must not give what that one has yet to give.
      if (input_.page && plan_.moves.size() > at_first) return;
      if (plan_.moves.size() > before) continue;
      const bool widest = IsWidest(depth, servers_.size());
      if (fit == Fit::kSand) fit = Fit::kBand;
      else if (fit == Fit::kStone || (input_.page && !widest)) return;
      else if (widest) fit = Fit::kStone;
      else depth *= 2;
    }
  }

  // How far a server would be from its mean with so many bytes more.
  double DistanceWith(ServerIndex s, double bytes) const {
    return Distance(servers_[s]) + bytes / static_cast<double>(servers_[s].capacity);
  }

  // At most one replica of each chunk, between the servers whose fills differ most.
  void MoveToNeighbours(size_t c, Fit fit, size_t depth) {
    const double band = kSettle * input_.threshold;
    const auto is_low = [&](ServerIndex s) { return Distance(servers_[s]) < -band; };
    const bool any_low = std::ranges::any_of(classes_[c].takers, is_low);
    ForEachChunk([&](size_t i) {
      const std::span<const ServerIndex> replicas = input_.chunks.replicas(i);
      const uint32_t bytes = input_.chunks.bytes(i);
      size_t leaves = 0;
      uint32_t to = kNone;
      double widest = 0;
      for (size_t r = 0; bytes > 0 && r < replicas.size(); ++r) {
        const ServerIndex from = replicas[r];
        if (servers_[from].role != BalanceRole::kOpen || servers_[from].storage_class != c) continue;
        const bool is_high = Distance(servers_[from]) > band;
        const bool gives = fit == Fit::kBand ? DistanceWith(from, -1.0 * bytes) >= -band : CanGive(from, bytes, fit);
        if (!gives || !(is_high || any_low)) continue;
        for (const ServerIndex t : Neighbours(i, r, c, SpreadOf(i), depth, true)) {
          const bool helps = fit == Fit::kBand
                                 ? DistanceWith(t, bytes) <= band && (is_high || is_low(t))
                                 : CanTake(t, bytes, fit) && (fit == Fit::kSand || Beyond(from) || Beyond(t));
          const double gap = Distance(servers_[from]) - Distance(servers_[t]);
          if (!helps || gap <= widest) continue;
          leaves = r;
          to = t;
          widest = gap;
        }
      }
      if (to != kNone) Move(i, leaves, to, MoveReason::kFill);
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
  Copysets copysets_;
  std::vector<ServerIndex> staying_;  // for Neighbours
  size_t looks_ = 0;                  // since the last move
};

}  // namespace

BalancePlan PlanBalance(BalanceInput& input) { return Planner(input).Run(); }

}  // namespace shoal
