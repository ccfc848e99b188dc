#include "metaserver/placement/judge.h"

#include <algorithm>
#include <tuple>

namespace shoal::meta {
namespace {

bool HasAnswered(const Copy& copy) { return copy.presence == Copy::Presence::kAnswers; }
bool HasData(const Copy& copy) { return HasAnswered(copy) && copy.holds >= Holds::kUnknown; }
bool IsEmpty(const Copy& copy) { return HasAnswered(copy) && !HasData(copy); }

// Returns whether `copy` may bring what the source lacks, and is worth waiting for. The graver the lack, the longer.
bool IsWorthAwaiting(CopyVerdict::Lack lack, const Copy& copy, const ChunkTerms& chunk) {
  using enum Copy::Presence;
  using enum CopyVerdict::Lack;
  const auto is_in = [&](Copy::Presence first, Copy::Presence last) {
    return copy.presence >= first && copy.presence <= last;
  };
  if (copy.lag == Copy::Lag::kRetired && lack != kWitness) return false;
  switch (lack) {
    case kAnswer: return copy.presence == kStuck;
    case kFirstWrites:
    case kUnsyncedWrites: return copy.presence == kJustDied;
    case kSeenWrites: return is_in(kJustDied, kAway) && copy.lag == Copy::Lag::kNone;
    // A missing or unreadable copy may return with its disk, as one on a dead server may. If a data directory vanishes,
    // its server reports the copies there as failed and possibly old, although they may be up to date.
    case kSyncedWrites:
      return is_in(chunk.accept_old ? kDiskMissing : kPerished, kGone) ||
             (HasAnswered(copy) && copy.fitness.failed && IsSuspect(copy.holds));
    case kWitness: return !chunk.accept_old && is_in(kStuck, kGone) && copy.presence != kPerished;
  }
  return false;
}

// Returns whether `copy` claims to be complete although two other copies agree with each other and have applied more
// writes. A disk that ignores syncs can keep a replica's "clean" flag and lose the writes before it.
bool HasLostWrites(const Copy& copy, std::span<const Copy> copies) {
  const Copy::Progress& own = copy.progress;
  const auto is_ahead = [&](const Copy& other) {
    const Copy::Progress& its = other.progress;
    const auto is_alike = [&](const Copy& third) { return third.progress.digest == its.digest; };
    return !IsSuspect(other.holds) && its.version == own.version && its.applied > own.applied && its.digest &&
           its.digest != own.digest && std::ranges::count_if(copies, is_alike) > 1;
  };
  return copy.holds == Holds::kAll && copy.lag != Copy::Lag::kVerified && own.digest && own.applied > 0 &&
         std::ranges::count_if(copies, is_ahead) > 1;
}

// Holds the inputs and the result of one call of JudgeCopies.
class CopyJudge {
 public:
  CopyJudge(std::span<const Copy> copies, const ChunkTerms& chunk)
      : copies_(copies.begin(), copies.end()), chunk_(chunk) {
    for (Copy& copy : copies_) {
      if (HasLostWrites(copy, copies)) copy.holds = Holds::kSynced;
    }
  }

  CopyVerdict Run() {
    const bool spares = Count(IsSound) >= chunk_.min_copies;
    for (const Copy& copy : copies_) verdict_.roles.push_back(RoleOf(copy, spares));
    if (Await(Lack::kAnswer, [this](size_t i) { return Stays(i); })) return verdict_;
    const std::optional<size_t> source = FindSource();
    verdict_.doubtful = true;
    if (source) JudgeSource(*source);
    else JudgeEmpty();
    for (size_t i = 0; i < copies_.size(); ++i) {
      if (Stays(i) && copies_[i].fitness.failed && i != source) verdict_.roles[i] = Role::kFailed;
    }
    if (source) LeaveOutPartitioned(*source);
    return verdict_;
  }

 private:
  using Lack = CopyVerdict::Lack;
  using Mismatch = CopyVerdict::Mismatch;
  using Outcome = CopyVerdict::Outcome;
  using Role = CopyVerdict::Role;

