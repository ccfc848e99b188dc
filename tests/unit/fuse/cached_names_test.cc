#include "fuse/cached_names.h"

#include <gtest/gtest.h>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

constexpr InodeId kOne{10}, kOther{20};
const CachedNames::Time kStart{std::chrono::hours(1)};

TEST(CachedNames, AreTakenWithTheirDirectory) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  for (const char* name : {"a", "b", "a"}) EXPECT_TRUE(names.Add(kOne, name, kStart));
  EXPECT_TRUE(names.Add(kOther, "c", kStart));
  EXPECT_EQ(names.size(), 3u);
  EXPECT_TRUE(names.Remove(kOne, "b"));
  EXPECT_FALSE(names.Remove(kOne, "b"));
  EXPECT_EQ(names.Take(kOne, kStart), std::vector<std::string>{"a"});
  EXPECT_TRUE(names.Take(kOne, kStart).empty());
  EXPECT_EQ(names.size(), 1u);
  names.Forget(kOther);
  EXPECT_EQ(names.size(), 0u);
}

TEST(CachedNames, AreNotKeptForAWhileWhereOthersAreAtWork) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  names.Take(kOne, kStart);
  EXPECT_FALSE(names.Add(kOne, "a", kStart + CachedNames::kShared / 2));
  EXPECT_TRUE(names.Add(kOther, "a", kStart));
  EXPECT_TRUE(names.Add(kOne, "a", kStart + CachedNames::kShared));
}

TEST(CachedNames, GoWithARename) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  names.Add(kOne, "a", kStart);
  EXPECT_TRUE(names.Move(kOne, "a", kOther, "b", false).moved);
  EXPECT_FALSE(names.Remove(kOne, "a"));
  EXPECT_FALSE(names.Move(kOne, "new", kOther, "b", false).moved)
      << "what had the name is gone, and the new one is not cached";
  EXPECT_EQ(names.size(), 0u);
  names.Add(kOther, "b", kStart);
  EXPECT_TRUE(names.Move(kOne, "new", kOther, "b", false).replaced);
  names.Add(kOther, "b", kStart);
  EXPECT_TRUE(names.Move(kOne, "a", kOther, "b", true).moved);
  EXPECT_TRUE(names.Remove(kOne, "a"));
  EXPECT_TRUE(names.Remove(kOther, "b"));
}

// The rename holds the lock for which the expiry of the old name waits.
TEST(CachedNames, GoWithARenameWhileTheyExpire) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  names.Add(kOne, "a", kStart);
  EXPECT_EQ(names.Take(kOne, kStart), std::vector<std::string>{"a"});
  EXPECT_TRUE(names.Move(kOne, "a", kOne, "b", false).moved);
  EXPECT_EQ(names.Take(kOne, kStart), std::vector<std::string>{"b"});
  EXPECT_TRUE(names.Take(kOne, kStart).empty());
  names.Expired(kOne);
  EXPECT_FALSE(names.Move(kOne, "b", kOne, "c", false).moved);
}

}  // namespace
}  // namespace shoal::fuse
