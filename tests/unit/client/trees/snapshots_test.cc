// Tests the library's calls that clone trees, manage snapshots, and list the differences between snapshots.
#include "tests/support/eventually.h"
#include "tests/unit/client/trees/tree_fixture.h"

namespace shoal {
namespace {

class ApiSnapshots : public TreeTest {
 protected:
  static Lines Compare(const Tree& from, const Tree& to) {
    const auto in_both = [&](const std::string& path) {
      return from.contains(path) && to.contains(path) && from.at(path).type == to.at(path).type;
    };
    Lines lines;
    for (const Tree* side : {&from, &to}) {
      for (const auto& [path, seen] : *side) {
        if (path.empty() || !in_both(path.substr(0, path.rfind('/')))) continue;
        if (!in_both(path)) lines.insert((side == &to ? "+" : "-") + path.substr(1));
        if (in_both(path) && seen.state != from.at(path).state) lines.insert("~" + path.substr(1));
      }
    }
    return lines;
  }
};

TEST_F(ApiSnapshots, ClonesEqualTheirSourcesAndStaySo) {
  Grow("/t");
  const Tree before = Look("/t");
  ASSERT_TRUE(Ok(fs_->Clone("/t", "/live")));
  ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t", "s")));
  Scramble("/t", 60);
  ASSERT_TRUE(Ok(fs_->Clone("/t/.snapshots/s", "/t/past")));
  EXPECT_TRUE(Is("/live", before));
  EXPECT_TRUE(Is("/t/past", before));
}

TEST_F(ApiSnapshots, AClonesAttributesAreThoseThatTheCallerMaySet) {
  ASSERT_TRUE(Put("/t/f", "f") && fs_->Chown("/t/f", 7, 50) && fs_->SetXattr("/t/f", "user.k", "v"));
  ASSERT_TRUE(fs_->SetXattr("/t/f", "trusted.k", "v") && fs_->SetXattr("/t/f", "security.k", "v"));
  ASSERT_TRUE(Ok(fs_->Clone("/t/f", "/t/root")));
  EXPECT_TRUE(Is("/t/root", Look("/t/f")));
  for (const uint32_t group : {50, 51}) {
    const std::string clone = "/t/" + std::to_string(group);
    const auto user = Connect({.root = root_, .uid = 1000, .gid = 1000, .groups = std::vector{group}});
    ASSERT_TRUE(Ok(user->Clone("/t/f", clone)));
    EXPECT_EQ(fs_->Stat(clone)->gid, group == 50 ? 50u : 1000u);
    EXPECT_EQ(fs_->GetXattr(clone, "user.k").value(), "v");
  }
}

TEST_F(ApiSnapshots, ARefusedCloneLeavesNothing) {
  ASSERT_TRUE(fs_->Mkdirs("/t/d/e") && Put("/t/d/small", "1") && Put("/t/d/e/big", "x", 5000) && fs_->Mkdir("/q"));
  ASSERT_TRUE(Ok(fs_->SetQuota("/q", 1000, std::nullopt)));
  const Lines before = Names("/");
  EXPECT_EQ(Errno(fs_->Clone("/t/d", "/q/d")), EDQUOT);
  EXPECT_EQ(Errno(fs_->Clone("/t/d/e/big", "/q/big")), EDQUOT);
  EXPECT_EQ(Errno(fs_->Clone("/t/d", "/t/d/e/d")), EINVAL);
  EXPECT_EQ(Errno(fs_->Clone("/t/d/small", "/t/d/e/big")), EEXIST);
  EXPECT_EQ(Errno(fs_->Clone("/t/none", "/t/new")), ENOENT);
  EXPECT_EQ(Names("/"), before);
  // A removed file counts against the quota until the client has reported its close to the metaserver, so wait for
  // that.
  EXPECT_TRUE(test::Eventually([&] { return fs_->GetQuota("/q").value().files == 0; }));
  EXPECT_EQ(Errno(fs_->GetQuota("/t")), ENODATA);
}

TEST_F(ApiSnapshots, DiffEqualsAFullComparison) {
  Grow("/t");
  std::map<std::string, Tree> states;
  for (const std::string name : {"1", "2", "3", "4"}) {
    ASSERT_TRUE(Ok(fs_->CreateSnapshot("/t", name)));
    states[name] = Look("/t");
    // Restore once, so that some files have the same content as in snapshot 1, but different inodes.
    ASSERT_TRUE(name != "3" || fs_->Restore("/t", "1"));
    Scramble("/t", 25);
  }
  states[""] = Look("/t");
  for (const auto& [from, one] : states) {
    for (const auto& [to, other] : states) {
      ASSERT_TRUE(Ok(fs_->DiffSnapshots("/t", from, to, Tell())));
      EXPECT_EQ(told_, Compare(one, other)) << from << " to " << to;
    }
  }
}

TEST_F(ApiSnapshots, DiffPairsLongListingsAndSkipsLongHoles) {
  constexpr uint64_t kFar = 1ull << 50;
  for (int i = 0; i < 2100; ++i) ASSERT_TRUE(fs_->Symlink("x", "/t/" + std::to_string(i)));
  ASSERT_TRUE(Put("/t/far", "a", kFar) && fs_->Utimens("/t/far", {}, FileTime()) && fs_->CreateSnapshot("/t", "s"));
  ASSERT_TRUE(Put("/t/far", "b", kFar) && fs_->Utimens("/t/far", {}, FileTime()));
  Lines expected{"~far"};
  for (int i = 0; i < 2100; i += 10) {
    ASSERT_TRUE(fs_->Remove("/t/" + std::to_string(i)));
    expected.insert("-" + std::to_string(i));
  }
  ASSERT_TRUE(Ok(fs_->DiffSnapshots("/t", "s", "", Tell())));
  EXPECT_EQ(told_, expected);
}

TEST_F(ApiSnapshots, BelongToTheirDirectory) {
  ASSERT_TRUE(fs_->Mkdir("/t/d") && fs_->CreateSnapshot("/t", "s") && fs_->SetSnapshotSchedule("/t", {24h, 48h}));
  EXPECT_EQ(fs_->GetSnapshotSchedule("/t").value().keep, 48h);
  EXPECT_EQ(fs_->GetSnapshotSchedule("/t/d").value().every, 0s);
  EXPECT_TRUE(Ok(fs_->SetSnapshotSchedule("/t", {})));
  EXPECT_TRUE(fs_->ListSnapshots("/t/d").value().at(0).inherited);
  EXPECT_EQ(Errno(fs_->DeleteSnapshot("/t/d", "s")), ENOENT);
  EXPECT_EQ(Errno(fs_->DeleteSnapshot("/t", "")), EINVAL);
  EXPECT_EQ(Errno(fs_->CreateSnapshot("/t/.snapshots/s")), EROFS);
  EXPECT_TRUE(Ok(fs_->RenameSnapshot("/t", "s", "r")));
  EXPECT_EQ(Errno(fs_->DiffSnapshots("/t", "s", "", Tell())), ENOENT);
  EXPECT_TRUE(Ok(fs_->DeleteSnapshot("/t", "r")));
}

}  // namespace
}  // namespace shoal
