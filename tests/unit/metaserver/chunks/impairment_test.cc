// Tests how the metaserver decides from network probes and disk latencies that a running chunkserver is unusable
// (impaired).
#include "metaserver/registry/impairment.h"

#include <gtest/gtest.h>

#include <bit>
#include <vector>

namespace shoal::meta {
namespace {

// The probe results of servers 1 to n, each probed by all the others and by the metaserver, which has id 0.
struct ProbedMesh {
  explicit ProbedMesh(uint32_t n, Duration time = 1ms) {
    for (uint32_t to = 1; to <= n; ++to) {
      servers[ServerId(to)].has_peers = n > 1;
      for (uint32_t from = 0; from <= n; ++from) {
        if (from != to) links.push_back({.from = ServerId(from), .to = ServerId(to), .time = time, .round_trip = 1ms});
      }
    }
  }

  void Break(ServerId server, Impairment how) {
    if (how == Impairment::kSlowDisk) {
      servers[server].disk_time = 2s;
      servers[server].disk_stays_slow = true;
    }
    for (LinkFacts& link : links) {
      const bool in = link.to == server, out = link.from == server;
      if ((how == Impairment::kUnreachable && in) || (how == Impairment::kNoOutbound && out))
        link.failure = Impairment::kUnreachable;
      if (how == Impairment::kLargePacketsLost && (in || out)) link.failure = how;
      if (how == Impairment::kSlowLink && (in || out)) link.time = 1500ms;
    }
  }

  ServerVerdict Of(uint32_t server) const { return JudgeServers(servers, links).at(ServerId(server)); }