  template <typename F>
  size_t Count(F is) const {
    return static_cast<size_t>(std::ranges::count_if(copies_, is));
  }
  bool Stays(size_t i) const { return verdict_.roles[i] == Role::kStays; }
  bool ArePartitioned(size_t a, size_t b) const { return b < 64 && (copies_[a].fitness.partitioned >> b & 1) != 0; }

  // Returns whether the copy has every acknowledged write and can accept more.
  static bool IsSound(const Copy& copy) {
    const bool complete = copy.holds == Holds::kNothing || (copy.holds == Holds::kAll && !copy.blocks.damaged);
    return HasAnswered(copy) && complete && !copy.fitness.failed && !copy.fitness.starved && !copy.fitness.impaired;
  }

  // `spares` says that min_copies sound copies exist.
  Role RoleOf(const Copy& copy, bool spares) const {
    if (copy.presence >= Copy::Presence::kJustDied) return Role::kDead;
    if (copy.presence >= Copy::Presence::kPerished) return Role::kUnusable;
    const auto stands_in = [&](const Copy& other) { return IsSound(other) && (HasData(other) || !HasData(copy)); };
    if (spares && copy.fitness.impaired && HasAnswered(copy) && Count(stands_in) > 0) return Role::kImpaired;
    return spares && copy.fitness.starved ? Role::kStarved : Role::kStays;
  }

  // Returns a sort key; the copy with the greatest becomes the source. The fields up to `damaged` rank the copy's data,
  // and the later ones its convenience as a source.
  auto Rank(size_t i, bool cramped) const {
    const Copy& copy = copies_[i];
    const Copy::Progress& own = copy.progress;
    const bool suspect = IsSuspect(copy.holds);
    const size_t agreeing = Count([&](const Copy& other) {
      return &other != &copy && HasAnswered(other) && own.digest && other.progress.digest == own.digest &&
             other.progress.version == own.version && IsSuspect(other.holds) == suspect;
    });
    size_t reached = 0;
    for (size_t j = 0; j < copies_.size(); ++j) reached += !HasAnswered(copies_[j]) || !ArePartitioned(i, j);
    // If too few copies have free disk space (`cramped`), break a tie in favour of the copy on a full disk with the
    // fewest writes. With another source, that copy would have to take writes for which it has no space.
    const bool frugal = cramped && copy.fitness.full && own.exact;
    // Several suspect copies can have equal content and all be outdated. So for them, the number of applied writes
    // ranks above the number of copies with equal content.
    return std::tuple(!suspect, own.newer, own.version, copy.holds, !copy.blocks.damaged, !copy.fitness.failed,
                      suspect ? own.applied : 0, !copy.fitness.impaired, own.exact, agreeing, reached, frugal,
                      frugal ? ~own.applied : own.applied);
  }

  std::optional<size_t> FindSource() const {
    size_t with_room = 0;
    for (size_t i = 0; i < copies_.size(); ++i) with_room += Stays(i) && !copies_[i].fitness.full;
    const bool cramped = with_room < chunk_.min_copies;
    std::optional<size_t> best;
    for (size_t i = 0; i < copies_.size(); ++i) {
      if (Stays(i) && HasData(copies_[i]) && (!best || Rank(i, cramped) > Rank(*best, cramped))) best = i;
    }
    return best;
  }

  // Returns the index of the first copy that `counts` and is worth waiting for.
  template <typename F>
  std::optional<size_t> FindAwaited(Lack lack, F counts) const {
    for (size_t i = 0; i < copies_.size(); ++i) {
      if (counts(i) && IsWorthAwaiting(lack, copies_[i], chunk_)) return i;
    }
    return std::nullopt;
  }

  // Makes the verdict wait if FindAwaited finds a copy, and returns whether it did.
  template <typename F>
  bool Await(Lack lack, F counts) {
    const std::optional<size_t> awaited = FindAwaited(lack, counts);
    if (!awaited) return false;
    verdict_.outcome = Outcome::kWait;
    verdict_.lack = lack;
    verdict_.awaited = *awaited;
    return true;
  }

