// Tests that a file's inode record lists the directories in which the file has names.
#include "metaserver/namespace/parents.h"

#include <linux/fs.h>

#include <random>

#include "metaserver/check/check.h"
#include "metaserver/db/state_db.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

pb::InodeRecord RecordOf(Harness& h, uint64_t inode) {
  pb::InodeRecord found;
  auto read = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(InodeId(inode)));
    if (record) found = *record;
    return {};
  };
  EXPECT_TRUE(h.Execute(read));
  return found;
}

TEST(Parents, AreRightWhateverHappensToNames) {
  Harness h;
  h.Start();
  Names root(h);
  std::vector<uint64_t> directories{kRoot};
  for (const char* name : {"a", "b"}) directories.push_back(root.Mkdir(kRoot, name)->inode());
  std::vector<uint64_t> files;
  for (int i = 0; i < 4; ++i) files.push_back(root.Create(kRoot, "f" + std::to_string(i))->inode());
  std::mt19937 random(7);
  const auto any = [&](const auto& of) { return of[random() % of.size()]; };
  const auto name = [&] { return "f" + std::to_string(random() % 6); };
  int done = 0;
  for (int i = 0; i < 600; ++i) {
    const uint64_t from = any(directories), to = any(directories);
    switch (random() % 5) {
      case 0: done += root.Link(any(files), to, name()).has_value(); break;
      case 1: done += root.Unlink(from, name()).has_value(); break;
      case 2: done += root.Rename(from, name(), to, name()).has_value(); break;
      case 3: done += root.Rename(from, name(), to, name(), RENAME_EXCHANGE).has_value(); break;
      default: done += root.Rename(from, name(), to, name(), RENAME_WHITEOUT).has_value(); break;
    }
  }
  EXPECT_GT(done, 100);
  // A file with more than kMostParents names loses its list of parent directories, and does not regain it when a name
  // is removed.
  const uint64_t popular = root.Create(kRoot, "popular")->inode();
  for (int i = 1; i < kMostParents; ++i) ASSERT_TRUE(root.Link(popular, directories[1], "p" + std::to_string(i)));
  EXPECT_EQ(RecordOf(h, popular).parent(), kRoot);
  ASSERT_TRUE(root.Link(popular, directories[1], "one more"));
  EXPECT_EQ(RecordOf(h, popular).parent(), 0u);
  ASSERT_TRUE(root.Unlink(directories[1], "one more"));
  EXPECT_EQ(RecordOf(h, popular).parent(), 0u);
  h.Stop();

  auto state = StateDb::Open(h.options.data_dir + "/db", StateDb::Mode::kExisting);
  ASSERT_TRUE(state) << ToString(state.error());
  CheckProgress progress;
  auto checked = CheckState((*state)->db(), nullptr, h.options.data_dir, progress);
  ASSERT_TRUE(checked) << ToString(checked.error());
  EXPECT_EQ(checked->problems, 0u) << checked->findings[0].where() << ": " << checked->findings[0].what();
}

TEST(Parents, OfOldFilesAreFoundBeforeRequestsAreServed) {
  Harness h;
  h.Start();
  Names root(h);
  const uint64_t directory = root.Mkdir(kRoot, "d")->inode();
  std::vector<uint64_t> files;
  for (int i = 0; i < 300; ++i) files.push_back(root.Create(directory, "f" + std::to_string(i))->inode());
  const uint64_t twice = files.back();
  ASSERT_TRUE(root.Link(twice, kRoot, "again"));
  // Erase the lists of parent directories, as in metadata written by an older version.
  ASSERT_TRUE(h.Execute([&](View& view) -> Status {
    for (uint64_t file : files) {
      TRY(view.GetInode(InodeId(file)));
      view.MutableInode(InodeId(file))->clear_parent();
      view.MutableInode(InodeId(file))->clear_other_parents();
    }
    TRY(view.Get<pb::LifeRecord>(LifeKey()));
    view.Mutable<pb::LifeRecord>(LifeKey())->clear_parents_known();
    return {};
  }));
  h.Restart();
  RunOn(h.loop(), h.parts().hand_in.WaitUntilOver());
  for (uint64_t file : files) EXPECT_EQ(RecordOf(h, file).parent(), file == twice ? 0 : directory);
  ASSERT_TRUE(h.Execute([](View& view) -> Status {
    TRY_ASSIGN(const pb::LifeRecord* life, view.Get<pb::LifeRecord>(LifeKey()));
    EXPECT_TRUE(life->parents_known());
    return {};
  }));
}

}  // namespace
}  // namespace shoal::meta
