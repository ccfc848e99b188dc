// Tests that REMOVE_TREE removes everything that the caller is allowed to remove, however many calls the work is split
// into.
#include <map>

#include "common/base/event_loop.h"
#include "metaserver/ops/ops.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

// Removes a tree below the root as the user of `names`, in as many calls as it takes with `time` allowed for each, and
// collects the results.
struct TreeRemoval {
  uint64_t removed = 0;
  int calls = 0;
  std::map<std::string, ErrorCode> failures;

  void Run(Names& names, const std::string& name, Duration time, std::function<void()> between = {}) {
    auto request = names.Named<pb::RemoveTreeRequest>(kRoot, name);
    names.h.FillCaller(request.mutable_caller(), names.uid);
    auto there = names.Lookup(kRoot, name);
    ASSERT_TRUE(there);
    request.set_inode(there->inode());
    do {
      pb::RemoveTreeResponse response;
      auto part = RunOn(names.h.loop(), RemoveTreePart(names.h.parts().names, time, request, response));
      ASSERT_TRUE(part) << ToString(part.error());
      removed += response.removed();
      for (const pb::TreeFailure& failure : response.failures())
        EXPECT_TRUE(failures.emplace(failure.path(), ErrorFromWire(failure.error())).second) << failure.path();
      *request.mutable_places() = response.places();
      ASSERT_LT(++calls, 10000);
      if (between) between();
    } while (request.places_size() > 0);
  }
};

// Creates `width` files in `directory` and, unless `depth` is 0, `width` subdirectories that are filled recursively.
// Returns the number of names created.
uint64_t Fill(Names& names, uint64_t directory, int depth, int width) {
  uint64_t made = 0;
  for (int i = 0; i < width; ++i) {
    EXPECT_TRUE(names.Create(directory, "file" + std::to_string(i)));
    ++made;
    if (depth == 0) continue;
    auto below = names.Mkdir(directory, "directory" + std::to_string(i));
    EXPECT_TRUE(below);
    made += 1 + Fill(names, below->inode(), depth - 1, width);
  }
  return made;
}

TEST(RemoveTree, OfAnyDepthInPartsOfAnySize) {
  Harness h;
  h.Start();
  Names names{h};
  const int64_t before = h.parts().file_system.totals.inodes;
  for (Duration time : {Duration{0}, Duration{1h}}) {
    auto top = names.Mkdir(kRoot, "top");
    const uint64_t made = Fill(names, top->inode(), 3, 4) + 1;
    h.DropCache();
    TreeRemoval removal;
    removal.Run(names, "top", time);
    EXPECT_EQ(removal.removed, made);
    EXPECT_TRUE(removal.failures.empty());
    EXPECT_EQ(removal.calls > 1, time == Duration{0});
    EXPECT_EQ(CodeOf(names.Lookup(kRoot, "top")), ErrorCode::kNotFound);
    EXPECT_EQ(names.Stat(kRoot)->nlink(), 2u);
  }
  EXPECT_EQ(h.parts().file_system.totals.inodes, before);
}

TEST(RemoveTree, ManyNamesAndFilesWithOtherNames) {
  Harness h;
  h.Start();
  Names names{h};
  const uint64_t top = names.Mkdir(kRoot, "top")->inode();
  for (int i = 0; i < 3000; ++i) ASSERT_TRUE(names.Create(top, "file" + std::to_string(i)));
  auto kept = names.Create(kRoot, "kept");
  ASSERT_TRUE(names.Link(kept->inode(), top, "one") && names.Link(kept->inode(), top, "two"));
  TreeRemoval removal;
  removal.Run(names, "top", 0ms);
  EXPECT_EQ(removal.removed, 3003u);
  EXPECT_EQ(names.Stat(kept->inode())->nlink(), 1u);
}

