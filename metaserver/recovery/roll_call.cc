#include "metaserver/recovery/roll_call.h"

#include <algorithm>
#include <tuple>

namespace shoal::meta {
namespace {

// Holds the inputs and the result of one call of CallRoll, which chooses the replicas that a recovery keeps.
class Roll {
 public:
  Roll(std::span<const MemberFacts> members, bool written, uint32_t min_copies, bool accept_old, bool retired_absent)
      : members_(members),
        written_(written),
        min_copies_(min_copies),
        accept_old_(accept_old),
        retired_absent_(retired_absent) {}

  RollCall Call() {
    const bool spare_starved = Count([this](const MemberFacts& m) { return IsSound(m); }) >= min_copies_;
    for (const MemberFacts& m : members_) call_.roles.push_back(RoleOf(m, spare_starved));
    for (size_t i = 0; i < members_.size(); ++i) {
      if (members_[i].answer != Answer::kStuck || !Stays(i)) continue;
      call_.verdict = Verdict::kStuck;
      call_.awaited = i;
      return call_;
    }
    const std::optional<size_t> source = FindSource();
    call_.source = source.value_or(0);
    call_.may_be_old = source && MayBeOld(members_[*source]);
    call_.verdict = source ? JudgeSource(members_[*source]) : JudgeEmpty();
    call_.doubtful =
        !source || members_[*source].in_doubt || members_[*source].suspect || HasMissedFence(members_[*source]);
    for (size_t i = 0; i < members_.size(); ++i) {
      if (Stays(i) && members_[i].failed && i != source) call_.roles[i] = Role::kFailed;
    }
    if (source) LeaveOutPartitioned(*source);
    if (call_.verdict == Verdict::kRaise) JudgeBadBlocks(members_[*source]);
    call_.refuse_torn = call_.verdict == Verdict::kRaise && written_ && !accept_old_ && !call_.await_others &&
                        !members_[*source].rebooted && Count(IsPresent) == 1 && Count(HasPerished) > 0;
    return call_;
  }

 private:
  using Answer = MemberFacts::Answer;
  using Role = RollCall::Role;
  using Verdict = RollCall::Verdict;

  template <typename F>
  size_t Count(F is) const {
    return static_cast<size_t>(std::ranges::count_if(members_, is));
  }
  bool Stays(size_t i) const { return call_.roles[i] == Role::kStays; }
  bool ArePartitioned(size_t a, size_t b) const { return b < 64 && (members_[a].partitioned >> b & 1) != 0; }

  // Returns whether the replica has every acknowledged write and can accept more.
  bool IsSound(const MemberFacts& m) const {
    const bool complete = m.exists ? !m.in_doubt && !m.damaged : !written_ && !m.restarted;
    return m.answer == Answer::kFrozen && complete && !m.suspect && !m.failed && !m.starved && !m.impaired;
  }

  Role RoleOf(const MemberFacts& m, bool spare_starved) const {
    if (m.answer == Answer::kBad) return Role::kBad;
    if (m.answer != Answer::kFrozen && m.answer != Answer::kStuck) return Role::kDead;
    if (m.answer == Answer::kFrozen && written_ && !m.exists) return Role::kMissing;
    if (m.impaired && m.answer == Answer::kFrozen && spare_starved) {
      const bool has_stand_in = Count([&](const MemberFacts& o) { return IsSound(o) && (o.exists || !m.exists); }) > 0;
      if (has_stand_in) return Role::kImpaired;
    }
    return m.starved && spare_starved ? Role::kStarved : Role::kStays;
  }

  // Returns a sort key; the replica with the greatest becomes the source that the others copy. The fields up to
  // `damaged` rank the replica's data, and the later ones its convenience as a source.
  auto Rank(size_t i, bool cramped) const {
    const MemberFacts& m = members_[i];
    const size_t agreeing = Count([&](const MemberFacts& other) {
      return &other != &m && other.answer == Answer::kFrozen && m.digest && other.digest == m.digest &&
             other.version == m.version && other.suspect == m.suspect;
    });
    size_t reached = 0;
    for (size_t j = 0; j < members_.size(); ++j)
      reached += members_[j].answer != Answer::kFrozen || !ArePartitioned(i, j);
    // If too few replicas have free disk space (`cramped`), break a tie for the source in favour of the replica on a
    // full disk with the fewest writes. With another source, that replica would have to copy writes for which it has no
    // space, and might be lost.
    const bool frugal = cramped && m.full && m.known;
    // Several replicas that may be old copies (`suspect`) can have equal content and all be outdated. So for them, the
    // number of applied writes ranks above the number of replicas with equal content.
    const uint64_t progress = m.suspect ? m.applied : 0;
    return std::tuple(!m.suspect, m.newer, m.version, !m.in_doubt, !m.rebooted, !m.damaged, !m.failed, progress,
                      !m.impaired, m.known, agreeing, reached, frugal, frugal ? ~m.applied : m.applied);
  }

