#include "fuse/state/ledger.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include "fuse/state/cached_names.h"
#include "fuse/state/nodes.h"
#include "tests/unit/fuse/test_ledger.h"

namespace shoal::fuse {
namespace {

Result<MountFacts> FactsOf(const Ledger& ledger) {
  std::vector<Descriptor> fds(kHandoverFds);
  fds[kLedgerIndex] = Descriptor(dup(ledger.fd()));
  return ReadFacts(fds);
}

TEST(LedgerTest, RecordsOfAllSizesPassOn) {
  Ledger ledger(NewMemory());
  std::vector<Record> records(20'000);
  for (uint64_t i = 0; i < records.size(); ++i)
    records[i] = ledger.Put(RecordKind::kName, i, std::string(i % 256, 'x'));
  for (size_t i = 0; i < records.size(); i += 2) records[i] = Record();
  const auto next = LeftBy(ledger);
  const Record added = next->Put(RecordKind::kPaged, uint64_t{0}, "y");
  const std::vector<Record> found = next->Inherit(RecordKind::kName);
  EXPECT_EQ(found.size(), 10'000u);
  for (const Record& one : found) ASSERT_EQ(one.text<uint64_t>(), std::string((one.body<uint64_t>() | 1) % 256, 'x'));
}

TEST(LedgerTest, NodesKeepCountsAndNewNumbers) {
  constexpr InodeId kMoved{77};
  Ledger ledger(NewMemory());
  Nodes before(ledger);
  before.Told(77);
  before.Told(77);
  before.Renumber(kMoved);
  const uint64_t second = before.NumberOf(kMoved);
  before.Told(second);
  const auto next = LeftBy(ledger);
  Nodes after(*next);
  after.Inherit();
  after.MarkInexact();
  EXPECT_EQ(after.NumbersOf(kMoved), before.NumbersOf(kMoved));
  EXPECT_EQ(after.InodeOf(second), kMoved);
  EXPECT_EQ(after.GenerationOf(second), before.GenerationOf(second));
  EXPECT_FALSE(after.IsExact(77));
  EXPECT_FALSE(after.Forget(77, 1));
  after.Renumber(kMoved);
  EXPECT_GT(after.NumberOf(kMoved), second);
}

TEST(LedgerTest, NamesStayUntilTheyHaveExpired) {
  Ledger ledger(NewMemory());
  CachedNames before(ledger);
  before.Add(kRootInode, "name", {}, {std::chrono::seconds(1), std::chrono::seconds(1)});
  before.Take(kRootInode, {});
  const auto next = LeftBy(ledger);
  CachedNames after(*next);
  after.Inherit({});
  EXPECT_EQ(after.Take(kRootInode, {}), std::vector<std::string>{"name"});
  before.Expired(kRootInode);
  EXPECT_TRUE(LeftBy(ledger)->Inherit(RecordKind::kName).empty());
}

TEST(LedgerTest, OneThatLacksARecordIsRefused) {
  Ledger ledger(Descriptor(memfd_create("test", MFD_CLOEXEC | MFD_ALLOW_SEALING)));
  ledger.WriteFacts(MountFacts());
  EXPECT_TRUE(FactsOf(ledger));
  ASSERT_EQ(fcntl(ledger.fd(), F_ADD_SEALS, F_SEAL_GROW), 0);
  EXPECT_FALSE(ledger.Put(RecordKind::kPaged, uint64_t{1}));
  EXPECT_FALSE(FactsOf(ledger));
}

TEST(LedgerTest, AnUnknownVersionIsRefused) {
  Ledger ledger(NewMemory());
  ledger.WriteFacts(MountFacts());
  ASSERT_EQ(pwrite(ledger.fd(), "\x7f", 1, 8), 1);
  EXPECT_FALSE(FactsOf(ledger));
}

TEST(LedgerTest, AnotherWireVersionIsRefused) {
  Ledger ledger(NewMemory());
  ledger.WriteFacts(MountFacts());
  ASSERT_TRUE(FactsOf(ledger));
  ASSERT_EQ(pwrite(ledger.fd(), "\x7f", 1, 12), 1);
  EXPECT_FALSE(FactsOf(ledger));
}

}  // namespace
}  // namespace shoal::fuse
