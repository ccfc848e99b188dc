// Tests the pure functions of storage policies: which policies are refused, whether a chunk must be converted or moved,
// and which servers get its new replicas or parts.
#include <gtest/gtest.h>

#include "common/base/limits.h"
#include "metaserver/policy/change.h"
#include "metaserver/policy/eviction.h"
#include "metaserver/policy/tally.h"
#include "metaserver/policy/targets.h"
#include "metaserver/txn/fields.h"

namespace shoal::meta {
namespace {

class PolicyTest : public testing::Test {
 protected:
  PolicyTest() {
    Machines(6);
    Want(4, 2);
    Stored({});
  }
  void Machines(uint32_t count, uint32_t racks = 1) {
    servers_.clear();
    for (uint32_t i = 1; i <= count; ++i)
      servers_.push_back({{ServerId(i), std::to_string(i % racks), std::to_string(i)}});
  }
  void Want(uint32_t k, uint32_t m) {
    policy_.set_k(k);
    policy_.set_m(m);
  }
  // Resets `chunk_` to one that is erasure-coded as `shape` or, for an empty shape, has three replicas. They are on the
  // servers 1, 2, 3 and so on.
  void Stored(Shape shape) {
    chunk_.Clear();
    chunk_.set_written(true);
    chunk_.set_copies(3);
    chunk_.set_policy(1);
    if (shape) chunk_.mutable_coding()->set_k(shape.k);
    if (shape) chunk_.mutable_coding()->set_m(shape.m);
    for (uint32_t i = 1; i <= (shape ? shape.parts() : 3); ++i)
      (shape ? chunk_.add_parts() : chunk_.add_replicas())->set_server(i);
  }
  Verdict Judged() const { return JudgeChunk(Fleet(servers_), policy_, chunk_, facts_); }
  std::string Next() const {
    const Verdict verdict = Judged();
    if (verdict.state == Verdict::kWait) return pb::PolicyWait::Reason_Name(verdict.reason);
    if (verdict.state == Verdict::kConvert) return verdict.next ? verdict.next.ToString() : "copies";
    return verdict.state == Verdict::kMove ? "moves" : "stays";
  }
  testing::AssertionResult IsRefused(const std::string& words) const {
    const Status fits = CheckPolicyFits(Fleet(servers_), policy_, 3);
    if (!fits && fits.error().message.contains(words)) return testing::AssertionSuccess();
    return testing::AssertionFailure() << (fits ? "accepted" : fits.error().message);
  }
  // Chooses the servers for converting `chunk_`, when the servers with ids up to `full` have no free space.
  ConversionTargets Targets(uint32_t full, const std::set<ServerId>& busy = {}) {
    std::vector<PlacementCandidate> candidates;
    for (const Fleet::Server& one : servers_) {
      const uint64_t free = one.site.server.value <= full ? 0 : 1 << 30;
      candidates.push_back({one.site.server, one.site.rack, one.site.host, 1 << 30, free, free});
    }
    return ChooseConversionTargets(Fleet(servers_), candidates, busy, "", chunk_, Judged(), rng_);
  }

