#include "metaserver/placement/redundancy.h"

#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <vector>

namespace shoal::meta {
namespace {

using ReplicaSet = std::vector<ReplicaFacts>;

pb::ChunkRecord RecordWith(size_t replicas, uint32_t copies) {
  pb::ChunkRecord record;
  record.set_copies(copies);
  for (size_t i = 0; i < replicas; ++i) record.add_replicas()->set_instance(i);
  return record;
}

Redundancy RedundancyOfSet(const ReplicaSet& replicas, uint32_t copies) {
  return {RecordWith(replicas.size(), copies), [&](const pb::ReplicaRecord& r) { return replicas[r.instance()]; }};
}

// Calls `check` for every combination of states of up to four replicas, ignoring their order, and for one to four
// wanted copies.
void ForAllSmallChunks(const std::function<void(const ReplicaSet&, uint32_t)>& check, ReplicaSet replicas = {},
                       int first_kind = 0) {
  std::string name = "presence/integrity:";
  for (ReplicaFacts r : replicas) {
    name += " " + std::to_string(static_cast<int>(r.presence)) + "/" + std::to_string(static_cast<int>(r.integrity));
  }
  for (uint32_t copies = 1; copies <= 4 && !testing::Test::HasFailure(); ++copies) {
    SCOPED_TRACE(name + ", wanted: " + std::to_string(copies));
    check(replicas, copies);
  }
  if (replicas.size() == 4) return;
  replicas.emplace_back();
  for (int kind = first_kind; kind < 5 * 3; ++kind) {
    replicas.back() = {static_cast<Presence>(kind / 3), static_cast<Integrity>(kind % 3)};
    ForAllSmallChunks(check, replicas, kind);
  }
}

TEST(RedundancyTest, EachAnswerFollowsItsDefinition) {
  ForAllSmallChunks([](const ReplicaSet& replicas, uint32_t copies) {
    uint32_t good = 0, expected = 0, remaining = 0;
    bool readable = false, recoverable = false, awaited = false, any_dead = false, any_gone = false;
    for (const auto [presence, integrity] : replicas) {
      const bool live = presence == Presence::kLive, usable = integrity != Integrity::kBad;
      const bool dead = !live && presence != Presence::kSuspect;
      const bool gone = presence == Presence::kGone || presence == Presence::kRemoved;
      good += live && integrity == Integrity::kGood;
      expected += usable && !gone;
      remaining += usable && presence != Presence::kRemoved;
      readable |= usable && live;
      recoverable |= usable && !dead;
      awaited |= !live && !gone;
      any_dead |= dead;
      any_gone |= gone;
    }
    const Redundancy r = RedundancyOfSet(replicas, copies);
    EXPECT_EQ(r.good(), good);
    EXPECT_EQ(r.expected(), expected);
    EXPECT_EQ(r.remaining(), remaining);
    EXPECT_EQ(r.readable(), readable);
    EXPECT_EQ(r.recoverable(), recoverable);
    EXPECT_EQ(r.awaits_server(), awaited);
    EXPECT_EQ(r.missing(), copies > expected ? copies - expected : 0);
    EXPECT_EQ(r.surplus(), replicas.size() > copies ? replicas.size() - copies : 0);
    EXPECT_EQ(r.next_copy_displaces(), any_gone && expected + 1 >= copies);
    for (uint32_t min_copies = 1; min_copies <= copies; ++min_copies) {
      using enum Redundancy::Writable;
      EXPECT_EQ(r.writable(min_copies), any_dead ? kAfterRecovery : replicas.size() < min_copies ? kAfterRepair : kYes);
    }
  });
}

TEST(RedundancyTest, AReplicaMayGoExactlyIfEnoughGoodOnesStayAndNoServerIsSuspect) {
  ForAllSmallChunks([](const ReplicaSet& replicas, uint32_t copies) {
    const Redundancy r = RedundancyOfSet(replicas, copies);
    const bool suspect = std::ranges::count(replicas, Presence::kSuspect, &ReplicaFacts::presence) > 0;
    bool any = false;
    for (size_t i = 0; i < replicas.size(); ++i) {
      ReplicaSet others = replicas;
      others.erase(others.begin() + static_cast<std::ptrdiff_t>(i));
      EXPECT_EQ(r.MayGo(replicas[i]), !suspect && RedundancyOfSet(others, copies).good() >= copies) << i;
      any |= r.MayGo(replicas[i]);
    }
    EXPECT_EQ(r.trimmable(), any);
  });
}

TEST(RedundancyTest, AsRecordedTakesAllForGood) {
  const Redundancy few = Redundancy::AsRecorded(RecordWith(1, 3)), many = Redundancy::AsRecorded(RecordWith(5, 3));
  EXPECT_EQ(few.good(), 1u);
  EXPECT_EQ(few.missing(), 2u);
  EXPECT_EQ(few.surplus(), 0u);
  EXPECT_EQ(many.missing(), 0u);
  EXPECT_EQ(many.surplus(), 2u);
}

TEST(RedundancyTest, TheLastCopyIsNeverSurplus) {
  const Redundancy r = Redundancy::AsRecorded(RecordWith(1, 0));
  EXPECT_EQ(r.wanted(), 1u);
  EXPECT_FALSE(r.MayGo({}));
}

}  // namespace
}  // namespace shoal::meta