TEST(RemoveTree, WhatMayNotBeRemovedStaysWithWhatIsAbove) {
  Harness h;
  h.Start();
  Names root{h}, alice{h, 1000};
  for (Duration time : {Duration{0}, Duration{1h}}) {
    const uint64_t top = root.Mkdir(kRoot, "top", 0777)->inode();
    ASSERT_TRUE(root.Chmod(kRoot, 0777) && root.Chmod(top, 0777));
    const uint64_t mine = alice.Mkdir(top, "mine")->inode(), closed = root.Mkdir(mine, "closed", 0700)->inode();
    ASSERT_TRUE(root.Create(closed, "secret") && alice.Create(mine, "file") && root.Mkdir(mine, "empty", 0700));
    const uint64_t fixed = root.Mkdir(top, "fixed", 0755)->inode();
    ASSERT_TRUE(root.Create(fixed, "a") && root.Create(fixed, "b") && root.Create(top, "other"));
    TreeRemoval removal;
    removal.Run(alice, "top", time);
    const std::map<std::string, ErrorCode> refused = {{"mine/closed", ErrorCode::kAccessDenied},
                                                      {"fixed/a", ErrorCode::kAccessDenied},
                                                      {"fixed/b", ErrorCode::kAccessDenied}};
    EXPECT_EQ(removal.failures, refused);
    EXPECT_EQ(removal.removed, 3u);
    EXPECT_EQ(root.List(mine), std::vector<std::string>{"closed"});
    TreeRemoval rest;
    rest.Run(root, "top", time);
    EXPECT_EQ(rest.removed, 7u);
  }
}

TEST(RemoveTree, EmptiesWhatItMayNotRemoveItself) {
  Harness h;
  h.Start();
  Names root{h}, alice{h, 1000};
  const uint64_t mine = root.Mkdir(kRoot, "mine", 0755)->inode();
  ASSERT_TRUE(root.Chown(mine, 1000, 1000) && alice.Create(mine, "file") && alice.Mkdir(mine, "directory"));
  TreeRemoval removal;
  removal.Run(alice, "mine", 1h);
  EXPECT_EQ(removal.failures, (std::map<std::string, ErrorCode>{{"", ErrorCode::kAccessDenied}}));
  EXPECT_EQ(removal.removed, 2u);
  EXPECT_TRUE(root.List(mine).empty());
}

// The removal must end, reporting kNotEmpty, even if somebody keeps creating files in a directory that is being
// removed.
TEST(RemoveTree, EndsThoughNewNamesComeAllTheTime) {
  Harness h;
  h.Start();
  Names names{h};
  const uint64_t top = names.Mkdir(kRoot, "top")->inode(), below = names.Mkdir(top, "below")->inode();
  ASSERT_TRUE(names.Create(below, "first"));
  int made = 0;
  TreeRemoval removal;
  removal.Run(names, "top", 0ms, [&] { (void)names.Create(below, "new" + std::to_string(++made)); });
  EXPECT_EQ(removal.failures, (std::map<std::string, ErrorCode>{{"below", ErrorCode::kNotEmpty}}));
  EXPECT_GE(removal.removed, 1u);
}

// A client repeats the request because the answer was lost, and meanwhile the name has been reused. The new directory
// must stay.
TEST(RemoveTree, RemovesOnlyWhatHadTheName) {
  Harness h;
  h.Start();
  Names names{h};
  const uint64_t old = names.Mkdir(kRoot, "top")->inode();
  auto request = names.Named<pb::RemoveTreeRequest>(kRoot, "top");
  request.set_inode(old);
  ASSERT_TRUE(names.Do<pb::RemoveTreeResponse>(pb::REMOVE_TREE, request));
  ASSERT_TRUE(names.Mkdir(kRoot, "top"));
  auto again = names.Do<pb::RemoveTreeResponse>(pb::REMOVE_TREE, request);
  ASSERT_TRUE(again);
  EXPECT_EQ(again->removed(), 0u);
  EXPECT_EQ(again->failures_size() + again->places_size(), 0);
  EXPECT_TRUE(names.Lookup(kRoot, "top"));
}

}  // namespace
}  // namespace shoal::meta
