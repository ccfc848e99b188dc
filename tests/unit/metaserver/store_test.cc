#include "metaserver/db/store.h"

#include <gtest/gtest.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include <future>
#include <map>
#include <random>

#include "common/proto/record.pb.h"
#include "metaserver/db/meta_env.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/slice.h"
#include "tests/support/temp_dir.h"

namespace shoal::meta {
namespace {

class StoreTest : public ::testing::Test {
 protected:
  void SetUp() override {
    leveldb::Options options;
    options.create_if_missing = true;
    options.comparator = CountingComparator();
    leveldb::DB* db = nullptr;
    ASSERT_TRUE(leveldb::DB::Open(options, dir_.path() + "/db", &db).ok());
    db_.reset(db);
    loop_.Start();
    Reopen(64 << 20);
  }
  void TearDown() override {
    if (store_) store_->Stop();
    loop_.Sync([this] { store_.reset(); });
    loop_.Stop();
    db_.reset();
  }
  void Reopen(size_t cache_bytes) {
    if (store_) store_->Stop();
    loop_.Sync([this] { store_.reset(); });
    store_ = std::make_unique<Store>(loop_, db_.get(), Store::Options{.cache_bytes = cache_bytes}, metrics_);
  }

  static std::unique_ptr<Message> Inode(uint64_t size) {
    auto inode = std::make_unique<pb::InodeRecord>();
    inode->set_size(size);
    return inode;
  }
  // As the commit thread would.
  void WriteToDb(const Key& key, uint64_t size) {
    leveldb::WriteBatch batch;
    PutRecord(&batch, key, *Inode(size));
    ASSERT_TRUE(db_->Write(leveldb::WriteOptions(), &batch).ok());
  }
  void Apply(TxnId txn, const Key& key, std::unique_ptr<Message> record) {
    std::vector<RecordChange> changes;
    changes.push_back({key, std::move(record)});
    loop_.Sync([&] { store_->Apply(txn, std::move(changes)); });
  }
  void Logged(TxnId txn) {
    loop_.Sync([&] { store_->Logged(txn); });
  }
  // -2: cold, -1: absent, else the size.
  int64_t Look(const Key& key) {
    int64_t size = -2;
    loop_.Sync([&] {
      const StoreEntry* entry = store_->Find(key);
      if (!entry) return;
      size = entry->record ? static_cast<const pb::InodeRecord&>(*entry->record).size() : -1;
    });
    return size;
  }
  Status Fetch(const Key& key) {
    std::vector<ColdKey> keys = {{key, &pb::InodeRecord::default_instance()}};
    return RunOn(loop_, store_->Fetch(std::move(keys)));
  }
  std::vector<std::pair<uint64_t, uint64_t>> Scan(Store::ScanOptions options, Key* next = nullptr) {
    auto result = RunOn(loop_, store_->Scan(std::move(options)));
    CHECK(result.has_value());
    std::vector<std::pair<uint64_t, uint64_t>> found;
    for (const auto& record : result->records) {
      pb::InodeRecord inode;
      CHECK(inode.ParseFromString(record.value));
      found.emplace_back(record.key.number(0), inode.size());
    }
    if (next) *next = result->next;
    return found;
  }
  static Store::ScanOptions AllInodes() {
    Store::ScanOptions options;
    options.start = Key(KeyKind::kInode);
    options.end = options.start.PrefixEnd();
    return options;
  }

