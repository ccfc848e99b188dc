// Tests snapshots, clones, trash and quotas, mostly by comparing the results with full copies of the expected content.
#include <linux/falloc.h>

#include "common/proto/admin.pb.h"
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class AreaModel : public TreeTest {
 protected:
  // Runs the metaserver's consistency check, which covers reference counts, quota usage and the records kept for
  // snapshots, and expects no problems. Returns the number of chunks.
  static uint64_t CheckMetadata() {
    MetaServer& meta = cluster_->meta();
    pb::MetaCheckPollRequest poll;
    poll.set_id(meta.Ask<pb::MetaCheckStartResponse>(pb::META_CHECK_START, pb::MetaCheckStartRequest()).value().id());
    pb::MetaCheckPollResponse found;
    EXPECT_TRUE(test::Eventually([&] {
      found = meta.Ask<pb::MetaCheckPollResponse>(pb::META_CHECK_POLL, poll).value();
      return found.done();
    }));
    EXPECT_TRUE(found.problems() == 0 && found.error().empty()) << found.DebugString();
    return found.chunks();
  }
  std::string AnyOf(FileType type) {
    std::vector<std::string> paths;
    for (const auto& [path, info] : Walk("/t")) {
      if (info.type == type) paths.push_back("/t" + path);
    }
    return paths.empty() ? "/t" : paths[random_() % paths.size()];
  }
  // Returns the current path of the inode below /t. The random changes rename directories, so tests remember them by
  // inode.
  std::string PathOf(uint64_t inode) {
    for (const auto& [path, info] : Walk("/t")) {
      if (info.inode == inode) return "/t" + path;
    }
    ADD_FAILURE() << "a directory with snapshots was removed";
    return "/t";
  }
};

TEST_F(AreaModel, SnapshotsAndClonesEqualFullCopiesWhateverFollows) {
  struct Taken {
    uint64_t directory;
    std::string name;
    Tree tree;
  };
  std::vector<Taken> snapshots;
  std::map<std::string, Tree> clones;
  const auto other = As(0);
  // These files stay open with buffered writes, while the random changes move, link and remove them.
  std::array<File, 3> open;
  Grow("/t");
  for (int step = 0; step < 120; ++step) {
    Scramble("/t", 4);
    auto opened = other->Open(AnyOf(FileType::kRegular), {.write = true});
    if (opened && step % 3 == 0) open[random_() % open.size()] = std::move(*opened);
    const std::string directory = AnyOf(FileType::kDirectory), name = std::to_string(step);
    for (File& file : open) ASSERT_TRUE(!file.is_open() || file.Pwrite(name, random_() % 30)) << step;
    const uint64_t choice = random_() % 10;
    if (choice < 4) {
      ASSERT_TRUE(Ok(fs_->CreateSnapshot(directory, name)));
      snapshots.push_back({fs_->Stat(directory).value().inode, name, Look(directory)});
    } else if (choice == 4) {
      ASSERT_TRUE(Ok(fs_->Clone(directory, "/" + name)));
      clones["/" + name] = Look(directory);
    } else if (choice == 5 && !snapshots.empty()) {
      const Taken& taken = snapshots.front();
      ASSERT_TRUE(Ok(fs_->Clone(PathOf(taken.directory) + "/.snapshots/" + taken.name, "/" + name)));
      clones["/" + name] = taken.tree;
    } else if (choice == 6) {
      ASSERT_TRUE(Ok(random_() % 2 ? fs_->SetQuota(directory, 1ull << 40, {}) : fs_->RemoveQuota(directory)));
    } else if (choice == 7) {
      ASSERT_TRUE(Ok(fs_->SetTrash(directory, random_() % 4 != 0)));
    } else if (choice == 8) {
      (void)fs_->Undelete(directory);
      ASSERT_TRUE(Ok(fs_->EmptyTrash(directory)));
    }
    // Check and delete random snapshots until at most six remain, or none after the last step. Checking a snapshot only
    // now, just before its deletion, makes it unlikely that the client answers from its cache.
    while (snapshots.size() > (step < 119 ? 6 : 0)) {
      const auto taken = snapshots.begin() + static_cast<ptrdiff_t>(random_() % snapshots.size());
      ASSERT_TRUE(Is(PathOf(taken->directory) + "/.snapshots/" + taken->name, taken->tree));
      ASSERT_TRUE(Ok(fs_->DeleteSnapshot(PathOf(taken->directory), taken->name)));
      snapshots.erase(taken);
    }
    if (step % 20 == 19) CheckMetadata();
  }
  for (const auto& [path, tree] : clones) EXPECT_TRUE(Is(path, tree));

  open = {};
  for (const auto& [path, tree] : clones) EXPECT_TRUE(Ok(fs_->RemoveTree(path)));
  ASSERT_TRUE(Ok(fs_->RemoveTree("/t")) && Ok(fs_->EmptyTrash("/")));
  EXPECT_TRUE(test::Eventually([] { return CheckMetadata() == 0; })) << "chunks are left";
}

