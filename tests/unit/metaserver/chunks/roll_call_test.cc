// Tests CallRoll, which chooses the replicas that a recovery keeps and the one that it copies from, on many
// combinations of up to four replicas. The rules here are stated independently of how CallRoll ranks replicas.
#include "metaserver/recovery/roll_call.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>

namespace shoal::meta {
namespace {

using Answer = MemberFacts::Answer;
using Members = std::vector<MemberFacts>;
using Role = RollCall::Role;
using Verdict = RollCall::Verdict;
using Trait = std::function<void(MemberFacts&)>;

bool IsFrozen(const MemberFacts& m) { return m.answer == Answer::kFrozen; }
bool Has(const MemberFacts& m) { return IsFrozen(m) && m.exists; }
bool HasJustDied(const MemberFacts& m) { return m.answer == Answer::kJustDied; }
bool MayReturn(const MemberFacts& m) {
  return HasJustDied(m) || m.answer == Answer::kAway || m.answer == Answer::kGone;
}
bool IsExpected(const MemberFacts& m) { return MayReturn(m) && m.answer != Answer::kGone; }
bool IsAbsent(const MemberFacts& m, bool written) {
  return m.answer == Answer::kBad || (written && IsFrozen(m) && !m.exists);
}
bool MissedAFence(const MemberFacts& m) { return m.lagging && m.fenced && !m.verified; }
bool IsWhole(const MemberFacts& m) { return Has(m) && !m.suspect && !m.in_doubt && !m.damaged; }
bool Any(const Members& all, bool (*is)(const MemberFacts&)) {
  for (const MemberFacts& m : all) {
    if (is(m)) return true;
  }
  return false;
}

// Checks the replica that `call` has chosen to copy from. Returns the text of the first rule that the choice breaks, or
// null.
const char* WrongSource(const Members& all, bool written, const RollCall& call) {
  const MemberFacts& source = all[call.source];
  if (!Has(source) || call.roles[call.source] != Role::kStays) return "the source has a replica, and stays";
  if (call.doubtful != (source.in_doubt || source.suspect || MissedAFence(source))) return "a doubt is told";
  const auto alike = std::ranges::count_if(all, [&](const MemberFacts& m) {
    return IsFrozen(m) && m.suspect && m.in_doubt && !m.rebooted && m.digest && m.digest == source.digest;
  });
  const bool only_times = source.in_doubt && !source.rebooted && alike > 1;
  const bool old = source.suspect ? !only_times : source.lagging && source.rebooted;
  if (call.may_be_old != old) return "the use of a replica that may be old is reported";
  if (old && std::ranges::any_of(all, [&](const MemberFacts& m) { return MayReturn(m) || IsAbsent(m, written); }))
    return "one that may be old waits for all that may return, with a server or with a disk";
  if (MissedAFence(source) && Any(all, [](const MemberFacts& m) { return IsExpected(m) && !m.lagging; }))
    return "one that lags waits for what readers may have seen";
  const bool is_alone = std::ranges::count_if(all, Has) == 1;
  if (written && (is_alone || !source.rebooted) && Any(all, MayReturn) && !call.await_others)
    return "no block is taken for torn on little evidence while a replica may return";
  if (source.in_doubt && Any(all, HasJustDied)) return "one in doubt waits for those that have just died";
  for (size_t i = 0; i < all.size(); ++i) {
    const MemberFacts& m = all[i];
    if (!Has(m)) continue;
    if (source.suspect && !m.suspect) return "a suspect replica overwrites no other";
    if (call.roles[i] == Role::kStarved || call.roles[i] == Role::kImpaired || m.suspect != source.suspect) continue;
    if (m.version > source.version) return "what an interrupted recovery has raised counts";
    if (m.version < source.version) continue;
    if (source.in_doubt && !m.in_doubt) return "one in doubt overwrites none that is sure";
    if (source.rebooted && !m.rebooted) return "one that has lost power overwrites none that has not";
    if (IsWhole(m) && !IsWhole(source)) return "a whole one is the source";
    if (IsWhole(m) && !m.failed && source.failed) return "one on a failed disk is the source only for want of others";
  }
  return nullptr;
}

const char* WrongRoles(const Members& all, bool written, uint32_t min_copies, const RollCall& call) {
  const auto staying = static_cast<size_t>(std::ranges::count(call.roles, Role::kStays));
  for (size_t i = 0; i < all.size(); ++i) {
    const MemberFacts& m = all[i];
    const bool is_source = call.verdict == Verdict::kRaise && i == call.source;
    const bool usable = IsFrozen(m) && (m.exists || !written) && (!m.failed || is_source);
    if (call.roles[i] == Role::kStays) {
      if (!usable) return "only what is frozen and usable stays";
    } else if (usable || m.answer == Answer::kStuck) {
      if (!m.starved && !m.impaired && m.partitioned == 0) return "nobody is left out without a reason";
      if (staying < min_copies) return "a live replica is left out only while min-copies stay";
    }
  }
  return nullptr;
}

const char* Wrong(const Members& all, bool written, uint32_t min_copies) {
  const RollCall call = CallRoll(all, written, min_copies);
  if (call.roles.size() != all.size()) return "each has a role";
  const MemberFacts& awaited = all[call.awaited];
  switch (call.verdict) {
    case Verdict::kRaise:
      if (const char* wrong = WrongSource(all, written, call)) return wrong;
      return WrongRoles(all, written, min_copies, call);
    case Verdict::kAwaitWitness:
      return all[call.source].torn && !Has(all[call.awaited]) ? nullptr : "only a torn block waits for a witness";
    case Verdict::kAwaitRetired: return "no retired replica is absent";
    case Verdict::kPlaceAnew:
      if (written || !call.doubtful) return "what was committed is never begun anew, and a doubt is told";
      if (Any(all, [](const MemberFacts& m) { return Has(m) && !m.starved; })) return "what is there is kept";
      if (!Any(all, [](const MemberFacts& m) { return IsFrozen(m) && !m.exists; })) return "somebody has nothing";
      if (Any(all, MayReturn) && !Any(all, [](const MemberFacts& m) { return IsFrozen(m) && !m.exists && !m.suspect; }))
        return "that a suspect server has nothing proves nothing";
      return WrongRoles(all, written, min_copies, call);
    // The remaining verdicts block the recovery. So that data stays reachable, each is allowed only if no replica is
    // usable, or if the awaited replica can resolve the problem.
    case Verdict::kStuck: return awaited.answer == Answer::kStuck ? nullptr : "it waits for one that is stuck";
    case Verdict::kNoReplica: return Any(all, Has) ? "a replica within reach is used" : nullptr;
    case Verdict::kAwaitFirstWrites:
      return HasJustDied(awaited) && !written && !Any(all, Has) ? nullptr : "only first writes are awaited so";
    case Verdict::kAwaitUnsynced:
      return HasJustDied(awaited) && all[call.source].in_doubt ? nullptr : "only a doubt is waited out";
    case Verdict::kAwaitCurrent:
      return IsExpected(awaited) && !awaited.lagging && MissedAFence(all[call.source]) ? nullptr
                                                                                       : "only a lag is waited out";
    case Verdict::kAwaitSynced:
      if (Any(all, [](const MemberFacts& m) { return Has(m) && !m.suspect && !(m.lagging && m.rebooted); }))
        return "one that is not suspect is used";
      if (awaited.failed && awaited.suspect && call.awaited != call.source) return nullptr;
      return MayReturn(awaited) || IsAbsent(awaited, written) ? nullptr : "it waits for one that may return";
  }
  return "the verdict is known";
}

// Returns the replica states to test: one for each way in which a server can fail to confirm that it has stopped
// writes, and one confirming replica for each subset of `traits`.
Members Kinds(const std::vector<Trait>& traits) {
  Members kinds;
  for (Answer answer :
       {Answer::kBad, Answer::kStuck, Answer::kJustDied, Answer::kAway, Answer::kGone, Answer::kRemoved})
    kinds.push_back({.answer = answer, .exists = false});
  kinds.push_back({.answer = Answer::kStuck, .starved = true, .exists = false});
  kinds.push_back({.answer = Answer::kAway, .lagging = true, .exists = false});
  for (size_t subset = 0; subset < size_t{1} << traits.size(); ++subset) {
    MemberFacts& m = kinds.emplace_back();
    for (size_t i = 0; i < traits.size(); ++i) {
      if (subset >> i & 1) traits[i](m);
    }
  }
  return kinds;
}

// Checks CallRoll on every sequence of `size` replicas whose states are drawn from `kinds`.
void CheckAll(const Members& kinds, size_t size) {
  std::vector<size_t> digits(size);
  Members all(size);
  for (size_t carry = 0; carry < size;) {
    for (size_t i = 0; i < size; ++i) all[i] = kinds[digits[i]];
    for (bool written : {true, false}) {
      for (uint32_t min_copies = 1; min_copies <= std::min<size_t>(size, 2); ++min_copies) {
        const char* wrong = Wrong(all, written, min_copies);
        if (!wrong) continue;
        FAIL() << wrong << ": kinds " << testing::PrintToString(digits) << ", written " << written << ", min-copies "
               << min_copies;
      }
    }
    for (carry = 0; carry < size && ++digits[carry] == kinds.size(); ++carry) digits[carry] = 0;
  }
}

const Trait kMissing = [](MemberFacts& m) { m.exists = false; };
const Trait kSuspect = [](MemberFacts& m) { m.suspect = true; };
const Trait kInDoubt = [](MemberFacts& m) { m.in_doubt = true; };
const Trait kRebooted = [](MemberFacts& m) { m.in_doubt = m.rebooted = true; };
const Trait kDamaged = [](MemberFacts& m) { m.damaged = true; };
const Trait kRestarted = [](MemberFacts& m) { m.restarted = true, m.known = false, m.digest = 7; };
const Trait kFailed = [](MemberFacts& m) { m.failed = true; };
const Trait kFull = [](MemberFacts& m) { m.full = true; };
const Trait kStarved = [](MemberFacts& m) { m.starved = true; };
const Trait kRaised = [](MemberFacts& m) { m.version = 2; };
const Trait kLagging = [](MemberFacts& m) { m.lagging = true, m.version = 0; };
const Trait kFenced = [](MemberFacts& m) { m.fenced = true; };
const Trait kVerified = [](MemberFacts& m) { m.verified = true; };
const Trait kImpaired = [](MemberFacts& m) { m.impaired = true; };
const Trait kAhead = [](MemberFacts& m) { m.applied = 9; };

TEST(RollCall, EveryLoneMember) {
  CheckAll(Kinds({kMissing, kSuspect, kInDoubt, kRebooted, kDamaged, kRestarted, kFailed, kFull, kStarved, kRaised}),
           1);
}

TEST(RollCall, EveryPair) {
  CheckAll(Kinds({kMissing, kSuspect, kInDoubt, kRebooted, kDamaged, kFailed, kStarved, kRaised}), 2);
  CheckAll(Kinds({kMissing, kSuspect, kInDoubt, kRestarted, kFull, kAhead}), 2);
}

TEST(RollCall, EveryChainOfThree) {
  CheckAll(Kinds({kMissing, kSuspect, kInDoubt, kRestarted}), 3);
  CheckAll(Kinds({kSuspect, kRebooted, kDamaged, kRaised}), 3);
  CheckAll(Kinds({kMissing, kFailed, kFull, kStarved}), 3);
  CheckAll(Kinds({kMissing, kSuspect, kInDoubt, kLagging}), 3);
  CheckAll(Kinds({kRebooted, kLagging, kFenced, kVerified}), 3);
  CheckAll(Kinds({kMissing, kSuspect, kDamaged, kImpaired}), 3);
}

TEST(RollCall, EveryChainOfFour) { CheckAll(Kinds({kSuspect, kStarved}), 4); }

TEST(RollCall, EveryWayToBeApart) {
  for (unsigned cuts = 0; cuts < 8; ++cuts) {  // bit i set: the two servers other than i can't connect to each other
    Members all(3);
    for (size_t i = 0; i < 3; ++i) {
      const size_t a = (i + 1) % 3, b = (i + 2) % 3;
      if (cuts >> i & 1) all[a].partitioned |= 1u << b, all[b].partitioned |= 1u << a;
    }
    EXPECT_STREQ(Wrong(all, true, 2), nullptr) << cuts;
    const auto staying = std::ranges::count(CallRoll(all, true, 2).roles, Role::kStays);
    EXPECT_EQ(staying, cuts == 0 || cuts == 7 ? 3 : 2) << cuts;
  }
}

TEST(RollCall, OneDoesNotOverwriteTwoThatAgreeWhereverItStands) {
  for (const Trait& all_are : {kRestarted, kSuspect, kInDoubt, kRebooted}) {
    for (size_t odd = 0; odd < 3; ++odd) {
      Members all(3, {.known = false, .digest = 7});
      std::ranges::for_each(all, all_are);
      all[odd].digest = 8;
      EXPECT_NE(CallRoll(all, true, 2).source, odd);
    }
  }
}

TEST(RollCall, OneThatOnlySeemsCleanDoesNotOverwriteTwoWithLaterWrites) {
  Members all(3, {.in_doubt = true, .rebooted = true, .known = false, .applied = 6, .digest = 7});
  all[0] = {.known = false, .applied = 4, .digest = 8};
  EXPECT_NE(CallRoll(all, true, 2).source, 0u);
  EXPECT_TRUE(CallRoll(all, true, 2).doubtful);
  // With these counts of applied writes, replica 0 must be the source: it may have unsynced writes that the other two
  // lost when they rebooted.
  for (const uint64_t applied : {0, 6, 7}) {
    all[0].applied = applied;
    EXPECT_EQ(CallRoll(all, true, 2).source, 0u) << applied;
  }
}

TEST(RollCall, TwoOldImagesDoNotOutvoteALaterCopy) {
  Members all(3, {.suspect = true, .in_doubt = true, .rebooted = true, .known = false, .applied = 1, .digest = 7});
  all[2].applied = 2;
  all[2].digest = 8;
  EXPECT_EQ(CallRoll(all, true, 2, true).source, 2u);
}

TEST(RollCall, WritesThatARestoreHasMissedCountMoreThanAHigherVersion) {
  const Members all{{.version = 65537}, {.version = 65537}, {.newer = true, .in_doubt = true, .version = 2}};
  EXPECT_EQ(CallRoll(all, true, 2).source, 2u);
}

TEST(RollCall, TwoEqualOnesThatOnlyTheirTimesAccuseDoNotWaitForEver) {
  Members all(3, {.suspect = true, .in_doubt = true, .known = false, .digest = 7});
  all[2].answer = MemberFacts::Answer::kAway;
  EXPECT_EQ(CallRoll(all, true, 2).verdict, RollCall::Verdict::kRaise);
  all[1].rebooted = true;
  EXPECT_EQ(CallRoll(all, true, 2).verdict, RollCall::Verdict::kAwaitSynced);
  all[1].rebooted = false;
  all[1].digest = 8;
  EXPECT_EQ(CallRoll(all, true, 2).verdict, RollCall::Verdict::kAwaitSynced);
}

TEST(RollCall, AnOldCopyWaitsForASuspectOnAFailedDisk) {
  const Members all{{.suspect = true}, {.suspect = true, .failed = true}};
  EXPECT_EQ(CallRoll(all, true, 2).verdict, Verdict::kAwaitSynced);
}

TEST(RollCall, AnOperatorGivesUpOnlyWhatNoServerOrDiskCanBringBack) {
  Members all{{.suspect = true}, {.exists = false}};
  EXPECT_EQ(CallRoll(all, true, 2).verdict, Verdict::kAwaitSynced);
  EXPECT_EQ(CallRoll(all, true, 2, true).verdict, Verdict::kRaise);
  all[1].disk_down = true;
  EXPECT_EQ(CallRoll(all, true, 2, true).verdict, Verdict::kAwaitSynced);
  all[1] = {.answer = Answer::kGone};
  EXPECT_EQ(CallRoll(all, true, 2, true).verdict, Verdict::kAwaitSynced);
}

TEST(RollCall, ABadBlockOfTheOnlyReplicaWaitsForARetiredOne) {
  Members all{{.in_doubt = true, .rebooted = true}};
  EXPECT_FALSE(CallRoll(all, true, 1).await_others);
  EXPECT_TRUE(CallRoll(all, true, 1, false, true).await_others);
  EXPECT_EQ(CallRoll(all, true, 1, false, true).verdict, Verdict::kRaise);
  all[0].torn = true;
  EXPECT_EQ(CallRoll(all, true, 1, false, true).verdict, Verdict::kAwaitRetired);
  EXPECT_EQ(CallRoll(all, true, 1, true, true).verdict, Verdict::kRaise) << "the operator accepts old data";
  all.push_back(all[0]);
  EXPECT_EQ(CallRoll(all, true, 1, false, true).verdict, Verdict::kRaise) << "two replicas are witnesses enough";
}

TEST(RollCall, SuspectOnesDoNotOutvoteAnother) {
  Members all(3, {.suspect = true, .known = false, .digest = 7});
  all[2] = {.in_doubt = true, .rebooted = true, .damaged = true, .known = false, .digest = 8};
  EXPECT_EQ(CallRoll(all, true, 2).source, 2u);
}

TEST(RollCall, TheOneThatHasMostIsTheSourceUnlessFullOnesWouldHaveToFollow) {
  Members all{{.applied = 6}, {.full = true, .applied = 5}, {.applied = 4}};
  EXPECT_EQ(CallRoll(all, true, 2).source, 0u);
  all[2].full = true;
  EXPECT_EQ(CallRoll(all, true, 2).source, 2u);
}

}  // namespace
}  // namespace shoal::meta