  test::TempDir dir_;
  std::unique_ptr<leveldb::DB> db_;
  EventLoop loop_{"store-test"};
  Metrics metrics_;
  std::unique_ptr<Store> store_;
};

const Key kOne = InodeKey(InodeId(1)), kTwo = InodeKey(InodeId(2)), kThree = InodeKey(InodeId(3));

TEST_F(StoreTest, ColdThenWarm) {
  WriteToDb(kOne, 11);
  EXPECT_EQ(Look(kOne), -2);
  ASSERT_TRUE(Fetch(kOne));
  EXPECT_EQ(Look(kOne), 11);
  ASSERT_TRUE(Fetch(kTwo));
  EXPECT_EQ(Look(kTwo), -1);
}

TEST_F(StoreTest, ChangesAreSeenBeforeTheyAreLogged) {
  WriteToDb(kOne, 11);
  Apply(TxnId(1), kOne, Inode(12));
  EXPECT_EQ(Look(kOne), 12);
  Apply(TxnId(2), kOne, nullptr);
  EXPECT_EQ(Look(kOne), -1);
}

TEST_F(StoreTest, UnloggedChangesAreNotEvicted) {
  Reopen(1);  // as small as can be
  for (uint64_t i = 0; i < 5000; ++i) Apply(TxnId(i + 1), InodeKey(InodeId(i + 1)), Inode(i));
  for (uint64_t i = 0; i < 5000; ++i) ASSERT_EQ(Look(InodeKey(InodeId(i + 1))), static_cast<int64_t>(i));
  Logged(TxnId(5000));
  EXPECT_LT(store_->cached_records(), 2000u);
}

TEST_F(StoreTest, WhatWasUsedLongestAgoIsEvictedFirst) {
  Reopen(1);
  for (uint64_t i = 1; i <= 5000; ++i) {
    Apply(TxnId(i), InodeKey(InodeId(i)), Inode(i));
    Logged(TxnId(i));
    ASSERT_EQ(Look(kOne), 1);
  }
  EXPECT_EQ(Look(kTwo), -2);
  EXPECT_EQ(Look(InodeKey(InodeId(4500))), 4500);
}

TEST_F(StoreTest, ARecordThatCannotBeParsedIsAnErrorAndNotAbsent) {
  ASSERT_TRUE(db_->Put(leveldb::WriteOptions(), std::string(kOne.view()), "\xff\xff").ok());
  const Status fetched = Fetch(kOne);
  ASSERT_FALSE(fetched);
  EXPECT_EQ(fetched.error().code, ErrorCode::kCorrupt);
  EXPECT_EQ(Look(kOne), -2);
}

TEST_F(StoreTest, ARecordThatCannotBeParsedFailsNobodyWhoReadsOthersWithIt) {
  const Key before = InodeKey(InodeId(101)), bad = InodeKey(InodeId(102)), after = InodeKey(InodeId(103));
  WriteToDb(before, 11);
  ASSERT_TRUE(db_->Put(leveldb::WriteOptions(), std::string(bad.view()), "\xff\xff").ok());
  const auto* type = &pb::InodeRecord::default_instance();
  TaskGroup group(loop_);
  Status all, good;
  loop_.Sync([&] {
    group.Spawn(store_->Fetch({{before, type}, {bad, type}, {after, type}}), &all);
    group.Spawn(store_->Fetch({{before, type}, {after, type}}), &good);
  });
  RunOn(loop_, group.Join());
  EXPECT_FALSE(all);
  EXPECT_TRUE(good);
  EXPECT_EQ(Look(before), 11);
}

TEST_F(StoreTest, AReadThatCrossesAChangeDoesNotBringBackTheOldRecord) {
  WriteToDb(kOne, 11);
  std::vector<ColdKey> keys = {{kOne, &pb::InodeRecord::default_instance()}};
  Task<Status> fetch = store_->Fetch(std::move(keys));
  std::promise<void> fetched;
  auto run = [](Task<Status> task, std::promise<void>* done) -> Task<void> {
    Status status = co_await task;
    CHECK(status.has_value());
    done->set_value();
  };
  TaskGroup group(loop_);
  loop_.Sync([&] {
    group.Spawn(run(std::move(fetch), &fetched));
    // The answer of the pool can only come after this.
    std::vector<RecordChange> changes;
    changes.push_back({kOne, Inode(12)});
    store_->Apply(TxnId(1), std::move(changes));
    store_->Logged(TxnId(1));
    store_->DropCacheForTest();
  });
  fetched.get_future().wait();
  EXPECT_EQ(Look(kOne), -2);  // not the old one
  Task<void> join = group.Join();
  RunOn(loop_, std::move(join));
}

TEST_F(StoreTest, WhatIsReadOnTheLoopStaysUntilItsReaderIsDone) {
  Reopen(1);
  constexpr uint64_t kRecords = 2000;
  for (uint64_t i = 1; i <= kRecords; ++i) WriteToDb(InodeKey(InodeId(i)), i);
  loop_.Sync([&] {
    for (uint64_t i = 1; i <= kRecords + 1; ++i)
      EXPECT_NE(store_->ReadCached({InodeKey(InodeId(i)), &pb::InodeRecord::default_instance()}), nullptr);
  });
  EXPECT_EQ(Look(InodeKey(InodeId(5))), 5);
  EXPECT_EQ(Look(InodeKey(InodeId(kRecords + 1))), -1);
  loop_.Sync([&] { store_->Evict(); });
  EXPECT_EQ(Look(InodeKey(InodeId(6))), -2);
}

TEST_F(StoreTest, WhatHangsOnANewInodeIsKnownToBeAbsent) {
  loop_.Sync([&] { store_->MarkFresh(KeyKind::kInode, 7); });
  const Key extent = ExtentKey(InodeId(7), 3);
  EXPECT_EQ(Look(extent), -1);
  EXPECT_EQ(Look(ExtentKey(InodeId(8), 3)), -2);
  EXPECT_EQ(Look(DentryKey(InodeId(7), 0x100)), -1);
  Apply(TxnId(1), extent, Inode(5));
  EXPECT_EQ(Look(extent), 5);
  WriteToDb(extent, 5);
  Logged(TxnId(1));
  loop_.Sync([&] { store_->DropCacheForTest(); });
  EXPECT_EQ(Look(extent), -2) << "an evicted record must be read again";
}

TEST_F(StoreTest, ScansSeeChangesThatAreNotLogged) {
  WriteToDb(kOne, 1);
  WriteToDb(kTwo, 2);
  Apply(TxnId(1), kOne, nullptr);
  Apply(TxnId(2), kTwo, Inode(22));
  Apply(TxnId(3), kThree, Inode(33));
  using Found = std::vector<std::pair<uint64_t, uint64_t>>;
  EXPECT_EQ(Scan(AllInodes()), (Found{{2, 22}, {3, 33}}));
}

TEST_F(StoreTest, ScansGoOnWhereTheyStopped) {
  for (uint64_t i = 1; i <= 10; ++i) WriteToDb(InodeKey(InodeId(i)), i);
  Apply(TxnId(1), InodeKey(InodeId(11)), Inode(11));
  Store::ScanOptions options = AllInodes();
  options.max_records = 3;
  uint64_t expected = 1;
  while (true) {
    Key next;
    for (const auto& [id, size] : Scan(options, &next)) {
      EXPECT_EQ(id, expected++);
    }
    if (next.empty()) break;
    options.start = next;
  }
  EXPECT_EQ(expected, 12u);
}

TEST_F(StoreTest, ScansLookAtABoundedNumberOfRecords) {
  for (uint64_t i = 1; i <= 100; ++i) WriteToDb(InodeKey(InodeId(i)), i);
  Store::ScanOptions options = AllInodes();
  options.max_steps = 40;
  options.filter = [](const Key& key, std::string_view) { return key.number(0) == 95; };
  Key next;
  EXPECT_TRUE(Scan(options, &next).empty());
  ASSERT_FALSE(next.empty());
  options.start = next;
  EXPECT_TRUE(Scan(options, &next).empty());
  options.start = next;
  EXPECT_EQ(Scan(options, &next).size(), 1u);
  EXPECT_TRUE(next.empty());
}

class TombstonesTest : public StoreTest {
 protected:
  static constexpr uint64_t kDeleted = 20000;

