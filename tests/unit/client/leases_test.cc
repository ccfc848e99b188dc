// LeaseBook: what may be answered without asking.
#include "client/state/leases.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include "common/base/limits.h"

namespace shoal::client {
namespace {

constexpr InodeId kDirectory{10}, kFile{11};

class LeaseBookTest : public testing::Test {
 protected:
  LeaseBookTest() { EXPECT_TRUE(book_.Take(kDirectory, LeaseMode::kShared, true, book_.Now())); }
  // What is known of a name: its inode, 0 for none, -1 if it must be asked for.
  int64_t Find(const std::string& name) {
    const InodeId* known = book_.FindName(kDirectory, name);
    return known ? static_cast<int64_t>(known->value) : -1;
  }
  static DirEntry Entry(const std::string& name, InodeId inode) {
    DirEntry entry;
    entry.name = name;
    entry.inode = inode;
    return entry;
  }
  LeaseBook book_;
};

TEST_F(LeaseBookTest, OfADirectoryMadeHereEveryNameIsKnown) {
  EXPECT_EQ(Find("a"), -1);
  book_.LearnNames(kDirectory, {}, book_.Now());
  EXPECT_EQ(Find("a"), 0);
  book_.ChangedName(kDirectory, "a", kFile, true);
  EXPECT_EQ(Find("a"), 11);
  EXPECT_EQ(Find("b"), 0);
  book_.ChangedName(kDirectory, "a", {}, true);
  EXPECT_EQ(Find("a"), 0);
}

TEST_F(LeaseBookTest, MessagesNameFilesByTheirPaths) {
  EXPECT_EQ(book_.NameOf(kFile), "inode 11");
  book_.LearnNames(kDirectory, {Entry("a", kFile)}, book_.Now());
  EXPECT_EQ(book_.NameOf(kFile), ".../a");
  EXPECT_TRUE(book_.Take(kRootInode, LeaseMode::kShared, true, book_.Now()));
  book_.LearnName(kRootInode, "d", kDirectory, book_.Now());
  EXPECT_EQ(book_.NameOf(kFile), "/d/a");
  EXPECT_EQ(book_.NameOf(InodeId(12)), "inode 12");
  book_.LearnName(kDirectory, "b\nc", InodeId(12), book_.Now());
  EXPECT_EQ(book_.NameOf(InodeId(12)), "/d/b?c");
}

TEST_F(LeaseBookTest, AChangeWithoutAnAnswerMustBeAskedFor) {
  book_.LearnNames(kDirectory, {Entry("a", kFile)}, book_.Now());
  book_.ChangedName(kDirectory, "a", {}, false);
  book_.ChangedName(kDirectory, "b", kFile, false);
  EXPECT_EQ(Find("a"), -1);
  EXPECT_EQ(Find("b"), -1);
  EXPECT_EQ(Find("c"), 0);
  book_.LearnName(kDirectory, "a", {}, book_.Now());
  EXPECT_EQ(Find("a"), 0);
}

TEST_F(LeaseBookTest, AnAnswerFromBeforeAChangeTellsNothing) {
  const uint64_t since = book_.Now();
  book_.ChangedName(kDirectory, "a", kFile, true);
  book_.LearnName(kDirectory, "a", {}, since);
  EXPECT_EQ(Find("a"), 11);
  book_.LearnNames(kDirectory, {}, since);
  EXPECT_EQ(Find("a"), 11);
  EXPECT_EQ(Find("b"), -1);
}

// A listing may come late: after a change that was made here, and forgotten with the file.
TEST_F(LeaseBookTest, WhatWasForgottenIsNotLearntFromBefore) {
  Attr before;
  before.inode = kFile;
  before.mode = S_IFREG | 0644;
  before.change = 3;
  EXPECT_TRUE(book_.Take(kFile, LeaseMode::kExclusive, false, book_.Now()));
  EXPECT_TRUE(book_.Learn(before, book_.Now()));
  const uint64_t since = book_.Now();
  Attr after = before;
  after.mode = S_IFREG | 0600;
  ++after.change;
  book_.ChangedTo(after);
  book_.Forget(kFile);
  EXPECT_TRUE(book_.Take(kFile, LeaseMode::kShared, false, since));
  EXPECT_FALSE(book_.Learn(before, since));
  EXPECT_EQ(book_.Find(kFile), nullptr);
  EXPECT_TRUE(book_.Learn(after, book_.Now()));

  book_.Forget(kDirectory);
  const uint64_t asked = book_.Now();
  book_.ChangedName(kDirectory, "a", kFile, true);
  EXPECT_TRUE(book_.Take(kDirectory, LeaseMode::kShared, true, asked));
  book_.LearnNames(kDirectory, {}, asked);
  EXPECT_EQ(Find("a"), -1);
}

TEST_F(LeaseBookTest, ALeaseIsRaisedOnlyIfItWasHeldAllTheWhile) {
  const uint64_t since = book_.Now();
  book_.Raise(kFile, since);
  EXPECT_EQ(book_.ModeOf(kFile), LeaseMode::kNone) << "it was forgotten";
  EXPECT_TRUE(book_.Take(kFile, LeaseMode::kShared, false, since));
  book_.Raise(kFile, since);
  EXPECT_EQ(book_.ModeOf(kFile), LeaseMode::kShared) << "it is another lease";
  const uint64_t asked = book_.Now();
  book_.Raise(kFile, asked);
  EXPECT_EQ(book_.ModeOf(kFile), LeaseMode::kExclusive);
  book_.Recall(kFile, LeaseMode::kShared);
  book_.Raise(kFile, asked);
  EXPECT_EQ(book_.ModeOf(kFile), LeaseMode::kShared) << "answers and recalls cross";
}

TEST_F(LeaseBookTest, APathLeaseCoversOnlyThePermissions) {
  const Attr attr{.inode = kDirectory, .mode = S_IFDIR | 0755};
  const uint64_t before = book_.Now();
  book_.Recall(kDirectory, LeaseMode::kNone);
  book_.TakePath(attr, before);
  EXPECT_FALSE(book_.FindPath(kDirectory)) << "the recall has overtaken the answer";
  book_.TakePath(attr, book_.Now());
  book_.LearnName(kDirectory, "a", kFile, book_.Now());
  EXPECT_TRUE(book_.FindPath(kDirectory));
  EXPECT_FALSE(book_.Find(kDirectory));
  EXPECT_EQ(Find("a"), -1);
  const uint64_t asked = book_.Now();
  book_.Changed(kDirectory);
  book_.TakePath(attr, asked);
  EXPECT_FALSE(book_.FindPath(kDirectory)) << "the answer may be older than this client's own change";
  book_.TakePath(attr, book_.Now());
  book_.Recall(kDirectory, LeaseMode::kNone);
  EXPECT_FALSE(book_.FindPath(kDirectory));
}

TEST_F(LeaseBookTest, ARecallEndsIt) {
  book_.LearnNames(kDirectory, {Entry("a", kFile)}, book_.Now());
  const uint64_t since = book_.Now();
  book_.Recall(kDirectory, LeaseMode::kNone);
  EXPECT_EQ(Find("a"), -1);
  EXPECT_EQ(Find("b"), -1);
  EXPECT_FALSE(book_.Take(kDirectory, LeaseMode::kShared, true, since)) << "answers and recalls cross";
  EXPECT_TRUE(book_.Take(kDirectory, LeaseMode::kShared, true, book_.Now()));
  book_.LearnNames(kDirectory, {}, since);
  EXPECT_EQ(Find("b"), -1);
}

TEST_F(LeaseBookTest, TooManyNamesAreForgottenNotTakenForNone) {
  book_.LearnNames(kDirectory, {}, book_.Now());
  book_.ChangedName(kDirectory, "first", kFile, true);
  for (int i = 0; i < 600'000; ++i) book_.ChangedName(kDirectory, std::to_string(i), kFile, true);
  EXPECT_EQ(Find("first"), -1);
  EXPECT_EQ(Find("none"), -1);
  EXPECT_EQ(Find("599999"), 11);
}

}  // namespace
}  // namespace shoal::client
