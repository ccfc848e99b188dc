#include "fuse/state/cached_names.h"

#include <gtest/gtest.h>

#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

constexpr InodeId kOne{10}, kOther{20};
const CachedNames::Time kStart{std::chrono::hours(1)};
constexpr NameTimeouts kTimeouts{100ms, 1s};

bool Add(CachedNames& names, InodeId directory, const std::string& name, CachedNames::Time now) {
  return names.Add(directory, name, now, kTimeouts) > 0s;
}

TEST(CachedNames, AreLentForLongerWhenTheKernelSoonAsksAgain) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  EXPECT_EQ(names.Add(kOne, "a", kStart, kTimeouts), 100ms);
  EXPECT_EQ(names.Add(kOne, "a", kStart + 1ms, kTimeouts), 100ms) << "as for a creation after its look-up";
  EXPECT_EQ(names.Until(kOne), kStart + 101ms);
  EXPECT_EQ(names.Add(kOne, "a", kStart + 200ms, kTimeouts), 1s);
  EXPECT_EQ(names.Add(kOne, "b", kStart + 300ms, kTimeouts), 100ms);
  EXPECT_EQ(names.Until(kOne), kStart + 1200ms);
  names.Move(kOne, "a", kOther, "a", false);
  EXPECT_EQ(names.Until(kOther), kStart + 1200ms);
  EXPECT_EQ(names.Add(kOne, "b", kStart + 1h, kTimeouts), 100ms);
  names.Expired(kOther);
  EXPECT_EQ(names.Until(kOther), CachedNames::Time());
}

TEST(CachedNames, AreTakenWithTheirDirectory) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  for (const char* name : {"a", "b", "a"}) EXPECT_TRUE(Add(names, kOne, name, kStart));
  EXPECT_TRUE(Add(names, kOther, "c", kStart));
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
  EXPECT_FALSE(Add(names, kOne, "a", kStart + CachedNames::kShared / 2));
  EXPECT_TRUE(Add(names, kOther, "a", kStart));
  EXPECT_TRUE(Add(names, kOne, "a", kStart + CachedNames::kShared));
}

TEST(CachedNames, GoWithARename) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  Add(names, kOne, "a", kStart);
  EXPECT_TRUE(names.Move(kOne, "a", kOther, "b", false).moved);
  EXPECT_FALSE(names.Remove(kOne, "a"));
  EXPECT_FALSE(names.Move(kOne, "new", kOther, "b", false).moved)
      << "what had the name is gone, and the new one is not cached";
  EXPECT_EQ(names.size(), 0u);
  Add(names, kOther, "b", kStart);
  EXPECT_TRUE(names.Move(kOne, "new", kOther, "b", false).replaced);
  Add(names, kOther, "b", kStart);
  EXPECT_TRUE(names.Move(kOne, "a", kOther, "b", true).moved);
  EXPECT_TRUE(names.Remove(kOne, "a"));
  EXPECT_TRUE(names.Remove(kOther, "b"));
}

// A rename holds the kernel's directory lock, so an invalidation of the old name waits and then misses the entry. The
// entry must therefore still count as cached, under its new name.
TEST(CachedNames, GoWithARenameWhileTheyExpire) {
  Ledger ledger(NewMemory());
  CachedNames names(ledger);
  Add(names, kOne, "a", kStart);
  EXPECT_EQ(names.Take(kOne, kStart), std::vector<std::string>{"a"});
  EXPECT_TRUE(names.Move(kOne, "a", kOne, "b", false).moved);
  EXPECT_EQ(names.Take(kOne, kStart), std::vector<std::string>{"b"});
  EXPECT_TRUE(names.Take(kOne, kStart).empty());
  names.Expired(kOne);
  EXPECT_FALSE(names.Move(kOne, "b", kOne, "c", false).moved);
}

}  // namespace
}  // namespace shoal::fuse
