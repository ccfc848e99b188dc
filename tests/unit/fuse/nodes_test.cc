#include "fuse/state/nodes.h"

#include <gtest/gtest.h>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

constexpr InodeId kInode{77};

TEST(NodesTest, AnInodeHasItsOwnNumber) {
  Ledger ledger(NewMemory());
  Nodes nodes(ledger);
  EXPECT_EQ(nodes.NumberOf(kInode), 77u);
  EXPECT_EQ(nodes.InodeOf(77), kInode);
  nodes.Told(77);
  nodes.Told(77);
  EXPECT_TRUE(nodes.Knows(kInode));
  EXPECT_FALSE(nodes.Forget(77, 1)) << "another answer has reached the kernel since";
  EXPECT_TRUE(nodes.Forget(77, 1));
  EXPECT_FALSE(nodes.Knows(kInode));
}

TEST(NodesTest, ADirectoryIsKnownByAllItsNumbersUntilTheKernelForgetsThem) {
  Ledger ledger(NewMemory());
  Nodes nodes(ledger);
  nodes.Told(77);
  nodes.Renumber(kInode);
  const uint64_t second = nodes.NumberOf(kInode);
  nodes.Told(second);
  EXPECT_NE(second, 77u);
  EXPECT_EQ(nodes.InodeOf(second), kInode);
  EXPECT_EQ(nodes.InodeOf(77), kInode);
  EXPECT_TRUE(nodes.Several(kInode));
  EXPECT_TRUE(nodes.Forget(77, 1));
  EXPECT_FALSE(nodes.Several(kInode));
  EXPECT_TRUE(nodes.Knows(kInode));
  EXPECT_EQ(nodes.NumberOf(kInode), second);
  EXPECT_TRUE(nodes.Forget(second, 1));
  EXPECT_FALSE(nodes.Knows(kInode));
  EXPECT_EQ(nodes.NumberOf(kInode), 77u);
}

TEST(NodesTest, TheOldNumberCountsAgainWhenTheNewOneIsForgotten) {
  Ledger ledger(NewMemory());
  Nodes nodes(ledger);
  nodes.Told(77);
  nodes.Renumber(kInode);
  const uint64_t second = nodes.NumberOf(kInode);
  nodes.Told(second);
  EXPECT_TRUE(nodes.Forget(second, 1));
  EXPECT_EQ(nodes.NumberOf(kInode), 77u);
  nodes.Renumber(kInode);
  EXPECT_NE(nodes.NumberOf(kInode), second) << "the kernel may still be forgetting that";
}

TEST(NodesTest, ANumberThatNeverReachedTheKernelGoesWithTheOthers) {
  Ledger ledger(NewMemory());
  Nodes nodes(ledger);
  nodes.Told(77);
  nodes.Renumber(kInode);
  EXPECT_TRUE(nodes.Forget(77, 1));
  EXPECT_FALSE(nodes.Knows(kInode));
}

TEST(NodesTest, GenerationsTellNumbersOfOtherMountsApart) {
  Ledger ledger(NewMemory());
  Nodes nodes(ledger), later(ledger);
  const InodeId directory(77);
  EXPECT_EQ(nodes.GenerationOf(1), 0u) << "the root";
  EXPECT_EQ(nodes.GenerationOf(77), later.GenerationOf(77));
  nodes.Renumber(directory);
  const uint64_t number = nodes.NumberOf(directory);
  EXPECT_GT(nodes.GenerationOf(number), 1u);
  EXPECT_NE(nodes.GenerationOf(number), later.GenerationOf(number));
}

}  // namespace
}  // namespace shoal::fuse
