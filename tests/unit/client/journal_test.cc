#include "client/journal/journal.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <csignal>

#include "tests/support/eventually.h"

namespace shoal::client {
namespace {

class JournalFile : public testing::Test {
 protected:
  std::shared_ptr<Journal> Open() { return Journal::Open(memory.get()).value(); }
  static std::string TailFor(uint64_t number) { return std::string(number * 37 % 9000, static_cast<char>(number)); }

  const Descriptor memory{memfd_create("journal", MFD_CLOEXEC)};
};

TEST_F(JournalFile, HasWholeRecordsAfterAKill) {
  for (int round = 0; round < 20; ++round) {
    const auto journal = Open();
    const std::atomic_ref acknowledged(journal->head().durable_txn);
    const uint64_t before = acknowledged;
    const pid_t child = fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      journal->TakeInherited().clear();
      for (JournalEntry entry;; ++acknowledged)
        entry = journal->Add(KeptRecord{acknowledged + 1}, TailFor(acknowledged + 1));
    }
    EXPECT_TRUE(test::Eventually([&] { return acknowledged > before; }));
    kill(child, SIGKILL);
    waitpid(child, nullptr, 0);
    const auto next = Open();
    const std::vector<Journal::Inherited> records = next->TakeInherited();
    ASSERT_TRUE(records.size() == 1 || records.size() == 2);
    EXPECT_GE(records.back().entry.As<KeptRecord>().txn, acknowledged.load());
    for (const auto& [entry, bytes] : records)
      EXPECT_TRUE(entry.Tail<KeptRecord>() == TailFor(entry.As<KeptRecord>().txn));
  }
}

TEST_F(JournalFile, GrowsAndGivesIdleMemoryBack) {
  const auto journal = Open();
  {
    std::vector<Buffer> buffers;
    std::vector<JournalEntry> entries;
    for (int i = 0; i < 100; ++i) {
      buffers.push_back(journal->NewBuffer());
      buffers.back().mutable_data()[0] = 1;
      EXPECT_NE(journal->PositionOf(buffers.back()), 0u);
      entries.push_back(journal->Add(KeptRecord{}, std::string(50'000, 'x')));
    }
  }
  for (uint32_t i = 0; i < 2 * Arena::kIdleTicks; ++i) journal->Tick();
  struct stat file {};
  ASSERT_EQ(fstat(memory.get(), &file), 0);
  EXPECT_LE(file.st_blocks * 512, 2 * sysconf(_SC_PAGESIZE));
}

TEST_F(JournalFile, KnowsTheTouchedBytesOfEachBufferUntilItsMemoryGoesBack) {
  const auto journal = Open();
  std::vector<Buffer> buffers(100);  // enough to need more than one of the journal's memory segments
  for (Buffer& buffer : buffers) {
    buffer = journal->NewBuffer();
    size_t* touched = journal->TouchedBytes(buffer.data());
    ASSERT_TRUE(touched);
    EXPECT_EQ(std::exchange(*touched, 1), 0u);
  }
  buffers.clear();
  EXPECT_EQ(*journal->TouchedBytes(journal->NewBuffer().data()), 1u);
  for (uint32_t i = 0; i < 2 * Arena::kIdleTicks; ++i) journal->Tick();
  EXPECT_EQ(*journal->TouchedBytes(journal->NewBuffer().data()), 0u);
  EXPECT_FALSE(journal->TouchedBytes(Buffer::Allocate(1).data()));
}

TEST_F(JournalFile, IsIncompleteWhileARecordHasNoRoom) {
  const auto journal = Open();
  JournalEntry huge = journal->Add(KeptRecord{}, std::string(2 << 20, 'x'));
  EXPECT_EQ(Open()->head().missing, 1u);
  huge.Reset();
  EXPECT_EQ(Open()->head().missing, 0u);
}

TEST_F(JournalFile, OfAnotherVersionIsRefused) {
  Open();
  EXPECT_TRUE(Journal::Check(memory.get()));
  const uint64_t version = kJournalVersion + 1;
  ASSERT_EQ(pwrite(memory.get(), &version, sizeof version, 8), 8);
  EXPECT_EQ(Journal::Check(memory.get()).error().code, ErrorCode::kNotSupported);
  EXPECT_FALSE(Journal::Open(memory.get()));
}

TEST_F(JournalFile, ChangesItsVersionWithItsRecords) {
  const std::vector<size_t> layout{
      kJournalVersion,      sizeof(JournalHead), sizeof(SessionRecord),  sizeof(EarlyRecord),  sizeof(KeptRecord),
      sizeof(PrefixRecord), sizeof(LeaseRecord), sizeof(FileRecord),     sizeof(HandleRecord), sizeof(LockRecord),
      sizeof(SentRecord),   sizeof(WriteRecord), sizeof(UnstableRecord), sizeof(UnheardRecord)};
  EXPECT_EQ(layout, (std::vector<size_t>{2, 64, 48, 8, 24, 32, 32, 176, 48, 56, 64, 32, 32, 16}));
}

}  // namespace
}  // namespace shoal::client
