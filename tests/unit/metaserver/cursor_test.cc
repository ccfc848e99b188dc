// Tests the database cursors and ChunkPass, the scan of all chunk records, on a real LevelDB.
#include "metaserver/db/cursor.h"

#include <gtest/gtest.h>
#include <leveldb/db.h>

#include <filesystem>
#include <fstream>

#include "metaserver/db/chunk_pass.h"
#include "metaserver/db/state_db.h"
#include "tests/support/temp_dir.h"

namespace shoal::meta {
namespace {

// Sets up a database with chunk records 1 to 5, each with its id as its version, between two records of other kinds.
class CursorTest : public testing::Test {
 protected:
  using Numbers = std::vector<uint64_t>;
  static constexpr std::string_view kGarbage = "\xff\xff\xff";

  void SetUp() override {
    Open(StateDb::Mode::kNew);
    Put(InodeKey(kRootInode).view(), "");
    for (uint32_t id = 1; id <= 5; ++id) PutChunk(id);
    Put(WorkKey(ChunkId(1)).view(), "");
  }
  void Open(StateDb::Mode mode) { state_ = StateDb::Open(top_.path() + "/db", mode).value(); }
  leveldb::DB* db() { return state_->db(); }
  static Key At(uint64_t chunk) { return ChunkKey(ChunkId(chunk)); }
  void Put(std::string_view key, std::string_view value) {
    ASSERT_TRUE(db()->Put({}, std::string(key), std::string(value)).ok());
  }
  void PutChunk(uint32_t id) {
    pb::ChunkRecord chunk;
    chunk.set_version(id);
    Put(At(id).view(), chunk.SerializeAsString());
  }
  // Corrupts the LevelDB block that contains `text` by overwriting one byte, and reopens the database.
  void DamageBlockWith(const std::string& text) {
    db()->CompactRange(nullptr, nullptr);
    state_.reset();
    for (const auto& entry : std::filesystem::directory_iterator(top_.path() + "/db")) {
      if (entry.path().extension() != ".ldb") continue;
      std::fstream file(entry.path(), std::ios::in | std::ios::out | std::ios::binary);
      const size_t at = std::string(std::istreambuf_iterator<char>(file), {}).find(text);
      if (at != std::string::npos) file.seekp(static_cast<std::streamoff>(at)).put('?');
    }
    Open(StateDb::Mode::kExisting);
  }
  static Numbers Rest(auto&& cursor) {
    Numbers numbers;
    for (; cursor.valid(); cursor.Next()) numbers.push_back(cursor.key().number(0));
    return numbers;
  }
  static ErrorCode CodeOf(const Status& status) { return status ? ErrorCode::kOk : status.error().code; }
  Status Visit(ChunkPass& pass, size_t most = SIZE_MAX) {
    auto visit = [&](ChunkId id, const pb::ChunkRecord& chunk) {
      EXPECT_EQ(chunk.version(), id.value);
      visited_.push_back(id.value);
    };
    return pass.Run(visit, most);
  }

