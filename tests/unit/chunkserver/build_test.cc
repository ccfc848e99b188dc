// Tests the BUILD order, which makes a replica or an erasure-coded part from a chunk's other replicas or parts: in
// every direction, from damaged sources, and when it is cancelled.
#include <future>

#include "tests/unit/chunkserver/coded.h"

namespace shoal::test {
namespace {

class BuildTest : public CodedTest {
 protected:
  void ExpectBuilds(size_t member, const pb::BuildRequest& request) {
    const Result<pb::BuildResponse> built = Build(member, request);
    ASSERT_TRUE(built) << "part " << request.part() << ": " << ToString(built.error());
    EXPECT_TRUE(Holds(member, request)) << "part " << request.part();
    EXPECT_TRUE(built->lost_blocks().empty());
  }
  void ExpectRefused(size_t member, const pb::BuildRequest& request, ErrorCode code) {
    EXPECT_EQ(OutcomeOf(Build(member, request)), code);
    EXPECT_TRUE(LeftNothing(member, request));
  }
  uint64_t BytesServed() {
    uint64_t bytes = 0;
    for (size_t i = 0; i < members_.size(); ++i) bytes += Metric(i, "shoal_chunkserver_read_bytes_total");
    return bytes;
  }
  // Starts the build on chunkserver 2 at one byte per second. Returns its future outcome once the build has created its
  // file.
  std::future<ErrorCode> BeginSlowly(pb::BuildRequest request) {
    request.set_max_bytes_per_second(1);
    auto outcome = std::async(std::launch::async, [this, request] { return OutcomeOf(Build(2, request)); });
    EXPECT_TRUE(Eventually([&] { return !LeftNothing(2, request); }));
    return outcome;
  }
};

TEST_F(BuildTest, WidensThroughAllShapesAndThaws) {
  Store({{3, 200}, {210, 256}, {480, 61}});
  pb::Extent coded = replicas_;
  for (uint32_t k : kDataWidths) coded = Code(Without(coded, {1}), {k, k % 3 + 1});
  pb::BuildRequest thaw = BuildRequest(Without(coded, {1, 4, 8}));
  thaw.set_chunk(8);
  thaw.set_instance(102);
  ExpectBuilds(2, thaw);
  version_ = thaw.version();
  EXPECT_TRUE(Write({2}, 8, 5, "needs no recovery first", false));
}

TEST_F(BuildTest, KeepsHolesUpToTheEndOfAChunk) {
  Store({{0, 1}, {2, 1}, {5461, 1}, {kBlocksPerChunk - 2, 2}});
  // With 3+1 coding, the second data part holds only holes, and the last row of blocks extends past the chunk's end.
  const pb::Extent coded = Code(replicas_, {3, 1});
  for (uint32_t part = 1; part <= 4; ++part) ExpectBuilds(2, RebuildRequest(Without(coded, {part}), part));
  ExpectBuilds(2, BuildRequest(Without(coded, {3})));
  EXPECT_EQ(Build(2, BuildRequest(coded))->bytes(), 5 * kBlockSize);
}

TEST_F(BuildTest, CodesFromReplicasThatAreEachDamaged) {
  Store({{0, 40}});
  FlipData(0, kChunk, 3 * kBlockSize);
  FlipData(1, kChunk, 4 * kBlockSize);
  Code(replicas_, {2, 2});
  ExpectBuilds(2, BuildRequest(replicas_));
  FlipData(1, kChunk, 3 * kBlockSize);
  ExpectRefused(2, BuildRequest(replicas_, {2, 2}, 3), ErrorCode::kCorrupt);
}

TEST_F(BuildTest, AMoveCopiesAndHealingDecodesOnlyBadBlocks) {
  Store({{0, 256}});
  const pb::Extent coded = Code(replicas_, {4, 2});
  for (uint32_t part : {2, 5}) {
    std::set<uint32_t> others{1, 2, 3, 4, 5, 6};
    others.erase(part);
    ExpectBuilds(0, RebuildRequest(Without(coded, others), part));
    Damage(coded, part, 63);
    if (part == 5) Damage(coded, part, 64);  // a parity part ends with a copy of the checksum table; damage that too
    const pb::BuildRequest heal = RebuildRequest(coded, part);
    const uint64_t before = BytesServed();
    ASSERT_TRUE(Build(2, heal));
    EXPECT_LE(BytesServed() - before, 16 * kBlockSize);
    EXPECT_TRUE(Holds(2, heal));
  }
}

TEST_F(BuildTest, GivesUpOnlyBlocksThatNobodyHas) {
  Store({{0, 40}});
  pb::Extent coded = Code(replicas_, {2, 2});
  Damage(coded, 1, 5);
  Damage(coded, 3, 5);
  pb::BuildRequest thaw = BuildRequest(coded);
  thaw.set_accept_lost(true);
  pb::Replica& away = *thaw.mutable_source()->mutable_parts(3);
  away.clear_address();
  ExpectRefused(2, thaw, ErrorCode::kChainFailed);
  const HeldPort closed;
  away.set_address("127.0.0.1:" + std::to_string(closed.number()));
  ExpectRefused(2, thaw, ErrorCode::kChainFailed);

  Damage(coded, 4, 5);
  for (pb::BuildRequest request :
       {BuildRequest(coded), RebuildRequest(coded, 1), RebuildRequest(Without(coded, {3}), 3)}) {
    ExpectRefused(2, request, ErrorCode::kCorrupt);
    request.set_accept_lost(true);
    const Result<pb::BuildResponse> built = Build(2, request);
    ASSERT_TRUE(built) << ToString(built.error());
    EXPECT_EQ(std::vector(built->lost_blocks().begin(), built->lost_blocks().end()), std::vector{5u});
    EXPECT_EQ(built->digest() == 0, request.part() == 3);
    EXPECT_TRUE(Holds(2, request, {5}));
    // A repeated order is refused, because its answer could not list the lost blocks again.
    EXPECT_EQ(OutcomeOf(Build(2, request)), ErrorCode::kExists);
  }
}

TEST_F(BuildTest, KnowsThatItsOwnPartIsGone) {
  Store({{0, 40}});
  pb::Extent coded = Code(replicas_, {2, 1});
  Damage(coded, 1, 5);
  const auto registered = meta_->registrations();
  const auto own = std::ranges::find(registered, "cs-2", &pb::RegisterRequest::name);
  coded.mutable_parts(1)->set_server(static_cast<uint32_t>(own - registered.begin() + 1));
  coded.mutable_parts(1)->set_instance(999);
  ExpectRefused(2, RebuildRequest(coded, 2), ErrorCode::kCorrupt);
}

TEST_F(BuildTest, RefusesWhatIsNotAsRecorded) {
  Store({{0, 40}});
  const pb::Extent coded = Code(replicas_, {2, 1});
  pb::BuildRequest request = RebuildRequest(coded, 3);
  request.set_digest(digests_[1]);
  ExpectRefused(2, request, ErrorCode::kChecksumMismatch);
  request.mutable_coding()->set_table_digest(1);
  ExpectRefused(2, request, ErrorCode::kInvalidArgument);
  *request.mutable_source() = replicas_;
  ExpectRefused(2, request, ErrorCode::kChainFailed);
  ExpectRefused(2, BuildRequest(replicas_, {2, 1}, 4), ErrorCode::kInvalidArgument);
  ExpectRefused(2, BuildRequest(replicas_, {5, 1}, 1), ErrorCode::kNotSupported);
  EXPECT_EQ(OutcomeOf(Call<pb::BuildResponse>(2, pb::BUILD, BuildRequest(coded))), ErrorCode::kNotPermitted);

  request = RebuildRequest(coded, 3);
  ExpectBuilds(2, request);
  EXPECT_EQ(Build(2, request)->digest(), digests_[3]);
  request.set_part(2);
  EXPECT_FALSE(Build(2, request));
}

TEST_F(BuildTest, OnlyCodingTakesTheReserve) {
  Store({{0, 256}, {256, 64}});
  StopMember(2);
  const FileSystemSpace space = *members_[2].files->Space("/data");
  members_[2].files->capacity = space.capacity_bytes - space.free_bytes + (1 << 20);
  Restart(2);
  pb::BuildRequest request = BuildRequest(replicas_, {2, 1}, 3);
  ExpectRefused(2, request, ErrorCode::kNoSpace);
  request.set_use_reserve(true);
  ExpectBuilds(2, request);
}

TEST_F(BuildTest, LeavesNothingIfItFailsAfterTheRename) {
  Store({{0, 40}});
  const pb::BuildRequest request = BuildRequest(replicas_, {2, 1}, 1);
  members_[2].files->fails = [named = FileOf(request.instance())](const std::string& call, const std::string& path) {
    return call.starts_with("open") && path == named ? EMFILE : 0;
  };
  ExpectRefused(2, request, ErrorCode::kOverloaded);
}

TEST_F(BuildTest, KeepsItsRate) {
  Store({{0, 40}});
  pb::BuildRequest request = BuildRequest(replicas_, {2, 1}, 1);
  request.set_max_bytes_per_second(200 * kBlockSize);
  const auto began = std::chrono::steady_clock::now();
  ASSERT_TRUE(Build(2, request));
  EXPECT_GE(std::chrono::steady_clock::now() - began, 100ms);
}

TEST_F(BuildTest, ManyAtOnceTakeTurns) {
  Store({{0, 2}, {300, 2}, {600, 2}, {1500, 2}});
  std::vector<std::future<ErrorCode>> outcomes;
  for (int i = 0; i < 20; ++i) {
    auto build = [this, request = BuildRequest(replicas_, {2, 1}, 3)] { return OutcomeOf(Build(2, request)); };
    outcomes.push_back(std::async(std::launch::async, build));
  }
  for (auto& outcome : outcomes) EXPECT_EQ(outcome.get(), ErrorCode::kOk);
}

TEST_F(BuildTest, EndsWithADropTheConnectionOrTheServer) {
  Store({{0, 40}});
  const pb::BuildRequest request = BuildRequest(replicas_, {2, 1}, 1);
  std::future<ErrorCode> outcome = BeginSlowly(request);
  EXPECT_EQ(OutcomeOf(Build(2, request)), ErrorCode::kNotReady);
  pb::DropReplicaRequest drop;
  drop.set_chunk(kChunk);
  drop.set_instance(request.instance());
  EXPECT_EQ(OutcomeOf(Order<pb::DropReplicaResponse>(2, pb::DROP_REPLICA, drop)), ErrorCode::kNotReady);
  EXPECT_EQ(outcome.get(), ErrorCode::kCancelled);
  EXPECT_TRUE(LeftNothing(2, request));

  outcome = BeginSlowly(request);
  StopMember(2);
  EXPECT_NE(outcome.get(), ErrorCode::kOk);
  EXPECT_TRUE(LeftNothing(2, request));
  Restart(2);

  outcome = BeginSlowly(request);
  meta_->loop().Sync([&] { meta_->ConnectionOf("cs-2")->Close({ErrorCode::kUnavailable, "by the test"}); });
  EXPECT_EQ(outcome.get(), ErrorCode::kUnavailable);
  EXPECT_TRUE(Eventually([&] { return LeftNothing(2, request); }));
}

}  // namespace
}  // namespace shoal::test