  std::vector<Fleet::Server> servers_;
  pb::PolicyRecord policy_;
  pb::ChunkRecord chunk_;
  ChunkFacts facts_{.bytes = kChunkSize, .cold = true};
  std::mt19937_64 rng_;
};

TEST_F(PolicyTest, TheCodeWidensWithTheMachines) {
  uint32_t machines = 3;
  for (const char* next : {"TOO_FEW_MACHINES", "2+2", "3+2", "4+2", "stays"}) {
    Machines(machines++);
    EXPECT_EQ(Next(), next);
    Stored(Judged().next);
  }
}

TEST_F(PolicyTest, HotAndSmallChunksStayCopies) {
  facts_.bytes = kMinCodedBytes - 1;
  EXPECT_EQ(Judged().state, Verdict::kSmall);
  facts_ = {.bytes = kChunkSize};
  EXPECT_EQ(Judged().state, Verdict::kHot);
  EXPECT_EQ(DataBytes(chunk_, 100), 100u) << "its writer did not tell its blocks";
}

TEST_F(PolicyTest, AMachineThatIsAwayChangesNoShapeUntilItStopsCounting) {
  servers_[5].live = servers_[5].takes = false;
  EXPECT_EQ(Next(), "SERVERS_AWAY");
  Stored({4, 2});
  EXPECT_EQ(Next(), "stays");
  size_t left = 6;
  for (const char* next : {"3+2", "2+2", "copies"}) {
    servers_[--left].site.counts = false;
    EXPECT_EQ(Next(), next);
    EXPECT_TRUE(Judged().urgent);
  }
  servers_[0].room = 0;
  EXPECT_EQ(Next(), "NO_ROOM");
}

TEST_F(PolicyTest, NeitherALabelNorARestoreThaws) {
  Stored({4, 2});
  servers_[0].site.rack = "the first to be labelled";
  EXPECT_EQ(Next(), "TOO_FEW_MACHINES");
  Machines(6);
  Want(0, 0);
  EXPECT_EQ(Next(), "copies");
  chunk_.set_policy(0);
  EXPECT_EQ(Next(), "stays");
}

TEST_F(PolicyTest, PartsThatTurnOutToShareMachinesAreThawed) {
  Stored({4, 2});
  for (size_t i = 3; i < 6; ++i) servers_[i].site.host = servers_[i - 3].site.host;
  EXPECT_EQ(Next(), "copies");
}

TEST_F(PolicyTest, AReplayDoesNotDependOnWhichPartsAreLive) {
  pb::OpenResponse first, again;
  first.add_extents()->add_parts()->set_live(true);
  again.add_extents()->add_parts();
  ClearIncidental(&first);
  ClearIncidental(&again);
  EXPECT_EQ(first.SerializeAsString(), again.SerializeAsString());
}

TEST_F(PolicyTest, MoreCopiesThanTheCodeIsWorthWin) {
  chunk_.set_copies(4);
  EXPECT_EQ(Next(), "LESS_SAFE");
  Stored({4, 2});
  chunk_.set_copies(4);
  EXPECT_EQ(Next(), "copies");
}

TEST_F(PolicyTest, SharedChunksGetNoLessSafe) {
  Machines(6, 2);
  policy_.set_less_safe(true);
  EXPECT_EQ(Next(), "4+2");
  facts_.shared = true;
  EXPECT_EQ(Next(), "2+2") << "it must still survive a rack's loss";
  Machines(6);
  Want(4, 1);
  EXPECT_EQ(Next(), "LESS_SAFE");
  Stored({3, 3});
  Want(0, 0);
  EXPECT_EQ(Next(), "LESS_SAFE");
  servers_[0].site.counts = false;
  EXPECT_EQ(Next(), "2+3");
}

TEST_F(PolicyTest, OnlyAConversionLiftsTheRuleForRacks) {
  Machines(7, 3);
  policy_.set_less_safe(true);
  Stored({4, 2});
  EXPECT_EQ(Next(), "stays");
  servers_[1].site.counts = false;
  EXPECT_EQ(Next(), "4+2");
  facts_.shared = true;
  EXPECT_EQ(Next(), "3+2");
}

// For any policy and cluster, a chunk that has just been converted must not need another conversion.
TEST_F(PolicyTest, NoChunkIsConvertedBackAndForth) {
  const auto below = [&](size_t bound) { return static_cast<uint32_t>(rng_() % bound); };
  const auto any_shape = [&] { return below(4) ? Shape{kDataWidths[below(5)], 1 + below(3)} : Shape(); };
  for (int round = 0; round < 1000; ++round) {
    Machines(12, 1 + below(4));
    for (uint32_t i = below(16); i > 0; --i) servers_[below(12)].site.counts = false;
    const Shape wanted = any_shape();
    Want(wanted.k, wanted.m);
    policy_.set_less_safe(wanted && below(2));
    facts_.shared = below(2);
    const uint32_t copies = 1 + below(4);
    Stored(any_shape());
    chunk_.set_copies(copies);
    const Verdict verdict = Judged();
    if (verdict.state != Verdict::kConvert) continue;
    const std::vector<ServerId> targets = Targets(0).servers;
    ASSERT_FALSE(targets.empty()) << round;
    Stored(verdict.next);
    chunk_.set_copies(copies);
    auto* pieces = verdict.next ? chunk_.mutable_parts() : chunk_.mutable_replicas();
    pieces->Clear();
    for (ServerId server : targets) pieces->Add()->set_server(server.value);
    ASSERT_NE(Judged().state, Verdict::kConvert)
        << verdict.shape.ToString() << " to " << verdict.next.ToString() << " to " << Next();
  }
}

TEST_F(PolicyTest, CopiesMoveAsFarAsTheirClassCanHoldThem) {
  Want(0, 0);
  policy_.set_cold("hdd");
  EXPECT_TRUE(IsRefused("shoal class SERVER hdd"));
  servers_[0].site.storage_class = servers_[1].site.storage_class = "hdd";
  EXPECT_TRUE(IsRefused("--copies 2"));
  EXPECT_EQ(Next(), "TOO_FEW_MACHINES");
  servers_[5].site.storage_class = "hdd";
  EXPECT_EQ(Next(), "moves");
  servers_[5].room = 0;
  EXPECT_EQ(Next(), "NO_ROOM");
}

TEST_F(PolicyTest, RefusalsSayWhatWouldWork) {
  Machines(3);
  EXPECT_TRUE(IsRefused("add 1 machine, or use --code 2+1 --less-safe"));
  Machines(6);
  servers_[0].site.rack = "other";
  EXPECT_TRUE(IsRefused("more racks"));
  Machines(6);
  Want(4, 1);
  EXPECT_TRUE(IsRefused("use --code 4+2"));
}

TEST_F(PolicyTest, LessSafeIsNotCarriedOverToAnotherCode) {
  policy_.set_less_safe(true);
  pb::PolicyChange change;
  change.set_after_ns(5);
  EXPECT_TRUE(ChangePolicy(policy_, change)->less_safe());
  change.set_k(2);
  change.set_m(1);
  EXPECT_FALSE(ChangePolicy(policy_, change)->less_safe());
}

TEST_F(PolicyTest, OnlyWhatFreesSpaceUsesTheReserve) {
  EXPECT_FALSE(Targets(0, {ServerId(1)}).use_reserve);
  EXPECT_TRUE(Targets(6).use_reserve);
  EXPECT_EQ(Targets(6).servers.size(), 6u);
  Stored({4, 2});
  Want(2, 2);
  EXPECT_TRUE(Targets(3).servers.empty());
  Want(0, 0);
  EXPECT_TRUE(Targets(4).servers.empty());
}

TEST_F(PolicyTest, TimeIsLeftOnlyForWhatDoesNotWait) {
  PolicyTally tally;
  tally.Add(Judged());
  PolicyOutlook outlook;
  outlook.convert_speed = 1 << 20;
  pb::PolicyOverview running, paused;
  tally.Fill(outlook, &running);
  EXPECT_EQ(running.seconds_left(), 3 * 64 / 6u);
  outlook.conversions = WaitExplanation{pb::PolicyWait::PAUSED, "", ""};
  tally.Fill(outlook, &paused);
  EXPECT_FALSE(paused.has_seconds_left());
  EXPECT_EQ(paused.left_chunks(), 1u);
  EXPECT_EQ(paused.waits_size(), 1);
}

TEST(ChangePolicy, KeepSmallNeedsAHotClassAndGoesWithIt) {
  pb::PolicyChange change;
  change.set_cold("hdd");
  change.set_keep_small(1 << 20);
  EXPECT_FALSE(ChangePolicy({}, change));
  change.set_hot("ssd");
  const pb::PolicyRecord tier = ChangePolicy({}, change).value();
  EXPECT_EQ(tier.keep_small(), 1u << 20);
  change.set_keep_small(kChunkSize / 2 + 1);
  EXPECT_FALSE(ChangePolicy(tier, change));
  change.set_keep_small(0);
  EXPECT_FALSE(IsSamePolicy(ChangePolicy(tier, change).value(), tier));

  change.Clear();
  change.set_after_ns(1);
  EXPECT_EQ(ChangePolicy(tier, change).value().keep_small(), 1u << 20);
  change.set_hot("");
  EXPECT_EQ(ChangePolicy(tier, change).value().keep_small(), 0u);
}

// Sets up three servers with SSDs (1 to 3) and one with a spinning disk (4). `chunk_` has the full chunk size, is an
// hour old, and has its replicas on the SSDs.
class SsdTier : public testing::Test {
 protected:
  static constexpr int64_t kMinute = kYoungestEvicted.count(), kHour = 60 * kMinute, kNow = 1000 * kHour;
  static constexpr uint32_t kTier = 1, kPlain = 2, kSmallBlocks = (1 << 20) / kBlockSize;