  std::optional<size_t> FindSource() const {
    size_t with_room = 0;
    for (size_t i = 0; i < members_.size(); ++i) with_room += Stays(i) && !members_[i].full;
    const bool cramped = with_room < min_copies_;
    std::optional<size_t> best;
    for (size_t i = 0; i < members_.size(); ++i) {
      if (Stays(i) && members_[i].exists && (!best || Rank(i, cramped) > Rank(*best, cramped))) best = i;
    }
    return best;
  }

  // Looks for a replica on a dead server that is worth waiting for: one whose `answer` is between kJustDied and
  // `longest`. If there is one, stores its index in call_.awaited and returns true. With `only_current`, ignores
  // replicas that missed a recovery.
  bool Await(Answer longest, bool only_current = false) {
    const auto dead = std::ranges::find_if(members_, [=](const MemberFacts& m) {
      return m.answer >= Answer::kJustDied && m.answer <= longest && !(only_current && m.lagging);
    });
    if (dead != members_.end()) call_.awaited = static_cast<size_t>(dead - members_.begin());
    return dead != members_.end();
  }

  // Returns whether `m` can be trusted not to be an old copy, although its file's timestamps suggest that (as after a
  // chown). That is so if another replica is suspected for the same reason only, and has the same version and content.
  // `m` may then still lack unsynced writes.
  bool IsVouchedFor(const MemberFacts& m) const {
    auto by_times = [](const MemberFacts& x) { return x.suspect && x.in_doubt && !x.rebooted; };
    return by_times(m) && m.digest && Count([&](const MemberFacts& other) {
                                        return other.answer == Answer::kFrozen && by_times(other) &&
                                               other.version == m.version && other.digest == m.digest;
                                      }) > 1;
  }

  // Returns whether the replica may lack synced writes. That includes one that missed a recovery and lost unsynced
  // writes in a reboot, because the missed recovery synced those writes on the other replicas.
  bool MayBeOld(const MemberFacts& m) const {
    if (m.suspect) return !IsVouchedFor(m);
    return m.lagging && m.in_doubt && m.rebooted;
  }
  static bool HasMissedFence(const MemberFacts& m) { return m.lagging && m.fenced && !m.verified; }

  // Returns whether a live server's replica is missing or unreadable, and sets call_.awaited to that replica. If the
  // operator accepts old data, only replicas on servers with a failed disk count.
  bool AwaitDisk() {
    for (size_t i = 0; i < members_.size(); ++i) {
      // If a replica's data directory has vanished, its server reports it as failed and as possibly an old copy, though
      // it may be up to date. So wait for it, as for a missing replica.
      const bool vanished = Stays(i) && i != call_.source && members_[i].failed && members_[i].suspect;
      const bool absent = call_.roles[i] == Role::kBad || call_.roles[i] == Role::kMissing || vanished;
      if (!absent || (accept_old_ && !members_[i].disk_down)) continue;
      call_.awaited = i;
      return true;
    }
    return false;
  }

  Verdict JudgeSource(const MemberFacts& source) {
    if (call_.may_be_old && (Await(Answer::kGone) || AwaitDisk())) return Verdict::kAwaitSynced;
    if (source.in_doubt && Await(Answer::kJustDied)) return Verdict::kAwaitUnsynced;
    if (HasMissedFence(source) && Await(Answer::kAway, true)) return Verdict::kAwaitCurrent;
    return Verdict::kRaise;
  }

