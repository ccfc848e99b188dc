// Tests the scan for chunks to erasure-code when it finds more of them than fit in one page of results.
#include "metaserver/policy/backlog.h"

#include <gtest/gtest.h>
#include <leveldb/db.h>

#include "metaserver/db/state_db.h"
#include "tests/support/temp_dir.h"

namespace shoal::meta {
namespace {

// Sets up a database in which chunks 1 to 10 are due for conversion to a 4+2 erasure code.
class SweepPages : public testing::Test {
 protected:
  using Numbers = std::vector<uint64_t>;
  static constexpr size_t kPage = 3;

  void SetUp() override {
    state_ = StateDb::Open(top_.path() + "/db", StateDb::Mode::kNew).value();
    std::vector<Fleet::Server> servers;
    for (uint32_t i = 1; i <= 6; ++i) servers.push_back({{ServerId(i), "", std::to_string(i)}});
    context_.fleet = Fleet(servers);
    pb::PolicyRecord policy;
    policy.set_k(4);
    policy.set_m(2);
    context_.policies.Follow(PolicyKey(1), &policy);
    context_.now_ns = 1000;
    for (uint64_t id = 1; id <= 10; ++id) Put(id, 999);
  }
  void Put(uint64_t id, int64_t changed_ns) {
    pb::ChunkRecord chunk;
    chunk.set_written(true);
    chunk.set_copies(3);
    chunk.set_policy(1);
    chunk.set_blocks(16384);
    chunk.set_changed_ns(changed_ns);
    for (uint32_t server = 1; server <= 3; ++server) chunk.add_replicas()->set_server(server);
    ASSERT_TRUE(state_->db()->Put({}, std::string(ChunkKey(ChunkId(id)).view()), chunk.SerializeAsString()).ok());
  }
  PolicyBacklog Sweep(uint64_t cursor) {
    return SweepChunks(state_->db(), context_, ChunkId(cursor), kPage, stop_).value();
  }
  // Returns the ids of the chunks to convert that are in `page` and in all later pages of the same scan.
  Numbers AllOf(PolicyBacklog page) {
    Numbers all;
    for (;; page = ContinueSweep(state_->db(), context_, *page.rest, kPage, stop_).value()) {
      EXPECT_LE(page.due.size(), kPage);
      for (const PolicyBacklog::Entry& entry : page.due) all.push_back(entry.chunk.value);
      if (!page.rest) return all;
    }
  }

  test::TempDir top_;
  std::unique_ptr<StateDb> state_;
  PolicyContext context_;
  std::atomic<bool> stop_{false};
};

TEST_F(SweepPages, OneSweepCountsAllAndItsPagesGiveEachOnce) {
  const PolicyBacklog first = Sweep(0);
  EXPECT_EQ(first.tally.to_convert(), 10);
  EXPECT_EQ(AllOf(first), (Numbers{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}));
}

TEST_F(SweepPages, TheNextSweepBeginsAtTheCursorAndGoesRound) {
  EXPECT_EQ(AllOf(Sweep(5)), (Numbers{5, 6, 7, 8, 9, 10}));
  EXPECT_EQ(AllOf(Sweep(9)), (Numbers{9, 10, 1, 2, 3, 4, 5, 6, 7, 8}));
}

TEST_F(SweepPages, WhatWasWrittenSinceTheCountWaitsForTheNext) {
  const PolicyBacklog first = Sweep(0);
  Put(5, 1001);
  Put(11, 1001);
  EXPECT_EQ(AllOf(first), (Numbers{1, 2, 3, 4, 6, 7, 8, 9, 10}));
}

}  // namespace
}  // namespace shoal::meta