  SsdTier() {
    pb::PolicyRecord policy;
    policy.set_hot("ssd");
    policy.set_cold("hdd");
    policy.set_after_ns(24 * kHour);
    table_.Follow(PolicyKey(kPlain), &policy);
    policy.set_keep_small(1 << 20);
    table_.Follow(PolicyKey(kTier), &policy);
    for (uint32_t id = 1; id <= 4; ++id) {
      pb::ServerRecord server;
      server.set_storage_class("ssd");
      if (id == 4) server.set_class_label("hdd");
      else chunk_.add_replicas()->set_server(id);
      table_.Follow(ServerKey(ServerId(id)), &server);
    }
    chunk_.set_policy(kTier);
    chunk_.set_copies(3);
    chunk_.set_written(true);
    chunk_.set_blocks(kChunkSize / kBlockSize);
    chunk_.set_created_ns(kNow - kHour);
  }
  void EvictUntil(int64_t until_ns) {
    pb::BalanceRecord record;
    record.add_evictions()->set_storage_class("ssd");
    record.mutable_evictions(0)->set_until_ns(until_ns);
    table_.Follow(BalanceKey(), &record);
  }
  const std::string& Class() const { return table_.ClassOf(chunk_, kNow); }
  HotClass Count() const {
    HotClasses classes;
    CountInHotClass(table_, chunk_, DataBytes(chunk_, 0), kNow, &classes);
    return classes.at("ssd");
  }
  // Returns a class with one 100 MiB machine for each entry of `used_mib`, with that many MiB used.
  static Fleet::Class Ssds(const std::vector<uint64_t>& used_mib) {
    Fleet::Class ssds;
    for (uint32_t i = 0; i < used_mib.size(); ++i) {
      ssds.servers.push_back(
          {.site = {ServerId(i + 1), "", std::to_string(i)}, .capacity = 100 << 20, .used = used_mib[i] << 20});
    }
    return ssds;
  }
  bool IsFull(const std::vector<uint64_t>& used_mib, Counted counted = Counted::kStaying) const {
    return IsTooFull(Ssds(used_mib), Count(), counted);
  }