  std::map<ServerId, ServerFacts> servers;
  std::vector<LinkFacts> links;
};

constexpr Impairment kImpairments[] = {Impairment::kUnreachable, Impairment::kLargePacketsLost, Impairment::kNoOutbound,
                                       Impairment::kSlowLink, Impairment::kSlowDisk};

// Breaks some of `n` servers in the way `how`, and checks which are judged impaired. Bit i of `broken` stands for
// server i + 1.
void CheckBrokenSet(uint32_t n, uint32_t broken, Impairment how) {
  SCOPED_TRACE(testing::Message() << n << " servers, set " << broken << ", " << WordOf(how));
  ProbedMesh mesh(n);
  for (uint32_t i = 0; i < n; ++i) {
    if (broken >> i & 1) mesh.Break(ServerId(i + 1), how);
  }
  const auto count = static_cast<uint32_t>(std::popcount(broken));
  const bool slow = how == Impairment::kSlowLink || how == Impairment::kSlowDisk;
  for (const auto& [id, verdict] : JudgeServers(mesh.servers, mesh.links)) {
    if ((broken >> (id.value - 1) & 1) == 0 || count == n) {
      EXPECT_EQ(verdict.impairment, Impairment::kNone);
    } else if (n - count >= 2 && (count == 1 || !slow)) {
      EXPECT_EQ(verdict.impairment, how);
    }
  }
}

TEST(JudgeServers, BlamesTheBrokenOnesAndNobodyForAFaultOfAll) {
  for (const Impairment how : kImpairments) {
    for (uint32_t n = 1; n <= 6; ++n) {
      for (uint32_t broken = 0; broken < 1u << n; ++broken) CheckBrokenSet(n, broken, how);
    }
  }
}

TEST(JudgeServers, EveryPatternOfFailedLinks) {
  ProbedMesh mesh(3);
  for (uint32_t pattern = 0; pattern < 1u << mesh.links.size(); ++pattern) {
    // For each server, bit masks of the peers with which it has a failed link, and of the peers that can reach it.
    std::map<ServerId, uint32_t> witnesses, reached_by;
    for (size_t i = 0; i < mesh.links.size(); ++i) {
      LinkFacts& link = mesh.links[i];
      const uint32_t fails = pattern >> i & 1;
      link.failure = fails ? Impairment::kUnreachable : Impairment::kNone;
      witnesses[link.to] |= fails << link.from.value;
      witnesses[link.from] |= fails << link.to.value;
      reached_by[link.to] |= (1 - fails) << link.from.value;
    }
    int working = 0;
    for (const auto& [id, verdict] : JudgeServers(mesh.servers, mesh.links)) {
      working += verdict.impairment == Impairment::kNone;
      EXPECT_TRUE(verdict.impairment == Impairment::kNone || std::popcount(witnesses[id]) >= 2) << pattern;
      EXPECT_EQ(verdict.confirmed, std::popcount(reached_by[id]) >= 2) << pattern;
    }
    EXPECT_GT(working, 0) << pattern;
  }
}

TEST(JudgeServers, TheSlowestOfABusyClusterStays) {
  ProbedMesh mesh(5, 200ms);
  for (auto& [id, facts] : mesh.servers) facts.disk_time = 600ms;
  mesh.Break(ServerId(1), Impairment::kSlowLink);
  mesh.Break(ServerId(1), Impairment::kSlowDisk);
  EXPECT_EQ(mesh.Of(1).impairment, Impairment::kNone);
}

TEST(JudgeServers, TwoSlowDisksStandOutBesideThreeFastOnes) {
  for (uint32_t servers = 3; servers <= 8; ++servers) {
    for (uint32_t slow = 2; slow <= 3; ++slow) {
      ProbedMesh mesh(servers);
      for (uint32_t id = 1; id <= slow; ++id) mesh.Break(ServerId(id), Impairment::kSlowDisk);
      EXPECT_EQ(mesh.Of(1).impairment == Impairment::kSlowDisk, slow == 2 && servers >= 5) << slow << " of " << servers;
    }
  }
}

TEST(JudgeServers, DisksAreComparedWithinTheirClass) {
  ProbedMesh mesh(6);
  for (uint32_t id = 1; id <= 2; ++id) mesh.Break(ServerId(id), Impairment::kSlowDisk);
  ASSERT_EQ(mesh.Of(1).impairment, Impairment::kSlowDisk) << "without classes";
  for (auto& [id, facts] : mesh.servers) facts.storage_class = id.value <= 3 ? "hdd" : "ssd";
  EXPECT_EQ(mesh.Of(1).impairment, Impairment::kNone) << "idle SSDs say nothing about busy spinning disks";
  mesh.servers[ServerId(2)] = mesh.servers[ServerId(3)];
  EXPECT_EQ(mesh.Of(1).impairment, Impairment::kSlowDisk) << "the other spinning disks are fast";
}

TEST(JudgeServers, OnlyDisksThatAreKnownToBeFastShowThatOneIsSlow) {
  ProbedMesh mesh(5);
  for (auto& [id, facts] : mesh.servers) facts = {.disk_time = 900ms, .disk_is_loaded = true};
  mesh.servers[ServerId(1)] = {.disk_time = 5200ms, .disk_stays_slow = true};
  EXPECT_EQ(mesh.Of(1).impairment, Impairment::kNone);
}

TEST(JudgeServers, MeasuresTheBandwidthOfALaggingServerButNotOfADistantOne) {
  for (const Duration round_trip : {1ms, 50ms}) {
    ProbedMesh mesh(4);
    for (LinkFacts& link : mesh.links) {
      if (link.to == ServerId(1)) link = {.from = link.from, .to = link.to, .time = 150ms, .round_trip = round_trip};
    }
    EXPECT_EQ(mesh.Of(1).needs_bulk, round_trip == 1ms);
    EXPECT_EQ(mesh.Of(1).impairment, Impairment::kNone);
  }
}

TEST(JudgeServers, TheMetaserverAloneConfirmsOnlyAServerWithoutPeers) {
  ProbedMesh mesh(3);
  std::erase_if(mesh.links, [](const LinkFacts& link) { return link.from != kMetaserverProbe; });
  EXPECT_FALSE(mesh.Of(1).confirmed);
  mesh.servers[ServerId(1)].has_peers = false;
  EXPECT_TRUE(mesh.Of(1).confirmed);
}

TEST(ShallSuspend, AllCombinations) {
  for (uint32_t bits = 0; bits < 32; ++bits) {
    auto bit = [bits](int i) { return (bits >> i & 1) != 0; };
    const SuspensionFacts facts{bit(0), bit(1), bit(2), bit(3), bit(4)};
    const bool harms = !facts.enough_others || (facts.needed && (facts.other_awaited || !facts.disk_hangs));
    EXPECT_EQ(ShallSuspend(facts), (facts.impaired || facts.disk_hangs) && !harms) << bits;
  }
}

TEST(Probation, GrowsWithEachRelapseAndIsForgotten) {
  Probation probation;
  BootTime now = 1h;
  auto fail_and_heal = [&] {
    probation.Update({.impairment = Impairment::kUnreachable}, now);
    probation.Update({}, now += 1h);  // an hour without probe results must not count as healthy time
    const BootTime healed = now + 1s;
    while (probation.impairment() != Impairment::kNone) probation.Update({.confirmed = true}, now += 1s);
    return (now - healed) / 1s;
  };
  for (const int seconds : {5, 20, 80, 300, 300}) EXPECT_EQ(fail_and_heal(), seconds);
  now += 10min;
  EXPECT_EQ(fail_and_heal(), 5);
}

}  // namespace
}  // namespace shoal::meta