  // Returns the recovery's verdict when no answering server has a replica of the chunk. An acknowledged write reaches
  // all replicas, so a server without one proves that there was no such write, unless it may have lost the replica in a
  // restart or a rollback of its disk.
  Verdict JudgeEmpty() {
    auto is_empty = [](const MemberFacts& m) { return m.answer == Answer::kFrozen && !m.exists; };
    if (written_ || Count(is_empty) == 0) return Verdict::kNoReplica;
    const bool all_suspect = Count([&](const MemberFacts& m) { return is_empty(m) && !m.suspect; }) == 0;
    if (all_suspect && Await(Answer::kGone)) return Verdict::kAwaitSynced;
    const bool forgotten = Count([&](const MemberFacts& m) { return is_empty(m) && m.restarted; }) > 0;
    return forgotten && Await(Answer::kJustDied) ? Verdict::kAwaitFirstWrites : Verdict::kPlaceAnew;
  }

  static bool IsPresent(const MemberFacts& m) { return m.answer == Answer::kFrozen && m.exists; }
  // Returns whether the replica is missing or unreadable in a way that a power cut explains: unsynced new files get
  // lost.
  static bool HasPerished(const MemberFacts& m) {
    return !IsPresent(m) && m.answer <= Answer::kBad && m.perishable && !m.disk_down;
  }

  // Returns whether to wait for an absent replica that can tell if the source's bad blocks are corrupt or half-written.
  // Corruption rarely hits the same block of two replicas, while a power cut often leaves it half-written on all. A
  // killed process leaves no half-written blocks.
  bool AwaitWitness(const MemberFacts& source) {
    const auto witness = std::ranges::find_if(members_, [](const MemberFacts& m) {
      return !IsPresent(m) && m.answer != Answer::kRemoved && !HasPerished(m);
    });
    if (!written_ || accept_old_ || witness == members_.end()) return false;
    call_.awaited = static_cast<size_t>(witness - members_.begin());
    return Count(IsPresent) == 1 || !source.rebooted;
  }

  // Makes the recovery wait, if need be, before it accepts blocks of `source` that fail their checksums. Even an
  // outdated retired replica may have such a block intact.
  void JudgeBadBlocks(const MemberFacts& source) {
    const bool for_member = AwaitWitness(source);
    call_.await_others = for_member || (retired_absent_ && written_ && !accept_old_ && Count(IsPresent) == 1);
    if (call_.await_others && source.torn) call_.verdict = for_member ? Verdict::kAwaitWitness : Verdict::kAwaitRetired;
  }

  // Excludes replicas that can't connect to one that stays, since no write could pass through both. Does nothing if
  // fewer than min_copies_ would remain.
  void LeaveOutPartitioned(size_t source) {
    std::vector<size_t> kept{source}, partitioned;
    for (size_t i = 0; i < members_.size(); ++i) {
      if (i == source || !Stays(i)) continue;
      (std::ranges::any_of(kept, [&](size_t other) { return ArePartitioned(i, other); }) ? partitioned : kept)
          .push_back(i);
    }
    if (kept.size() < min_copies_) return;
    for (size_t i : partitioned) call_.roles[i] = Role::kPartitioned;
  }

  const std::span<const MemberFacts> members_;
  const bool written_;
  const uint32_t min_copies_;
  const bool accept_old_;
  const bool retired_absent_;
  RollCall call_;
};

// Returns whether `m` claims to be complete although two other replicas agree with each other and have applied more
// writes. A disk that ignores syncs can keep a replica's "clean" flag and lose the writes before it.
bool HasLostWrites(const MemberFacts& m, std::span<const MemberFacts> members) {
  const auto is_ahead = [&](const MemberFacts& other) {
    return !other.suspect && other.version == m.version && other.applied > m.applied && other.digest &&
           other.digest != m.digest && std::ranges::count(members, other.digest, &MemberFacts::digest) > 1;
  };
  return !m.in_doubt && !m.verified && m.digest && m.applied > 0 && std::ranges::count_if(members, is_ahead) > 1;
}

}  // namespace

RollCall CallRoll(std::span<const MemberFacts> members, bool written, uint32_t min_copies, bool accept_old,
                  bool retired_absent) {
  std::vector<MemberFacts> judged(members.begin(), members.end());
  for (MemberFacts& m : judged) {
    if (HasLostWrites(m, members)) m.in_doubt = m.rebooted = true;
  }
  return Roll(judged, written, min_copies, accept_old, retired_absent).Call();
}

}  // namespace shoal::meta
