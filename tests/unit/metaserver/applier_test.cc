// Tests that watchers and the file system's totals follow the records that a transaction changes.
#include "metaserver/txn/applier.h"

#include <optional>
#include <utility>
#include <vector>

#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

class ApplierTest : public ::testing::Test, public RecordWatcher {
 protected:
  // An inode's size before and after a change; nullopt if its record does not exist at that point.
  using Sizes = std::pair<std::optional<uint64_t>, std::optional<uint64_t>>;

  void SetUp() override {
    h.Start();
    h.loop().Sync([this] { h.parts().applier.Watch(KeyKind::kInode, this); });
  }
  void Changed(const RecordChange& change) override {
    auto size = [](const Message* record) -> std::optional<uint64_t> {
      if (!record) return std::nullopt;
      return static_cast<const pb::InodeRecord*>(record)->size();
    };
    if (change.key.number(0) != kRoot) seen.emplace_back(size(change.before), size(change.record.get()));
  }
  Totals TotalsNow() {
    Totals totals;
    h.loop().Sync([&] { totals = h.parts().file_system.totals; });
    return totals;
  }

  std::vector<Sizes> seen;
  Harness h;
  Names fs{h};
};

TEST_F(ApplierTest, AWatcherSeesOldAndNewRecords) {
  const uint64_t file = fs.Create(kRoot, "file")->inode();
  h.DropCache();  // a cache miss makes the next operation start over; the watcher must see it only once
  ASSERT_TRUE(fs.Truncate(file, 100));
  ASSERT_TRUE(fs.Truncate(file, 30));
  EXPECT_EQ(TotalsNow().file_bytes, 30);
  ASSERT_TRUE(fs.Unlink(kRoot, "file"));
  EXPECT_EQ(seen, (std::vector<Sizes>{{std::nullopt, 0}, {0, 100}, {100, 30}, {30, std::nullopt}}));
  EXPECT_EQ(TotalsNow().file_bytes, 0);
}

TEST_F(ApplierTest, AnOperationThatFailsIsNotSeen) {
  const InodeId file(fs.Create(kRoot, "file")->inode());
  seen.clear();
  EXPECT_FALSE(h.Execute([file](View& view) -> Status {
    view.Delete(InodeKey(file));
    return Fail(ErrorCode::kNotPermitted);
  }));
  EXPECT_TRUE(seen.empty());
  EXPECT_EQ(TotalsNow().inodes, 2);
}

TEST_F(ApplierTest, WhatIsDeletedUnreadIsReadFirst) {
  const InodeId file(fs.Create(kRoot, "file")->inode());
  ASSERT_TRUE(fs.Truncate(file.value, 100));
  ChunkId chunk;
  ASSERT_TRUE(h.Execute([&](View& view) -> Status {
    TRY_ASSIGN(chunk, view.NewChunkId());
    view.Put<pb::ChunkRecord>(ChunkKey(chunk))->set_version(1);
    return {};
  }));
  EXPECT_EQ(TotalsNow().chunks, 1);
  h.DropCache();
  for (int round = 0; round < 2; ++round) {  // the second round deletes records that no longer exist
    ASSERT_TRUE(h.Execute([&](View& view) -> Status {
      view.Delete(InodeKey(file));
      view.Delete(ChunkKey(chunk));
      return {};
    }));
    const Totals totals = TotalsNow();
    EXPECT_EQ(totals.inodes, 1);
    EXPECT_EQ(totals.file_bytes, 0);
    EXPECT_EQ(totals.chunks, 0);
  }
}

}  // namespace
}  // namespace shoal::meta
