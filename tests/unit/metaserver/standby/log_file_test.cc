#include "metaserver/standby/log_file.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <random>

#include "tests/support/fake_files.h"
#include "tests/support/seed.h"

namespace shoal::meta::standby {
namespace {

using test::FakeFiles;

constexpr const char* kDir = "/log";

Group MakeGroup(Position at) {
  return {at, std::make_shared<const std::string>(std::to_string(at.term) + "." + std::to_string(at.txn))};
}

ErrorCode WhyNot(Files& files, Position state) {
  auto log = LogFile::Open(files, kDir, state);
  return log ? ErrorCode::kOk : log.error().code;
}

std::unique_ptr<LogFile> MustOpen(Files& files, Position state, uint64_t max_bytes = 300) {
  auto log = LogFile::Open(files, kDir, state, max_bytes);
  EXPECT_TRUE(log) << ToString(log.error());
  return log ? std::move(*log) : nullptr;
}

// Returns whether the log `part` is a suffix of `whole`, with the same positions and contents.
bool IsEndOf(const GroupLog& part, const GroupLog& whole) {
  if (part.end() != whole.end() || !whole.Has(part.base())) return false;
  const std::vector<Group> expected = whole.Next(part.base(), SIZE_MAX);
  return std::equal(expected.begin(), expected.end(), part.groups().begin(), part.groups().end(),
                    [](const Group& a, const Group& b) { return a.at == b.at && *a.changes == *b.changes; });
}

TEST(StandbyLogFile, BeginsWhereTheStateEnds) {
  FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory(kDir));
  {
    auto log = MustOpen(files, {3, 70});
    ASSERT_NE(log, nullptr);
    EXPECT_EQ(log->found().end(), (Position{3, 70}));
    ASSERT_TRUE(log->Append({3, 70}, std::vector{MakeGroup({3, 71}), MakeGroup({3, 72})}));
    // Term 4 replaces the uncommitted entry 72 of term 3.
    ASSERT_TRUE(log->Append({3, 71}, std::vector{MakeGroup({4, 72})}));
  }
  EXPECT_EQ(MustOpen(files, {3, 71})->found().end(), (Position{4, 72}));
  // The database is ahead of the log, as after it was copied from another metaserver. The log must restart at the
  // database's position.
  EXPECT_EQ(MustOpen(files, {5, 200})->found().end(), (Position{5, 200}));
  auto log = MustOpen(files, {5, 200});
  EXPECT_EQ(log->found().base(), (Position{5, 200}));
  EXPECT_TRUE(log->found().groups().empty());
}

TEST(StandbyLogFile, RefusesWhatAPowerCutCantHaveDone) {
  FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory(kDir));
  {
    auto log = MustOpen(files, {});
    Position end;
    for (uint64_t txn = 1; txn <= 40; ++txn) {
      ASSERT_TRUE(log->Append(end, std::vector{MakeGroup({1, txn})}));
      end = {1, txn};
    }
    ASSERT_TRUE(log->Forget({1, 20}));
    ASSERT_TRUE(log->Sync());
  }
  EXPECT_EQ(WhyNot(files, {1, 2}), ErrorCode::kCorrupt);  // the log no longer reaches back to the database's position
  const auto paths = files.Paths();
  ASSERT_GE(std::count_if(paths.begin(), paths.end(), [](auto& path) { return path.starts_with("/log/log."); }), 2);
  auto names = files.List(kDir);
  ASSERT_TRUE(names);
  std::sort(names->begin(), names->end(),
            [](auto& a, auto& b) { return std::stoi(a.substr(4)) < std::stoi(b.substr(4)); });
  files.FlipBit(std::string(kDir) + "/" + names->back(), 20);
  EXPECT_TRUE(MustOpen(files, {1, 20})->damaged());
  files.FlipBit(std::string(kDir) + "/" + names->front(), 20);
  EXPECT_EQ(WhyNot(files, {1, 20}), ErrorCode::kCorrupt);
}

TEST(StandbyLogFile, AFailureIsFinal) {
  FakeFiles files;
  ASSERT_TRUE(files.CreateDirectory(kDir));
  auto log = MustOpen(files, {});
  files.fails = [](const std::string& call, const std::string&) { return call == "sync" ? EIO : 0; };
  ASSERT_TRUE(log->Append({}, std::vector{MakeGroup({1, 1})}));
  EXPECT_FALSE(log->Sync());
  files.fails = nullptr;
  EXPECT_FALSE(log->Sync());
  EXPECT_FALSE(log->Append({1, 1}, std::vector{MakeGroup({1, 2})}));
}

// After a power cut, the log must be as it was after one of the appends since the last sync, or at that sync.
TEST(StandbyLogFile, SurvivesPowerCuts) {
  std::mt19937_64 random(test::TestSeed());
  int damaged = 0, shorter = 0;
  for (int round = 0; round < 40; ++round) {
    auto files = std::make_unique<FakeFiles>();
    files->sector = round % 2 ? 512 : 4096;
    ASSERT_TRUE(files->CreateDirectory(kDir));
    ASSERT_TRUE(files->SyncDirectory("/"));
    GroupLog whole;
    Position state;
    uint64_t term = 1;
    for (int life = 0; life < 4; ++life) {
      auto log = MustOpen(*files, state);
      ASSERT_NE(log, nullptr);
      std::vector<GroupLog> steps = {whole};  // the log's states since the last sync
      const int count = 1 + static_cast<int>(random() % 40);
      for (int step = 0; step < count; ++step) {
        if (random() % 5 == 0) {
          ASSERT_TRUE(log->Sync());
          steps = {whole};
          continue;
        }
        if (random() % 8 == 0 && steps.size() == 1) {  // trim the log only when all of it is synced
          const auto& groups = whole.groups();
          if (!groups.empty()) state = std::max(state, groups[random() % groups.size()].at);
          ASSERT_TRUE(log->Forget(state));
          continue;
        }
        Position after = whole.end();
        if (random() % 6 == 0) {  // a new primary takes over, and may replace entries that are not applied yet
          const std::vector<Group> open = whole.Next(state, SIZE_MAX);
          after = open.empty() ? state : open[random() % open.size()].at;
          ++term;
        }
        std::vector<Group> groups;
        for (uint64_t i = 0; i <= random() % 3; ++i) groups.push_back(MakeGroup({term, after.txn + 1 + i}));
        ASSERT_TRUE(log->Append(after, groups));
        whole.CutBehind(after);
        for (const Group& group : groups) whole.Append(group);
        steps.push_back(whole);
      }
      log.reset();
      files = files->AfterPowerCut(&random);
      auto found = MustOpen(*files, state);
      ASSERT_NE(found, nullptr);
      auto step = std::find_if(steps.begin(), steps.end(), [&](auto& log) { return IsEndOf(found->found(), log); });
      ASSERT_NE(step, steps.end()) << "round " << round << ", life " << life << ": the log ends at "
                                   << found->found().end().term << "." << found->found().end().txn;
      damaged += found->damaged();
      shorter += step + 1 != steps.end();
      whole = GroupLog(*step);
    }
  }
  EXPECT_GT(damaged, 0);
  EXPECT_GT(shorter, 0);
}

}  // namespace
}  // namespace shoal::meta::standby