  // Size 0 deletes them.
  void Change(uint64_t first, uint64_t end, uint64_t size) {
    std::vector<RecordChange> changes;
    for (uint64_t id = first; id < end; ++id) {
      const Key key = InodeKey(InodeId(id));
      changes.push_back({key, size ? Inode(size) : nullptr});
      if (size) PutRecord(&unlogged_, key, *Inode(size));
      else unlogged_.Delete(SliceOf(key));
      if (size) model_[id] = size;
      else model_.erase(id);
    }
    loop_.Sync([&] { store_->Apply(TxnId(++txn_), std::move(changes)); });
  }
  void Log() {
    ASSERT_TRUE(db_->Write({}, &unlogged_).ok());
    unlogged_.Clear();
    Logged(TxnId(txn_));
  }
  void FillAndEmpty() {
    Change(1, kDeleted, 1);
    Change(1, kDeleted, 0);
    Log();
  }
  // The work that it took.
  uint64_t ExpectAsModel(uint64_t first, uint64_t end) {
    const Counter& work = metrics_.counter("shoal_metaserver_db_scan_comparisons_total", "");
    const uint64_t before = work.value();
    const auto found = Scan(Store::ScanOptions::Of({InodeKey(InodeId(first)), InodeKey(InodeId(end))}, SIZE_MAX));
    EXPECT_EQ(found, decltype(found)(model_.lower_bound(first), model_.lower_bound(end)));
    return work.value() - before;
  }

