// Tests a part of an erasure-coded chunk on a chunkserver: which requests it serves, how it is reported to the
// metaserver, and what is left of it after a power cut.
#include "chunkserver/replica/history_file.h"
#include "chunkserver/replica/replica_file.h"
#include "common/proto/check.pb.h"
#include "tests/support/seed.h"
#include "tests/unit/chunkserver/coded.h"
#include "tests/unit/chunkserver/power_cut.h"

namespace shoal::test {
namespace {

// Stores part 1 of an erasure-coded chunk on chunkserver 2. The part is small enough to qualify for a pack (a file
// shared by small replicas). Its instance id is 102, the id that ClusterTest's helpers use for that server.
class PartTest : public CodedTest {
 protected:
  void SetUp() override {
    Store({{0, 20}});
    part_ = BuildRequest(replicas_, {2, 1}, 1);
    part_.set_instance(102);
    const Result<pb::BuildResponse> built = Build(2, part_);
    ASSERT_TRUE(built);
    digests_[1] = built->digest();
    version_ = part_.version();
  }
  FakeFiles& files() { return *members_[2].files; }
  void ExpectServesNoOthers() {
    pb::ReadChunkRequest read = ReadRequest(part_, 0, 1);
    for (const auto& [instance, part] : {std::pair(0, 0), {102, 0}, {102, 2}}) {
      read.set_instance(instance);
      read.set_part(part);
      EXPECT_FALSE(Call<pb::ReadChunkResponse>(2, pb::READ_CHUNK, read));
    }
    EXPECT_FALSE(Order<pb::ReplicateResponse>(1, pb::REPLICATE, CopyRequest(5, 2, kChunk)));
  }
  pb::BuildRequest part_;
};

TEST_F(PartTest, ServesOnlyItsNumberAndNeverChanges) {
  EXPECT_FALSE(PackedOf(2, kChunk));
  for (int run = 0; run < 2; ++run) {
    ExpectServesNoOthers();
    EXPECT_EQ(OutcomeOf(Write({2}, kChunk, 0, "x")), ErrorCode::kNotPermitted);
    EXPECT_EQ(OutcomeOf(Sync(2, kChunk)), ErrorCode::kNotPermitted);
    EXPECT_EQ(OutcomeOf(Freeze(2, kChunk, 5)), ErrorCode::kNotPermitted);
    EXPECT_EQ(OutcomeOf(Raise(2, kChunk, 9, 5)), ErrorCode::kNotPermitted);
    EXPECT_FALSE(Order<pb::ReplicateResponse>(2, pb::REPLICATE, CopyRequest(2, 0, kChunk)));
    EXPECT_TRUE(Holds(2, part_));
    CutPower(2);
    Restart(2);
  }
  EXPECT_TRUE(meta_->bad_reports().empty());
}

TEST_F(PartTest, FrozenReplicasServeReadsButNoOldGrant) {
  ASSERT_TRUE(Build(0, BuildRequest(replicas_, {2, 1}, 2)));
  version_ = replicas_.version();
  pb::ReadChunkRequest whichever;
  whichever.set_chunk(kChunk);
  whichever.set_length(kBlockSize);
  EXPECT_TRUE(Call<pb::ReadChunkResponse>(0, pb::READ_CHUNK, whichever));
  EXPECT_FALSE(Write({0}, kChunk, 0, "x"));
  StopMember(0);
  Restart(0);
  EXPECT_FALSE(Write({0}, kChunk, 0, "x"));

  pb::DropReplicaRequest drop;
  drop.set_chunk(kChunk);
  drop.set_instance(101);
  ASSERT_TRUE(Order<pb::DropReplicaResponse>(1, pb::DROP_REPLICA, drop));
  EXPECT_EQ(OutcomeOf(Write({1}, kChunk, 0, "x")), ErrorCode::kLeaseLapsed);
}

TEST_F(PartTest, ADamagedHeaderOrStateLeavesItAPart) {
  for (uint64_t offset : {8, 88, 96, 504, 4096 + 488, 8192 + 488}) {
    KillMember(2);
    files().FlipBit(FileOf(102), offset);
    Restart(2);
    ExpectServesNoOthers();
    EXPECT_TRUE(Holds(2, part_)) << offset;
  }
  KillMember(2);
  ASSERT_TRUE((*files().Open(FileOf(102), Files::Mode::kReadWrite))->Write(0, Page{}));
  Restart(2);
  ExpectServesNoOthers();
}

TEST_F(PartTest, LostWritesAreNoHoles) {
  const auto open = [&] { return *files().Open(FileOf(102), Files::Mode::kReadWrite); };
  const ReplicaHeader header = ReplicaFile::Load(open(), ChunkId{kChunk}, InstanceId{102}, "", {}).value()->header();
  std::array<uint8_t, kTableOffset> finished{};
  ASSERT_TRUE(open()->Read(0, finished));
  for (const bool has_state : {false, true}) {
    KillMember(2);
    const size_t reports = meta_->bad_reports().size();
    ASSERT_TRUE(ReplicaFile::Format(open(), header, {}));
    ASSERT_TRUE(!has_state || open()->Write(0, finished));
    Restart(2);
    ASSERT_EQ(OutcomeOf(Call<pb::ReadChunkResponse>(2, pb::READ_CHUNK, ReadRequest(part_, 0, 1))), ErrorCode::kCorrupt);
    EXPECT_TRUE(Eventually([&] { return meta_->bad_reports().size() > reports; }));
  }
}

TEST_F(PartTest, IsNoSuspect) {
  StopMember(2);
  HistoryHeader history = ReadHistoryHeader(files(), "/data").value();
  history.all_suspect = 1;
  ASSERT_TRUE(WriteSealed(**files().Open("/data/history", Files::Mode::kReadWrite), 0, history));
  Restart(2);
  EXPECT_TRUE(Holds(2, part_));
  StopMember(2);
  EXPECT_FALSE(ReadHistoryHeader(files(), "/data").value().listed);
}

TEST_F(PartTest, IsListedScrubbedAndReported) {
  pb::ScrubReplicaRequest scrub;
  scrub.set_chunk(kChunk);
  scrub.set_instance(102);
  EXPECT_EQ(Order<pb::ScrubReplicaResponse>(2, pb::SCRUB_REPLICA, scrub).value().message.digest(), digests_[1]);
  CutPower(2);
  FlipData(2, kChunk, 0);
  scrub_rate_ = 1 << 30;
  Restart(2);
  ASSERT_TRUE(Eventually([&] { return !meta_->bad_reports().empty(); }));
  const pb::ReplicaReport report = meta_->bad_reports()[0].replica();
  EXPECT_TRUE(report.part() == 1 && report.damaged() && !report.in_doubt());

  pb::VerifyChunkRequest verify;
  verify.set_chunk(kChunk);
  verify.set_instance(102);
  verify.set_part(1);
  verify.set_length(1);
  EXPECT_FALSE(Call<pb::VerifyChunkResponse>(2, pb::VERIFY_CHUNK, verify).value().message.good());

  pb::CompareReplicasRequest compare;
  compare.set_most(10);
  compare.add_ranges()->set_last(UINT64_MAX);
  const auto listed = Order<pb::CompareReplicasResponse>(2, pb::COMPARE_REPLICAS, compare).value().message;
  EXPECT_TRUE(std::ranges::any_of(listed.replicas(), [&](const pb::ReplicaReport& one) {
    return one.part() == 1 && Stripe::Of(one.coding()).value() == *Stripe::Of(part_.coding());
  }));
}

// Tests power cuts while a chunkserver builds an erasure-coded part. The parameter names the kind of sync to skip (see
// ChunkSyncRules), or is "none".
class PartCutTest : public CodedTest, public testing::WithParamInterface<const char*> {
 protected:
  struct Image {
    std::unique_ptr<FakeFiles> files;
    bool answered;
  };
  // Runs the BUILD request on chunkserver 2. Returns the disk states that a power cut could leave before each write,
  // sync, rename or unlink, and after the reply.
  std::vector<Image> ImagesOf(const pb::BuildRequest& request) {
    std::vector<Image> images;
    std::mt19937_64 random(TestSeed());
    ChunkSyncRules rules;
    FakeFiles& files = *members_[2].files;
    files.fails = [&](const std::string& call, const std::string& path) {
      if (call != "rename" && call != "unlink" && call != "write" && !call.starts_with("sync")) return 0;
      auto hold = files.Hold();
      for (int i = 0; i < 2; ++i) images.push_back({files.AfterPowerCut(&random), false});
      const std::string rule = rules.RuleOf(files, call, path);
      EXPECT_FALSE(rule.starts_with("unknown")) << rule;
      return rule == GetParam() ? FakeFiles::kLeaveOut : 0;
    };
    EXPECT_TRUE(Build(2, request));
    KillMember(2);
    files.fails = nullptr;
    for (int i = 0; i < 4; ++i) images.push_back({files.AfterPowerCut(i ? &random : nullptr), true});
    return images;
  }
  std::string Violation(Image image, const pb::BuildRequest& request) {
    if (!*image.files->Exists(FileOf(request.instance()))) return image.answered ? "the part is gone" : "";
    KillMember(2);
    members_[2].files = std::move(image.files);
    Restart(2);
    if (const testing::AssertionResult held = Holds(2, request); !held) return held.message();
    // Zero a page of the part's checksum table. The blocks that it covers must then come as unreadable, and not as
    // holes.
    KillMember(2);
    auto file = members_[2].files->Open(FileOf(request.instance()), Files::Mode::kReadWrite);
    EXPECT_TRUE((*file)->Write(TablePageOffset(1), Page{}));
    Restart(2);
    const auto read = Call<pb::ReadChunkResponse>(2, pb::READ_CHUNK, ReadRequest(request, 600, 1));
    return read && read->message.checksums(0) != kUnreadable ? "a loss reads as a hole" : "";
  }
};

TEST_P(PartCutTest, APartIsWholeOrAbsentOnlyWithAllSyncs) {
  Store({{0, 4}, {600, 4}, {1400, 4}});
  const pb::BuildRequest request = BuildRequest(replicas_, {2, 1}, 3);
  std::string found;
  for (Image& image : ImagesOf(request)) {
    if (found.empty()) found = Violation(std::move(image), request);
  }
  EXPECT_EQ(found.empty(), std::string_view(GetParam()) == "none") << found;
}
INSTANTIATE_TEST_SUITE_P(LeftOut, PartCutTest, testing::Values("none", "copy", "name-of-copy"));

}  // namespace
}  // namespace shoal::test
