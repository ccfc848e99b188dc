#include "metaserver/events/journal.h"

#include <gtest/gtest.h>

#include <future>
#include <mutex>
#include <set>

#include "common/base/log.h"
#include "common/proto/events.pb.h"
#include "tests/support/fake_files.h"

namespace shoal::meta {
namespace {

class JournalTest : public ::testing::Test {
 protected:
  JournalTest() : loop("test") {
    SilenceLog();
    loop.Start();
    EXPECT_TRUE(files.CreateDirectory("/data"));
    Start();
  }
  ~JournalTest() override {
    journal.reset();
    loop.Stop();
  }
  void Start() {
    journal = std::make_unique<Journal>(loop, files, "/data", [this] { return ++now; });
    journal->Open();
  }
  void Restart() {
    journal.reset();
    Start();
  }
  uint64_t Note(Event event) {
    uint64_t number = 0;
    loop.Sync([&] { number = journal->Note(std::move(event)); });
    return number;
  }
  std::vector<std::string> Texts(uint64_t after = 0) {
    std::vector<std::string> texts;
    loop.Sync([&] {
      for (const auto& event : journal->After(after)) texts.push_back(event->text());
    });
    return texts;
  }
  using Strings = std::vector<std::string>;

  test::FakeFiles files;
  EventLoop loop;
  int64_t now = 0;
  std::unique_ptr<Journal> journal;
};

TEST_F(JournalTest, AnEventDuringTheLastWriteStaysInMemory) {
  std::once_flag once;
  files.before = [&](const std::string&, const std::string&) {
    std::call_once(once, [this] { Note({.kind = EventKind::kServerDead, .text = "late"}); });
  };
  Note({.kind = EventKind::kStopped, .text = "stopping"});
  journal->Stop();
  std::promise<void> write_was_due;
  std::unique_ptr<EventLoop::Timer> timer;
  loop.Sync([&] { timer = loop.RunAfter(200ms, [&] { write_was_due.set_value(); }); });
  write_was_due.get_future().wait();
  loop.Sync([&] { timer.reset(); });
  EXPECT_EQ(Texts(), (Strings{"stopping", "late"}));
}

TEST_F(JournalTest, KeepsOrderAndCausesOverRestarts) {
  uint64_t dead = Note({.kind = EventKind::kServerDead, .text = "c is dead", .server = ServerId(3)});
  uint64_t copied =
      Note({.kind = EventKind::kCopied, .text = "copied", .chunk = ChunkId(7), .server = ServerId(1), .cause = dead});
  uint64_t back = Note({.kind = EventKind::kServerUp, .text = "c is back", .server = ServerId(3)});
  for (int run = 0; run < 2; ++run) {
    EXPECT_EQ(Texts(), (Strings{"c is dead", "copied", "c is back"}));
    EXPECT_EQ(Texts(dead), (Strings{"copied", "c is back"}));
    loop.Sync([&] {
      EXPECT_EQ(journal->About(ChunkId(7)), copied);
      EXPECT_EQ(journal->About(ServerId(3)), back);
      EXPECT_EQ(journal->About(ServerId(1)), 0u) << "that was about the chunk";
      Journal::EventPtr event = journal->Find(copied);
      ASSERT_TRUE(event);
      EXPECT_EQ(event->cause(), dead);
      EXPECT_EQ(event->kind(), "copied");
      EXPECT_EQ(event->time_ns(), 2);
    });
    Restart();
  }
  EXPECT_GT(Note({.kind = EventKind::kStarted, .text = "again"}), back);
}

TEST_F(JournalTest, ChunksPushOutNothingElse) {
  Note({.kind = EventKind::kServerDead, .text = "c is dead", .server = ServerId(3)});
  loop.Sync([&] {
    for (uint64_t i = 1; i <= 300'000; ++i)
      journal->Note({.kind = EventKind::kCopied, .text = "copied", .chunk = ChunkId(i)});
    EXPECT_EQ(journal->After(0).size(), 100'001u);
    EXPECT_EQ(journal->About(ChunkId(1)), 0u) << "forgotten with its events";
  });
  Restart();
  Strings texts = Texts();
  EXPECT_EQ(texts.at(0), "c is dead");
  EXPECT_GT(texts.size(), 1000u);
  EXPECT_LE(texts.size(), 100'001u);
  uint64_t bytes = 0;
  for (const std::string& path : files.Paths()) bytes += files.Open(path, Files::Mode::kRead).value()->Size().value();
  EXPECT_LT(bytes, 60u << 20);
}

TEST_F(JournalTest, DamagedEndIsLeftOut) {
  for (const char* text : {"one", "two", "three"}) Note({.kind = EventKind::kRebalance, .text = text});
  journal.reset();
  uint64_t size = files.Open("/data/events", Files::Mode::kRead).value()->Size().value();
  files.FlipBit("/data/events", size - 2);
  Start();
  EXPECT_EQ(Texts(), (Strings{"one", "two"}));
  Note({.kind = EventKind::kRebalance, .text = "four"});
  journal.reset();
  ASSERT_TRUE(files.Open("/data/events", Files::Mode::kReadWrite).value()->Truncate(size - 3));
  Start();
  EXPECT_EQ(Texts(), (Strings{"one", "two"}));
}

TEST_F(JournalTest, FullDiskIsInNobodysWay) {
  files.fails = [](const std::string& call, const std::string&) { return call == "write" ? ENOSPC : 0; };
  Note({.kind = EventKind::kRebalance, .text = "one"});
  EXPECT_EQ(Texts(), Strings{"one"});
  Restart();
  EXPECT_EQ(Texts(), Strings{});
}

TEST_F(JournalTest, SaidAgainIsOneEvent) {
  uint64_t first = Note({.kind = EventKind::kRecoveryFailed, .text = "no replica is alive", .chunk = ChunkId(7)});
  Note({.kind = EventKind::kRebalance, .text = "something else"});
  EXPECT_EQ(Note({.kind = EventKind::kRecoveryFailed, .text = "no replica is alive", .chunk = ChunkId(7)}), first);
  EXPECT_NE(Note({.kind = EventKind::kRecoveryFailed, .text = "no replica is alive", .chunk = ChunkId(8)}), first);
  EXPECT_EQ(Texts().size(), 3u);
}

TEST(EventKindsTest, NamesAreUnique) {
  std::set<std::string_view> names;
  for (const EventKindInfo& info : EventKinds()) {
    EXPECT_TRUE(names.insert(info.name).second) << info.name;
    EXPECT_EQ(FindEventKind(info.name), &info);
  }
  EXPECT_EQ(FindEventKind("no-such-kind"), nullptr);
}

}  // namespace
}  // namespace shoal::meta