  PolicyTable table_;
  pb::ChunkRecord chunk_;
};

TEST_F(SsdTier, ASmallFileStaysAtAnyAge) {
  EvictUntil(kNow);
  chunk_.set_created_ns(1);
  chunk_.set_blocks(kSmallBlocks);
  EXPECT_TRUE(table_.IsKeptSmall(chunk_));
  EXPECT_FALSE(table_.IsCold(chunk_, kNow));
  EXPECT_EQ(Class(), "ssd");
  chunk_.set_blocks(kSmallBlocks + 1);
  EXPECT_EQ(Class(), "hdd");
  chunk_.clear_blocks();
  EXPECT_EQ(Class(), "hdd") << "its size is not known";
  chunk_.set_blocks(1);
  chunk_.set_index(1);
  EXPECT_EQ(Class(), "hdd") << "it is the end of a large file";
}

TEST_F(SsdTier, EvictionTakesOldChunksAndMakesNoneCold) {
  EvictUntil(kNow - kHour - 1);
  EXPECT_EQ(Class(), "ssd");
  EvictUntil(kNow - kHour);
  EXPECT_TRUE(table_.IsEvicted(chunk_, kNow));
  EXPECT_EQ(Class(), "hdd");
  EXPECT_FALSE(table_.IsCold(chunk_, kNow));
  EvictUntil(kNow + kHour);  // a cutoff in the future, as a wrong clock could set it
  chunk_.set_changed_ns(kNow - kMinute + 1);
  EXPECT_EQ(Class(), "ssd") << "it may still be being written";
}

TEST_F(SsdTier, OnlySmallFilesMoveUp) {
  chunk_.mutable_replicas(2)->set_server(4);
  EXPECT_EQ(Class(), "hdd");
  chunk_.set_policy(kPlain);
  EXPECT_EQ(Class(), "ssd");
  chunk_.set_policy(kTier);
  chunk_.set_blocks(1);
  EXPECT_EQ(Class(), "ssd");
}

TEST_F(SsdTier, AnEvictionStopsOnceThereIsRoom) {
  constexpr int64_t kChunks = 23'040;  // of one block each: 90 MiB on each server
  HotClasses classes;
  for (int64_t i = 0; i < kChunks; ++i) {
    chunk_.set_created_ns(kNow - kHour + i * 7919 % kChunks);
    CountInHotClass(table_, chunk_, kBlockSize, kNow, &classes);
  }
  const int64_t evicted = NextEviction(Ssds({90, 90, 90}), classes.at("ssd"), kNow).value() - (kNow - kHour);
  EXPECT_NEAR(static_cast<double>(evicted), kChunks * 15.0 / 90, kChunks / 100.0);
}

TEST_F(SsdTier, StrayCopiesOfAnArchiveEvictNothing) {
  pb::PolicyRecord archive;
  archive.set_hot("hdd");
  archive.set_cold("hdd");
  table_.Follow(PolicyKey(9), &archive);
  chunk_.set_policy(9);
  EXPECT_FALSE(IsFull({91, 91, 91}));
  chunk_.mutable_retired()->Swap(chunk_.mutable_replicas());
  EXPECT_FALSE(IsFull({91, 91, 91})) << "they are about to be deleted";
}

TEST_F(SsdTier, OnlyChunksThatAreAMinuteOldAreEvicted) {
  const Fleet::Class full = Ssds({90, 90, 90});
  chunk_.set_changed_ns(kNow - kMinute);
  EvictUntil(NextEviction(full, Count(), kNow).value());
  EXPECT_EQ(Class(), "hdd");
  EXPECT_EQ(NextEviction(full, Count(), kNow), std::nullopt) << "nothing is left";
  chunk_.set_changed_ns(kNow - kMinute + 1);
  EXPECT_EQ(NextEviction(full, Count(), kNow), std::nullopt) << "it is too young";
}

TEST_F(SsdTier, OneFullSsdIsTooManyIfEachChunkNeedsIt) {
  EXPECT_FALSE(IsFull({80, 80, 80}));
  EXPECT_TRUE(IsFull({81, 20, 20}));
  EXPECT_FALSE(IsFull({81, 20, 20, 20}));
  EXPECT_TRUE(IsFull({100, 80, 80, 80}));
}

TEST_F(SsdTier, WhatWaitsForItsMoveEvictsNothingMore) {
  EvictUntil(kNow - kHour);
  EXPECT_TRUE(IsFull({90, 90, 90}, Counted::kAll));
  EXPECT_FALSE(IsFull({90, 90, 90}));
  EXPECT_FALSE(IsFull({90, 90, 90}, Counted::kSmallFiles));
}

}  // namespace
}  // namespace shoal::meta