  uint64_t txn_ = 0;
  leveldb::WriteBatch unlogged_;
  std::map<uint64_t, uint64_t> model_;
};

TEST_F(TombstonesTest, OnlyTheFirstLookAtAnEmptiedQueuePassesThem) {
  FillAndEmpty();
  EXPECT_GT(ExpectAsModel(1, 10), kDeleted / 2);  // also those beyond its end
  EXPECT_EQ(ExpectAsModel(1, 10), 0u);
  EXPECT_EQ(ExpectAsModel(500, 600), 0u);
  for (const uint64_t size : {7, 0, 8, 0}) {
    Change(5, 7, size);
    EXPECT_LT(ExpectAsModel(1, 10), 500u);
    Log();
    EXPECT_LT(ExpectAsModel(1, 10), 500u);
  }
  EXPECT_EQ(ExpectAsModel(1, 10), 0u);
}

TEST_F(TombstonesTest, AQueueThatIsReadFromItsStartTakesLinearWork) {
  constexpr uint64_t kPage = 100;
  Change(1, kDeleted, 1);
  Log();
  for (uint64_t id = 1; id < kDeleted; id += kPage) {
    ASSERT_EQ(Scan(Store::ScanOptions::Of(KeyKind::kInode, 1)).at(0).first, id);
    Change(id, id + kPage, 0);
    Log();
  }
  EXPECT_LT(metrics_.counter("shoal_metaserver_db_scan_comparisons_total", "").value(), 25 * kDeleted);
}

TEST_F(TombstonesTest, ScansAgreeWithAModel) {
  std::mt19937_64 random(1);
  for (int step = 0; step < 150; ++step) {
    const uint64_t first = 1 + random() % 6000, what = random() % 8;
    if (what == 0) Change(first, first + 1500, 1);
    if (what <= 1) Change(first + random() % 3, first + 1500, 0);
    if (what == 2 || what == 3) Change(first, first + 1 + random() % 3, 1 + random() % 9);
    if (random() % 2) Log();
    const uint64_t from = 1 + random() % 6000;
    ExpectAsModel(from, from + random() % 3000);
  }
}

TEST_F(TombstonesTest, AScanThatIsOvertakenSeesItsOwnInstant) {
  FillAndEmpty();
  Change(0, 1, 1);
  Change(100, 101, 1);
  Log();
  std::promise<void> began, overtaken;
  Store::ScanOptions slow = AllInodes();
  slow.filter = [&](const Key& key, std::string_view) {
    if (key.number(0) != 0) return true;
    began.set_value();
    overtaken.get_future().wait();
    return false;
  };
  auto found = std::async(std::launch::async, [&] { return Scan(slow); });
  began.get_future().wait();
  Change(100, 101, 0);
  Change(200, 201, 1);
  Log();
  for (int look = 0; look < 2; ++look) ExpectAsModel(1, kDeleted);
  overtaken.set_value();
  EXPECT_EQ(found.get(), (std::vector<std::pair<uint64_t, uint64_t>>{{100, 1}}));
  ExpectAsModel(0, kDeleted);
}

TEST_F(TombstonesTest, MoreRecordsThanItListsAreFound) {
  FillAndEmpty();
  ExpectAsModel(1, 10);
  Change(1, 260'000, 1);
  Log();
  ExpectAsModel(1, 100);
  ExpectAsModel(259'900, 300'000);
}

}  // namespace
}  // namespace shoal::meta