  test::TempDir top_;
  std::unique_ptr<StateDb> state_;
  std::atomic<bool> stop_{false};
  Numbers visited_;
};

TEST_F(CursorTest, StaysInItsRange) {
  EXPECT_EQ(Rest(Cursor({db()}, KeyKind::kChunk)), (Numbers{1, 2, 3, 4, 5}));
  EXPECT_EQ(Rest(Cursor({db()}, {At(2), At(4)})), (Numbers{2, 3}));
  EXPECT_EQ(Rest(Cursor({db()}, At(3))), Numbers{3});
  EXPECT_EQ(Rest(Cursor({db()}, KeyKind::kDentry)), Numbers{});
  EXPECT_EQ(Rest(Cursor({db()}, ScanRange())).size(), 7u);
  EXPECT_FALSE(Cursor({db()}).valid());
}

TEST_F(CursorTest, FindsTheLastOfARange) {
  Cursor cursor({db()});
  for (const auto& [range, last] : {std::pair<ScanRange, Key>{KeyKind::kChunk, At(5)},
                                    {KeyKind::kWork, WorkKey(ChunkId(1))},
                                    {ScanRange(), WorkKey(ChunkId(1))}}) {
    cursor.SeekToLast(range);
    EXPECT_TRUE(cursor.valid() && cursor.key() == last) << last.ToString();
  }
  for (KeyKind empty : {KeyKind::kCommit, KeyKind::kDentry, KeyKind::kSlot}) {
    cursor.SeekToLast(empty);
    EXPECT_FALSE(cursor.valid());
  }
}

TEST_F(CursorTest, ShowsKeysOfAnotherForm) {
  Put("something", "1");
  Cursor cursor({db()});
  cursor.SeekBytes("some");
  ASSERT_TRUE(cursor.valid());
  EXPECT_TRUE(cursor.key().empty());
  EXPECT_EQ(cursor.key_bytes(), "something");
  EXPECT_EQ(cursor.value(), "1");
}

TEST_F(CursorTest, IsCancelledForGood) {
  Cursor cursor({.db = db(), .stop = &stop_}, KeyKind::kChunk);
  stop_ = true;
  EXPECT_EQ(Rest(cursor), Numbers{1});
  stop_ = false;
  cursor.Seek(KeyKind::kChunk);
  EXPECT_FALSE(cursor.valid());
  EXPECT_EQ(CodeOf(cursor.status()), ErrorCode::kCancelled);
}

TEST_F(CursorTest, SeeksRecordsInBothDirections) {
  ASSERT_TRUE(db()->Delete({}, SliceOf(At(3))).ok());
  RecordCursor<pb::ChunkRecord> cursor({db()}, KeyKind::kChunk);
  for (auto [sought, found] : {std::pair{3u, 4u}, {4u, 4u}, {2u, 2u}, {5u, 5u}, {6u, 0u}, {1u, 1u}}) {
    cursor.Seek(At(sought));
    EXPECT_EQ(cursor.valid() ? cursor.record().version() : 0, found) << sought;
  }
}

TEST_F(CursorTest, TellsOfTheFirstRecordThatItSkipped) {
  Put(At(2).view(), kGarbage);
  Put(At(5).view(), kGarbage);
  RecordCursor<pb::ChunkRecord> cursor({db()}, KeyKind::kChunk);
  EXPECT_EQ(Rest(cursor), (Numbers{1, 3, 4}));
  EXPECT_TRUE(cursor.read_status());
  ASSERT_EQ(CodeOf(cursor.status()), ErrorCode::kCorrupt);
  EXPECT_TRUE(cursor.status().error().message.starts_with("chunk 2 "));
  auto ignore = [](const Key&, const pb::ChunkRecord&) { return Status(); };
  EXPECT_EQ(CodeOf(ForEachRecord<pb::ChunkRecord>({db()}, KeyKind::kChunk, ignore)), ErrorCode::kCorrupt);
}

TEST_F(CursorTest, ReadsSingleRecords) {
  Put(At(2).view(), kGarbage);
  const DbReader reader{db()};
  EXPECT_EQ(reader.Read<pb::ChunkRecord>(At(1)).value().version(), 1u);
  EXPECT_EQ(reader.Read<pb::ChunkRecord>(At(2)).error().code, ErrorCode::kCorrupt);
  pb::ChunkRecord chunk;
  EXPECT_FALSE(reader.Find(At(9), &chunk).value());
}

TEST_F(CursorTest, APassInPartsReadsOneSnapshot) {
  ChunkPass pass(db());
  ASSERT_TRUE(Visit(pass, 2));
  EXPECT_FALSE(pass.done());
  PutChunk(6);
  ASSERT_TRUE(db()->Delete({}, SliceOf(At(3))).ok());
  ASSERT_TRUE(Visit(pass, 3));
  EXPECT_TRUE(pass.done());
  EXPECT_EQ(visited_, (Numbers{1, 2, 3, 4, 5}));
}

TEST_F(CursorTest, APassResumesWhereAnotherPaused) {
  ChunkPass first(db(), nullptr, {At(2), At(5)});
  ASSERT_TRUE(Visit(first, 1));
  ChunkPass second(db(), nullptr, first.left());
  ASSERT_TRUE(Visit(second));
  EXPECT_EQ(visited_, (Numbers{2, 3, 4}));
}

TEST_F(CursorTest, ACancelledPassIsNotDone) {
  ChunkPass pass(db(), &stop_);
  ASSERT_TRUE(Visit(pass, 1));
  stop_ = true;
  EXPECT_EQ(CodeOf(Visit(pass)), ErrorCode::kCancelled);
  EXPECT_FALSE(pass.done());
  EXPECT_EQ(visited_, Numbers{1});
}

TEST_F(CursorTest, APassThatSkipsARecordVisitsTheOthersAndFails) {
  const std::string key(At(2).view());
  const std::pair<std::string, std::string_view> cases[] = {{std::string(At(0).view()), kGarbage},
                                                            {std::string(At(6).view()), kGarbage},
                                                            {key + "x", ""},
                                                            {key + "8 bytes.", ""}};
  for (const auto& [bad_key, value] : cases) {
    Put(bad_key, value);
    for (size_t most : {1, 2, 100}) {
      visited_.clear();
      ChunkPass pass(db());
      Status last;
      while (last && !pass.done()) last = Visit(pass, most);
      EXPECT_TRUE(pass.done());
      EXPECT_EQ(CodeOf(last), ErrorCode::kCorrupt);
      EXPECT_EQ(visited_, (Numbers{1, 2, 3, 4, 5}));
    }
    ASSERT_TRUE(db()->Delete({}, bad_key).ok());
  }
}

TEST_F(CursorTest, GoesOnBehindADamagedBlockAndFails) {
  // Large enough to end the table's first block, so chunks 1 to 5 are in the next.
  Put(At(0).view(), std::string(5000, 'y'));
  DamageBlockWith(std::string(1000, 'y'));
  Cursor cursor({db()}, KeyKind::kChunk);
  EXPECT_EQ(Rest(cursor), (Numbers{1, 2, 3, 4, 5}));
  EXPECT_EQ(CodeOf(cursor.status()), ErrorCode::kIo);
  ChunkPass pass(db());
  EXPECT_EQ(CodeOf(Visit(pass)), ErrorCode::kIo);
  EXPECT_FALSE(pass.done());
}

}  // namespace
}  // namespace shoal::meta