TEST_F(AreaModel, EachWayToChangeAChunkLeavesItsOtherUsersIntact) {
  constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  const std::vector<std::function<bool(File&)>> changes = {
      [](File& f) { return f.Pwrite("new", 1).has_value(); },
      [](File& f) { return f.Append("new").has_value(); },
      [](File& f) { return f.Truncate(5) && f.Truncate(50); },
      [](File& f) { return f.Truncate(0).has_value(); },
      [](File& f) { return f.Fallocate(kPunch, 2, 9).has_value(); },
      [](File& f) { return f.Fallocate(kPunch, 0, kChunkSize).has_value(); },
  };
  int round = 0;
  // A chunkserver stores the small chunk in a file shared with others (a pack), and the large one in its own file.
  for (const size_t size : {20, 200'000}) {
    for (const auto& change : changes) {
      for (const bool snapshot : {false, true}) {
        const std::string name = std::to_string(++round), old(size, 'o');
        SCOPED_TRACE(name);
        File file = fs_->Open("/t/" + name, OpenOptions::ReadWrite()).value();
        File plain = fs_->Open("/plain" + name, OpenOptions::ReadWrite()).value();
        ASSERT_TRUE(file.Pwrite(old, 0) && plain.Pwrite(old, 0));
        ASSERT_TRUE(snapshot ? Ok(As(0)->CreateSnapshot("/t", name)) : Ok(As(0)->Clone("/t/" + name, name)));
        ASSERT_TRUE(change(file) && change(plain) && file.Fsync());
        EXPECT_EQ(Get("/t/" + name), Get("/plain" + name));
        EXPECT_EQ(Get(snapshot ? "/t/.snapshots/" + name + "/" + name : name), old.substr(0, 40));
      }
    }
  }
  CheckMetadata();
}

TEST_F(AreaModel, EmptyingTheTrashLeavesTheWayToWhatIsRefused) {
  const auto owner = As(7);
  ASSERT_TRUE(fs_->SetTrash("/t", true) && owner->Mkdir("/t/d", 0700) && Put(*owner, "/t/d/f", "mine"));
  ASSERT_TRUE(Ok(owner->RemoveTree("/t/d")));
  EXPECT_EQ(Errno(As(8)->EmptyTrash("/t")), EACCES);
  EXPECT_TRUE(Ok(owner->Undelete("/t/d")));
  EXPECT_EQ(Get("/t/d/f"), "mine");
}

TEST_F(AreaModel, EmptyingOneTrashLeavesTheWayToAnother) {
  const auto owner = As(7), other = As(8);
  ASSERT_TRUE(fs_->SetTrash("/t", true) && owner->Mkdir("/t/d") && owner->Chmod("/t/d", 0777));
  ASSERT_TRUE(other->Mkdir("/t/d/own", 0700) && fs_->SetTrash("/t/d/own", true, std::chrono::hours(1)));
  ASSERT_TRUE(Put(*other, "/t/d/own/f", "mine") && fs_->RemoveTree("/t/d"));
  EXPECT_EQ(Errno(owner->EmptyTrash("/t")), EACCES);
  EXPECT_TRUE(Ok(fs_->Undelete("/t/d")));
  EXPECT_EQ(Get("/t/d/own/f"), "mine");

  // Now user 7 owns both directories, but has no permissions on the inner one. Emptying the trash must still be
  // refused.
  ASSERT_TRUE(fs_->Chown("/t/d/own", 7, 7) && fs_->Chmod("/t/d/own", 0) && fs_->RemoveTree("/t/d"));
  EXPECT_EQ(Errno(owner->EmptyTrash("/t")), EACCES);
  EXPECT_TRUE(Ok(fs_->Undelete("/t/d")));
  EXPECT_EQ(Get("/t/d/own/f"), "mine");
}

TEST_F(AreaModel, ALargeDirectoryOfASnapshotIsListedWhole) {
  auto path = [](int i) { return "/t/" + std::to_string(i); };
  for (int i = 0; i < 1500; ++i) ASSERT_TRUE(fs_->Mkdir(path(i)));
  const Lines before = Names("/t");
  ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t", "s")));
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(fs_->Rename(path(i), path(i % 2 ? i + 300 : i + 2000)));
  EXPECT_EQ(Names("/t/.snapshots/s"), before);
}

TEST_F(AreaModel, ADiffFindsWhatSnapshotsOfOtherDirectoriesHold) {
  Lines changed;
  ASSERT_TRUE(fs_->Mkdir("/t/a") && fs_->Mkdir("/t/other"));
  for (int i = 0; i < 2500; ++i) ASSERT_TRUE(fs_->Mkdir("/t/a/" + std::to_string(i)));
  ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t/a", "s")));
  int next = 0;
  // Change this many directories after each pair of snapshots. 2200 exceeds one page of the metaserver's list of
  // changes.
  for (const int count : {1, 0, 0, 2200, 0, 5, 0, 0, 0, 200, 1}) {
    ASSERT_TRUE(fs_->CreateSnapshot("/t/other") && fs_->CreateSnapshot("/t"));
    for (const int end = next + count; next < end; ++next) {
      ASSERT_TRUE(fs_->Chmod("/t/a/" + std::to_string(next), 0700));
      changed.insert("~" + std::to_string(next));
    }
  }
  ASSERT_TRUE(Ok(fs_->DiffSnapshots("/t/a", "s", "", Tell())));
  EXPECT_TRUE(told_ == changed) << told_.size();
}

TEST_F(AreaModel, ANewQuotaCountsAFileWithManyNames) {
  ASSERT_TRUE(Put("/t/f", "12345"));
  for (int i = 0; i < 70; ++i) ASSERT_TRUE(fs_->Link("/t/f", "/t/" + std::to_string(i)));
  ASSERT_TRUE(Ok(fs_->SetQuota("/t", 10, {})));
  EXPECT_EQ(fs_->GetQuota("/t").value().bytes, 5u);
  EXPECT_EQ(Errno(fs_->Truncate("/t/f", 11)), EDQUOT);
  CheckMetadata();
}

TEST_F(AreaModel, HardLinksOpenNoWayAroundAQuota) {
  ASSERT_TRUE(fs_->Mkdir("/t/in") && fs_->SetQuota("/t", 10, {}) && fs_->SetQuota("/t/in", 1000, {}));
  ASSERT_TRUE(Put("/t/in/a", "x") && fs_->Link("/t/in/a", "/t/b") && Put("/large", std::string(100, 'x')));
  EXPECT_EQ(Errno(fs_->Rename("/large", "/t/in/a")), EDQUOT);
  ASSERT_TRUE(Put("/t/c", "x") && fs_->Link("/t/c", "/t/d") && fs_->Rename("/t/d", "/outside"));
  EXPECT_EQ(Errno(fs_->Truncate("/t/c", 100)), EDQUOT);
  CheckMetadata();
}

TEST_F(AreaModel, UndoBringsBackWhatAnotherUserHadSavedByARename) {
  ASSERT_TRUE(Put("/t/f", "old") && fs_->CreateSnapshot("/t", "s"));
  const FileTime since = Time();
  ASSERT_TRUE(Put("/t/new", "saved") && fs_->Rename("/t/new", "/t/f") && As(7)->Remove("/t/f"));
  ASSERT_TRUE(Ok(fs_->Undo("/t", 7, since)));
  EXPECT_EQ(Get("/t/f"), "old");
}

}  // namespace
}  // namespace shoal
