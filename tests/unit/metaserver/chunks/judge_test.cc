// Tests JudgeCopies, which chooses the copies that a recovery keeps and the one that it trusts, on many combinations of
// up to four copies. The rules here are stated independently of how JudgeCopies ranks them.
#include "metaserver/placement/judge.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>

namespace shoal::meta {
namespace {

using Copies = std::vector<Copy>;
using Lack = CopyVerdict::Lack;
using Lag = Copy::Lag;
using Mismatch = CopyVerdict::Mismatch;
using Next = CopyVerdict::Outcome;
using Role = CopyVerdict::Role;
using Trait = std::function<void(Copy&)>;
using Where = Copy::Presence;

bool IsFrozen(const Copy& c) { return c.presence == Where::kAnswers; }
bool Has(const Copy& c) { return IsFrozen(c) && c.holds != Holds::kNothing && c.holds != Holds::kNothingSinceRestart; }
bool HasJustDied(const Copy& c) { return c.presence == Where::kJustDied; }
bool IsExpected(const Copy& c) { return HasJustDied(c) || c.presence == Where::kAway; }
bool MayReturn(const Copy& c) { return IsExpected(c) || c.presence == Where::kGone; }
bool IsAbsent(const Copy& c) {
  return c.presence == Where::kPerished || c.presence == Where::kUnusable || c.presence == Where::kDiskMissing;
}
bool IsWhole(const Copy& c) { return Has(c) && c.holds == Holds::kAll && !c.blocks.damaged; }
bool HasLostPower(const Copy& c) { return c.holds == Holds::kSynced || c.holds == Holds::kUnknown; }
bool Any(const Copies& all, bool (*is)(const Copy&)) { return std::ranges::any_of(all, is); }

// Checks the copy that `verdict` has chosen as the source. Returns the text of the first rule that the choice breaks,
// or null.
const char* WrongSource(const Copies& all, bool written, const CopyVerdict& verdict) {
  const Copy& source = all[verdict.source];
  const bool suspect = IsSuspect(source.holds), fenced = source.lag == Lag::kFenced;
  if (!Has(source) || verdict.roles[verdict.source] != Role::kStays) return "the source has a replica, and stays";
  if (verdict.doubtful != (source.holds != Holds::kAll || fenced)) return "a doubt is told";
  const auto alike = std::ranges::count_if(all, [&](const Copy& c) {
    return IsFrozen(c) && c.holds == Holds::kUnproven && c.progress.digest &&
           c.progress.digest == source.progress.digest;
  });
  const bool only_times = source.holds == Holds::kUnproven && alike > 1;
  const bool old = suspect ? !only_times : source.lag != Lag::kNone && HasLostPower(source);
  if (verdict.may_be_old != old) return "a replica that may be old is known as such";
  if (old != (verdict.outcome == Next::kNeedsConsent)) return "only the operator accepts one that may be old";
  if (old && (Any(all, MayReturn) || Any(all, IsAbsent)))
    return "one that may be old waits for all that may return, with a server or with a disk";
  if (old) return nullptr;
  if (fenced && Any(all, [](const Copy& c) { return IsExpected(c) && c.lag == Lag::kNone; }))
    return "one that lags waits for what readers may have seen";
  const bool is_alone = std::ranges::count_if(all, Has) == 1;
  if (written && (is_alone || !HasLostPower(source)) && Any(all, MayReturn) &&
      verdict.mismatch != Mismatch::kAwaitWitness)
    return "no block is taken for torn on little evidence while a replica may return";
  if (source.holds != Holds::kAll && Any(all, HasJustDied)) return "one in doubt waits for those that have just died";
  for (size_t i = 0; i < all.size(); ++i) {
    const Copy& c = all[i];
    if (!Has(c)) continue;
    if (suspect && !IsSuspect(c.holds)) return "a suspect replica overwrites no other";
    if (verdict.roles[i] == Role::kStarved || verdict.roles[i] == Role::kImpaired || IsSuspect(c.holds) != suspect)
      continue;
    if (c.progress.version > source.progress.version) return "what an interrupted recovery has raised counts";
    if (c.progress.version < source.progress.version) continue;
    if (source.holds != Holds::kAll && c.holds == Holds::kAll) return "one in doubt overwrites none that is sure";
    if (HasLostPower(source) && !HasLostPower(c)) return "one that has lost power overwrites none that has not";
    if (IsWhole(c) && !IsWhole(source)) return "a whole one is the source";
    if (IsWhole(c) && !c.fitness.failed && source.fitness.failed)
      return "one on a failed disk is the source only for want of others";
  }
  return nullptr;
}

const char* WrongRoles(const Copies& all, uint32_t min_copies, const CopyVerdict& verdict) {
  const auto staying = static_cast<size_t>(std::ranges::count(verdict.roles, Role::kStays));
  for (size_t i = 0; i < all.size(); ++i) {
    const Copy::Fitness& fitness = all[i].fitness;
    const bool is_source = verdict.outcome == Next::kRaise && i == verdict.source;
    const bool usable = IsFrozen(all[i]) && (!fitness.failed || is_source);
    if (verdict.roles[i] == Role::kStays) {
      if (!usable) return "only what is frozen and usable stays";
    } else if (usable || all[i].presence == Where::kStuck) {
      if (!fitness.starved && !fitness.impaired && fitness.partitioned == 0)
        return "nobody is left out without a reason";
      if (staying < min_copies) return "a live replica is left out only while min-copies stay";
    }
  }
  return nullptr;
}

// So that data stays within reach, a wait is allowed only if the awaited copy can supply what is lacking.
const char* WrongWait(const Copies& all, bool written, const CopyVerdict& verdict) {
  const Copy &source = all[verdict.source], &awaited = all[verdict.awaited];
  switch (verdict.lack) {
    case Lack::kAnswer: return awaited.presence == Where::kStuck ? nullptr : "it waits for one that is stuck";
    case Lack::kWitness: return source.blocks.torn && !Has(awaited) ? nullptr : "only a torn block waits for a witness";
    case Lack::kFirstWrites:
      return HasJustDied(awaited) && !written && !Any(all, Has) ? nullptr : "only first writes are awaited so";
    case Lack::kUnsyncedWrites:
      return HasJustDied(awaited) && source.holds != Holds::kAll ? nullptr : "only a doubt is waited out";
    case Lack::kSeenWrites:
      return IsExpected(awaited) && awaited.lag == Lag::kNone && source.lag == Lag::kFenced
                 ? nullptr
                 : "only a lag is waited out";
    case Lack::kSyncedWrites:
      if (Any(all,
              [](const Copy& c) { return Has(c) && !IsSuspect(c.holds) && (c.lag == Lag::kNone || !HasLostPower(c)); }))
        return "one that is not suspect is used";
      if (awaited.fitness.failed && IsSuspect(awaited.holds) && verdict.awaited != verdict.source) return nullptr;
      return MayReturn(awaited) || IsAbsent(awaited) ? nullptr : "it waits for one that may return";
  }
  return "the lack is known";
}

const char* Wrong(const Copies& all, bool written, uint32_t min_copies) {
  const CopyVerdict verdict = JudgeCopies(all, {written, min_copies});
  if (verdict.roles.size() != all.size()) return "each has a role";
  switch (verdict.outcome) {
    case Next::kNeedsConsent: return WrongSource(all, written, verdict);
    case Next::kRaise:
      if (const char* wrong = WrongSource(all, written, verdict)) return wrong;
      return WrongRoles(all, min_copies, verdict);
    case Next::kPlaceAnew:
      if (written || !verdict.doubtful) return "what was committed is never begun anew, and a doubt is told";
      if (Any(all, [](const Copy& c) { return Has(c) && !c.fitness.starved; })) return "what is there is kept";
      if (!Any(all, [](const Copy& c) { return IsFrozen(c) && !Has(c); })) return "somebody has nothing";
      return WrongRoles(all, min_copies, verdict);
    case Next::kWait: return WrongWait(all, written, verdict);
    case Next::kNoCopy: return Any(all, Has) ? "a replica within reach is used" : nullptr;
  }
  return "the outcome is known";
}

// Returns the states of a copy to test: one for each way in which it can be absent, and one answering copy for each of
// `holds` with each subset of `traits`.
Copies Kinds(const std::vector<Holds>& holds, const std::vector<Trait>& traits) {
  Copies kinds;
  for (const Where where : {Where::kStuck, Where::kPerished, Where::kUnusable, Where::kJustDied, Where::kAway,
                            Where::kGone, Where::kRemoved})
    kinds.push_back({.presence = where});
  kinds.push_back({.presence = Where::kStuck, .fitness = {.starved = true}});
  kinds.push_back({.presence = Where::kAway, .lag = Lag::kUnverified});
  for (const Holds held : holds) {
    for (size_t subset = 0; subset < size_t{1} << traits.size(); ++subset) {
      Copy& c = kinds.emplace_back(Copy{.holds = held});
      for (size_t i = 0; i < traits.size(); ++i) {
        if (subset >> i & 1) traits[i](c);
      }
    }
  }
  return kinds;
}

// Checks JudgeCopies on every sequence of `size` copies whose states are drawn from `kinds`.
void CheckAll(const Copies& kinds, size_t size) {
  std::vector<size_t> digits(size);
  Copies all(size);
  for (size_t carry = 0; carry < size;) {
    for (size_t i = 0; i < size; ++i) all[i] = kinds[digits[i]];
    for (const bool written : {true, false}) {
      // A server that has no replica of a written chunk counts as absent.
      if (written && Any(all, [](const Copy& c) { return IsFrozen(c) && !Has(c); })) continue;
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

const std::vector<Holds> kAnyHolds{Holds::kNothingSinceRestart,
                                   Holds::kNothing,
                                   Holds::kUnknown,
                                   Holds::kUnproven,
                                   Holds::kSynced,
                                   Holds::kCached,
                                   Holds::kAll};
const Trait kDamaged = [](Copy& c) { c.blocks.damaged = true; };
const Trait kTorn = [](Copy& c) { c.blocks.torn = true; };
const Trait kRestarted = [](Copy& c) { c.progress.exact = false, c.progress.digest = 7; };
const Trait kFailed = [](Copy& c) { c.fitness.failed = true; };
const Trait kFull = [](Copy& c) { c.fitness.full = true; };
const Trait kStarved = [](Copy& c) { c.fitness.starved = true; };
const Trait kImpaired = [](Copy& c) { c.fitness.impaired = true; };
const Trait kRaised = [](Copy& c) { c.progress.version = 2; };
const Trait kAhead = [](Copy& c) { c.progress.applied = 9; };
const Trait kLagging = [](Copy& c) { c.lag = Lag::kUnverified, c.progress.version = 0; };
const Trait kFenced = [](Copy& c) { c.lag = Lag::kFenced, c.progress.version = 0; };

// Returns a copy on a server that has restarted, whose checksum table has this digest.
Copy Restarted(Holds holds, uint64_t digest, uint64_t applied = 0) {
  return {.holds = holds, .progress = {.applied = applied, .exact = false, .digest = digest}};
}

CopyVerdict Judged(const Copies& all, bool accept_old = false) {
  return JudgeCopies(all, {.min_copies = 2, .accept_old = accept_old});
}

bool WaitsFor(Lack lack, const CopyVerdict& verdict) { return verdict.outcome == Next::kWait && verdict.lack == lack; }

TEST(JudgeCopies, EveryLoneCopy) {
  CheckAll(Kinds(kAnyHolds, {kDamaged, kTorn, kRestarted, kFailed, kFull, kStarved, kRaised}), 1);
}

TEST(JudgeCopies, EveryPair) {
  CheckAll(Kinds(kAnyHolds, {kDamaged, kTorn, kFailed, kStarved, kRaised}), 2);
  CheckAll(Kinds(kAnyHolds, {kRestarted, kFull, kAhead}), 2);
}

TEST(JudgeCopies, EveryChainOfThree) {
  CheckAll(Kinds(kAnyHolds, {kRestarted}), 3);
  CheckAll(Kinds({Holds::kUnknown, Holds::kSynced, Holds::kAll}, {kDamaged, kRaised}), 3);
  CheckAll(Kinds({Holds::kNothing, Holds::kAll}, {kFailed, kFull, kStarved}), 3);
  CheckAll(Kinds(kAnyHolds, {kLagging}), 3);
  CheckAll(Kinds({Holds::kSynced, Holds::kAll}, {kLagging, kFenced}), 3);
  CheckAll(Kinds({Holds::kNothing, Holds::kUnknown, Holds::kAll}, {kDamaged, kImpaired}), 3);
}

TEST(JudgeCopies, EveryChainOfFour) { CheckAll(Kinds({Holds::kUnknown, Holds::kAll}, {kStarved}), 4); }

TEST(JudgeCopies, EveryWayToBeApart) {
  for (unsigned cuts = 0; cuts < 8; ++cuts) {  // bit i set: the two servers other than i can't connect to each other
    Copies all(3);
    for (size_t i = 0; i < 3; ++i) {
      const size_t a = (i + 1) % 3, b = (i + 2) % 3;
      if (cuts >> i & 1) all[a].fitness.partitioned |= 1u << b, all[b].fitness.partitioned |= 1u << a;
    }
    EXPECT_STREQ(Wrong(all, true, 2), nullptr) << cuts;
    EXPECT_EQ(std::ranges::count(Judged(all).roles, Role::kStays), cuts == 0 || cuts == 7 ? 3 : 2) << cuts;
  }
}

TEST(JudgeCopies, OneDoesNotOverwriteTwoThatAgreeWhereverItStands) {
  for (const Holds holds : {Holds::kAll, Holds::kCached, Holds::kSynced, Holds::kUnproven, Holds::kUnknown}) {
    for (size_t odd = 0; odd < 3; ++odd) {
      Copies all(3, Restarted(holds, 7));
      all[odd].progress.digest = 8;
      EXPECT_NE(Judged(all).source, odd);
    }
  }
}

TEST(JudgeCopies, OneThatOnlySeemsCleanDoesNotOverwriteTwoWithLaterWrites) {
  Copies all(3, Restarted(Holds::kSynced, 7, 6));
  all[0] = Restarted(Holds::kAll, 8, 4);
  EXPECT_NE(Judged(all).source, 0u);
  EXPECT_TRUE(Judged(all).doubtful);
  // With these counts of applied writes, copy 0 must be the source: it may have unsynced writes that the other two lost
  // when they rebooted.
  for (const uint64_t applied : {0, 6, 7}) {
    all[0].progress.applied = applied;
    EXPECT_EQ(Judged(all).source, 0u) << applied;
  }
}

TEST(JudgeCopies, TwoOldImagesDoNotOutvoteALaterCopy) {
  Copies all(3, Restarted(Holds::kUnknown, 7, 1));
  all[2] = Restarted(Holds::kUnknown, 8, 2);
  EXPECT_EQ(Judged(all, true).source, 2u);
}

TEST(JudgeCopies, WritesThatARestoreHasMissedCountMoreThanAHigherVersion) {
  Copies all(3, {.progress = {.version = 65537}});
  all[2] = {.holds = Holds::kCached, .progress = {.newer = true, .version = 2}};
  EXPECT_EQ(Judged(all).source, 2u);
}

TEST(JudgeCopies, TwoEqualOnesThatOnlyTheirTimesAccuseDoNotWaitForEver) {
  Copies all(3, Restarted(Holds::kUnproven, 7));
  all[2] = {.presence = Where::kAway};
  EXPECT_EQ(Judged(all).outcome, Next::kRaise);
  all[1] = Restarted(Holds::kUnknown, 7);
  EXPECT_TRUE(WaitsFor(Lack::kSyncedWrites, Judged(all)));
  all[1] = Restarted(Holds::kUnproven, 8);
  EXPECT_TRUE(WaitsFor(Lack::kSyncedWrites, Judged(all)));
}

TEST(JudgeCopies, AnOldCopyWaitsForASuspectOnAFailedDisk) {
  const Copies all{{.holds = Holds::kUnknown}, {.holds = Holds::kUnknown, .fitness = {.failed = true}}};
  EXPECT_TRUE(WaitsFor(Lack::kSyncedWrites, Judged(all)));
}

TEST(JudgeCopies, AnOperatorGivesUpOnlyWhatNoServerOrDiskCanBringBack) {
  Copies all{{.holds = Holds::kUnknown}, {.presence = Where::kUnusable}};
  EXPECT_TRUE(WaitsFor(Lack::kSyncedWrites, Judged(all)));
  EXPECT_EQ(Judged(all, true).outcome, Next::kRaise);
  for (const Where where : {Where::kDiskMissing, Where::kGone}) {
    all[1].presence = where;
    EXPECT_TRUE(WaitsFor(Lack::kSyncedWrites, Judged(all, true)));
  }
}

TEST(JudgeCopies, OnlyTheOperatorAcceptsTheLastCopyIfItMayBeOld) {
  Copies all{{.holds = Holds::kUnknown}, {.presence = Where::kRemoved}};
  EXPECT_EQ(Judged(all).outcome, Next::kNeedsConsent);
  EXPECT_EQ(Judged(all, true).outcome, Next::kRaise);
  all[0].holds = Holds::kUnchanged;
  EXPECT_EQ(Judged(all).outcome, Next::kRaise);
}

TEST(JudgeCopies, ABadBlockOfTheOnlyReplicaWaitsForARetiredOne) {
  Copies all{{.holds = Holds::kSynced}};
  EXPECT_EQ(Judged(all).mismatch, Mismatch::kAccept);
  all.push_back({.presence = Where::kAway, .lag = Lag::kRetired});
  EXPECT_EQ(Judged(all).mismatch, Mismatch::kAwaitWitness);
  EXPECT_EQ(Judged(all).outcome, Next::kRaise);
  all[0].blocks.torn = true;
  EXPECT_TRUE(WaitsFor(Lack::kWitness, Judged(all)));
  EXPECT_EQ(Judged(all, true).outcome, Next::kRaise) << "the operator accepts old data";
  all.push_back(all[0]);
  EXPECT_EQ(Judged(all).outcome, Next::kRaise) << "two replicas are witnesses enough";
}

TEST(JudgeCopies, OnlyAPowerCutExplainsABlockThatFailsItsChecksum) {
  for (const size_t count : {1, 3}) {
    EXPECT_EQ(Judged(Copies(count, {.holds = Holds::kCached})).mismatch, Mismatch::kRefuse);
    EXPECT_EQ(Judged(Copies(count, {.holds = Holds::kSynced})).mismatch, Mismatch::kAccept);
  }
}

TEST(JudgeCopies, AChunkIsBegunAnewOnlyIfAPowerCutExplainsTheLossOfAllCopies) {
  Copies all(3, {.presence = Where::kPerished});
  EXPECT_EQ(JudgeCopies(all, {.fresh = true}).outcome, Next::kPlaceAnew);
  EXPECT_EQ(JudgeCopies(all, {.fresh = false}).outcome, Next::kNoCopy);
  for (const Where where : {Where::kUnusable, Where::kDiskMissing, Where::kJustDied, Where::kGone}) {
    all[1].presence = where;
    EXPECT_EQ(JudgeCopies(all, {.fresh = true}).outcome, Next::kNoCopy);
  }
}

TEST(JudgeCopies, SuspectOnesDoNotOutvoteAnother) {
  Copies all(3, Restarted(Holds::kUnproven, 7));
  all[2] = Restarted(Holds::kSynced, 8);
  all[2].blocks.damaged = true;
  EXPECT_EQ(Judged(all).source, 2u);
}

TEST(JudgeCopies, TheOneThatHasMostIsTheSourceUnlessFullOnesWouldHaveToFollow) {
  Copies all{{.progress = {.applied = 6}},
             {.fitness = {.full = true}, .progress = {.applied = 5}},
             {.progress = {.applied = 4}}};
  EXPECT_EQ(Judged(all).source, 0u);
  all[2].fitness.full = true;
  EXPECT_EQ(Judged(all).source, 2u);
}

}  // namespace
}  // namespace shoal::meta