  // Returns whether the copy may lack synced writes. Timestamps alone don't show that if they accuse another copy too,
  // which has the same version and content.
  bool MayBeOld(const Copy& copy) const {
    const auto is_twin = [&](const Copy& other) {
      return HasAnswered(other) && other.holds == Holds::kUnproven && other.progress.digest &&
             other.progress.version == copy.progress.version && other.progress.digest == copy.progress.digest;
    };
    if (copy.holds == Holds::kUnproven) return Count(is_twin) < 2;
    return copy.holds == Holds::kUnknown || (copy.holds == Holds::kSynced && copy.lag != Copy::Lag::kNone);
  }

  void JudgeSource(size_t index) {
    const Copy& source = copies_[index];
    const auto others = [index](size_t i) { return i != index; };
    const bool fenced = source.lag == Copy::Lag::kFenced;
    verdict_.source = index;
    verdict_.may_be_old = MayBeOld(source);
    verdict_.doubtful = IsInDoubt(source.holds) || fenced;
    if (verdict_.may_be_old && Await(Lack::kSyncedWrites, others)) return;
    if (verdict_.may_be_old && !chunk_.accept_old) {
      verdict_.outcome = Outcome::kNeedsConsent;
      return;
    }
    if (IsInDoubt(source.holds) && Await(Lack::kUnsyncedWrites, others)) return;
    if (fenced && Await(Lack::kSeenWrites, others)) return;
    verdict_.outcome = Outcome::kRaise;
    if (chunk_.written) JudgeMismatch(source);
  }

  // Corruption rarely hits the same block of two copies, while a power cut often leaves it half-written on all. A
  // killed process leaves no half-written blocks. Even an outdated retired replica may have the block intact.
  void JudgeMismatch(const Copy& source) {
    const bool alone = Count(HasData) == 1;
    const bool lost_power = source.holds != Holds::kUnproven && source.holds < Holds::kCached;
    const auto is_witness = [&](size_t i) { return alone || (!lost_power && copies_[i].lag != Copy::Lag::kRetired); };
    if (FindAwaited(Lack::kWitness, is_witness)) {
      verdict_.mismatch = Mismatch::kAwaitWitness;
      if (source.blocks.torn) Await(Lack::kWitness, is_witness);
    } else if (!chunk_.accept_old && source.holds == Holds::kCached) {
      verdict_.mismatch = Mismatch::kRefuse;
    }
  }

  // Decides the case that no answering server has data. An acknowledged write reaches all replicas, so a server without
  // one proves that there was no such write, unless it may have lost the replica in a restart.
  void JudgeEmpty() {
    if (chunk_.written) {
      const auto is_final = [](const Copy& copy) {
        return copy.presence == Copy::Presence::kPerished || copy.presence == Copy::Presence::kRemoved;
      };
      if (chunk_.fresh && Count(is_final) == copies_.size()) verdict_.outcome = Outcome::kPlaceAnew;
      return;
    }
    if (Count(IsEmpty) == 0) return;
    const auto has_restarted = [](const Copy& copy) {
      return HasAnswered(copy) && copy.holds == Holds::kNothingSinceRestart;
    };
    if (Count(has_restarted) == 0 || !Await(Lack::kFirstWrites, [](size_t) { return true; }))
      verdict_.outcome = Outcome::kPlaceAnew;
  }

  // Excludes copies that can't connect to one that stays, since no write could pass through both. Does nothing if fewer
  // than min_copies would remain.
  void LeaveOutPartitioned(size_t source) {
    std::vector<size_t> kept{source}, partitioned;
    for (size_t i = 0; i < copies_.size(); ++i) {
      if (i == source || !Stays(i)) continue;
      (std::ranges::any_of(kept, [&](size_t other) { return ArePartitioned(i, other); }) ? partitioned : kept)
          .push_back(i);
    }
    if (kept.size() < chunk_.min_copies) return;
    for (size_t i : partitioned) verdict_.roles[i] = Role::kPartitioned;
  }

  std::vector<Copy> copies_;
  const ChunkTerms chunk_;
  CopyVerdict verdict_;
};

}  // namespace

CopyVerdict JudgeCopies(std::span<const Copy> copies, const ChunkTerms& chunk) {
  return CopyJudge(copies, chunk).Run();
}

}  // namespace shoal::meta
