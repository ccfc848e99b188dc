// Tests that FileWalk visits the same files and chunks for any step size and number of threads, and that its threads
// share the database reads.
#include "metaserver/survey/file_walk.h"

#include "common/base/limits.h"
#include "tests/unit/metaserver/state_fixture.h"

namespace shoal::meta {
namespace {

class FileWalkTest : public StateFixture, public WalkVisitor {
 protected:
  void BeginFile(const std::string& path, InodeId, const pb::InodeRecord&) override { seen_ += path + "("; }
  void Chunk(uint64_t index, ChunkId, const pb::ChunkRecord& record) override {
    seen_ += std::to_string(index) + (record.replicas().empty() ? "!" : ".");
  }
  void EndFile() override { seen_ += ") "; }
  bool Full() const override { return false; }

  std::string Walk(size_t threads, size_t steps) {
    FileWalk walk(db(), kRootInode, threads);
    for (Status stepped; !walk.done() && stepped;) EXPECT_TRUE(stepped = walk.Step(*this, steps));
    return std::exchange(seen_, {});
  }
  void PutFile(uint64_t parent, const std::string& name, uint64_t id, uint64_t size = 1) {
    PutName(parent, name, id, S_IFREG);
    PutInode(id, S_IFREG, 1, [size](auto& r) {
      r.set_size(size);
      r.set_extents(1);
    });
    PutChunk(id, id, id);
  }

  std::string seen_;
};

TEST_F(FileWalkTest, ThreadsShareTheReading) {
  for (uint64_t directory = 1000; directory < 3000; directory += 100) {
    PutName(kDir, std::to_string(directory), directory, S_IFDIR);
    PutInode(directory, S_IFDIR, 2);
    for (uint64_t id = directory + 1; id < directory + 100; ++id) PutFile(directory, std::to_string(id), id);
  }
  Write();
  const uint64_t before = ComparisonsOfThread();
  const std::string alone = Walk(1, 2000);
  const uint64_t between = ComparisonsOfThread();
  EXPECT_EQ(Walk(4, 2000), alone);
  EXPECT_LT(ComparisonsOfThread() - between, (between - before) / 3);
  EXPECT_EQ(Walk(4, 1), alone);
  EXPECT_EQ(std::ranges::count(alone, '.'), 20 * 99 + 1);
  EXPECT_TRUE(alone.contains("dir/2900/2999(0.) "));
}

TEST_F(FileWalkTest, WrongTypesHolesAndMissingChunksHideNothing) {
  PutName(1, "dir", kDir, S_IFREG);
  PutFile(kDir, "large", 100, 3 * kChunkSize);
  pb::ExtentRecord extent;
  extent.set_chunk(999);
  Put(ExtentKey(InodeId(100), 2), extent);
  PutFile(kDir, "small", 101);
  PutName(kDir, "small", 101, S_IFDIR);
  PutName(kDir, "gone", 102, S_IFDIR);
  Write();
  for (const size_t steps : {1, 2000}) {
    const std::string seen = Walk(2, steps);
    EXPECT_TRUE(seen.contains("dir/large(0.2!) ") && seen.contains("dir/small(0.) ") && seen.contains("dir/inner() "))
        << seen;
  }
}

}  // namespace
}  // namespace shoal::meta
