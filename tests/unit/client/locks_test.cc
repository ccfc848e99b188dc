// Tests file locks that the metaserver has delegated to a client. The client grants them without requests, and all
// clients must see the same locks as if the metaserver managed them.
#include <future>
#include <random>

#include "metaserver/sessions/lock_table.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"

namespace shoal::client {
namespace {

using test::Client;
using test::Eventually;

constexpr uint64_t kOwner = 1, kOther = 2;

LockRange Byte(uint64_t at) { return {at, at, true, 7}; }

class DelegatedLocks : public testing::Test {
 protected:
  void SetUp() override { NewFile("first"); }
  void TearDown() override { CloseFile(); }

  // Creates and writes a file through the client `keeper`, which then holds the exclusive lease on it.
  void NewFile(const std::string& name) {
    file = keeper.Create(name);
    inode = file->inode();
    keeper.Write(*file, 0, "data");
    ASSERT_TRUE(keeper.Run(keeper.engine().Flush(*file)));
  }
  void CloseFile() { keeper.Close(std::move(file)); }
  Task<Status> Locking(Client& client, uint64_t owner, LockRange range, uint64_t wait_id = 0) {
    return client.engine().SetLock(client.cred(), inode, owner, false, range, wait_id);
  }
  ErrorCode Lock(Client& client, uint64_t owner, LockRange range) {
    return Code(client.Run(Locking(client, owner, range)));
  }
  void Unlock(Client& client, uint64_t owner, LockRange range) {
    EXPECT_TRUE(client.Run(client.engine().Unlock(client.cred(), inode, owner, false, range)));
  }
  std::future<ErrorCode> Wait(Client& client, uint64_t owner, LockRange range, uint64_t wait_id) {
    return std::async(std::launch::async,
                      [=, this, &client] { return Code(client.Run(Locking(client, owner, range, wait_id))); });
  }
  static Task<void> Cancelling(Client& client, uint64_t wait_id) { co_return client.engine().CancelLock(wait_id); }
  static ErrorCode Code(const Status& status) { return status ? ErrorCode::kOk : status.error().code; }
  uint64_t Calls(const std::string& method) {
    return cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", "method=\"" + method + "\"").value();
  }
  // Locks byte 1 until the file's locks are delegated to the client `keeper`. Then unlocks it and locks byte 2 locally.
  // The metaserver is left believing that byte 1 is locked and byte 2 is free.
  void KeepAndChange() {
    ASSERT_TRUE(Eventually([&] {
      const uint64_t before = Calls("SET_LOCK");
      EXPECT_EQ(Lock(keeper, kOwner, Byte(1)), ErrorCode::kOk);
      return Calls("SET_LOCK") == before;
    }));
    Unlock(keeper, kOwner, Byte(1));
    ASSERT_EQ(Lock(keeper, kOwner, Byte(2)), ErrorCode::kOk);
  }
  void ExpectOthersSeeIt() {
    EXPECT_EQ(Lock(other, kOwner, Byte(2)), ErrorCode::kWouldBlock);
    EXPECT_EQ(Lock(other, kOwner, Byte(1)), ErrorCode::kOk);
    EXPECT_EQ(Lock(keeper, kOwner, Byte(1)), ErrorCode::kWouldBlock);
  }

  test::InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  Client keeper{relay.address()}, other{cluster};
  InodeId inode;
  HandlePtr file;
};

TEST_F(DelegatedLocks, CostNoRequests) {
  for (int i = 0; i < 500; ++i) {
    ASSERT_EQ(Lock(keeper, kOwner, Byte(1)), ErrorCode::kOk);
    ASSERT_EQ(Lock(keeper, kOther, Byte(1)), ErrorCode::kWouldBlock);
    Unlock(keeper, kOwner, Byte(1));
  }
  EXPECT_LE(Calls("SET_LOCK"), 30u) << "of 1500; one more for each second";
}

TEST_F(DelegatedLocks, AreSeenByWhoLocks) {
  KeepAndChange();
  ExpectOthersSeeIt();
}

TEST_F(DelegatedLocks, AreSeenByWhoAsks) {
  KeepAndChange();
  const auto found = other.Run(other.engine().GetLock(other.cred(), inode, kOwner, {0, 9, true, 0}));
  ASSERT_TRUE(found && *found);
  EXPECT_EQ((*found)->start, 2u);
  EXPECT_EQ((*found)->pid, 7u);
}

TEST_F(DelegatedLocks, AreNotKeptBesideThoseOfAnotherClient) {
  ASSERT_EQ(Lock(other, kOwner, Byte(5)), ErrorCode::kOk);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(Lock(keeper, kOwner, Byte(1)), ErrorCode::kOk);
  EXPECT_EQ(Calls("SET_LOCK"), 21u);
  EXPECT_EQ(Lock(keeper, kOwner, Byte(5)), ErrorCode::kWouldBlock);
}

TEST_F(DelegatedLocks, GoBackSoonAndThenNobodyWaitsForTheirHolder) {
  KeepAndChange();
  const uint64_t before = Calls("RETURN_LOCKS");
  ASSERT_TRUE(Eventually([&] { return Calls("RETURN_LOCKS") > before; }));
  relay.LoseRequests();
  EXPECT_EQ(Lock(other, kOwner, Byte(2)), ErrorCode::kWouldBlock);
  EXPECT_EQ(Lock(other, kOwner, Byte(1)), ErrorCode::kOk);
  relay.Heal();
}

TEST_F(DelegatedLocks, StayWhileTheyAreInUse) {
  KeepAndChange();
  const uint64_t asked = Calls("SET_LOCK"), renewed = Calls("RETURN_LOCKS");
  ASSERT_TRUE(Eventually(
      [&] { return Lock(keeper, kOwner, Byte(2)) == ErrorCode::kOk && Calls("RETURN_LOCKS") >= renewed + 4; }));
  EXPECT_LT(Calls("SET_LOCK"), asked + 3);
  ExpectOthersSeeIt();
}

TEST_F(DelegatedLocks, SurviveARestartOfTheMetaserver) {
  KeepAndChange();
  cluster.StopMeta();
  cluster.StartMeta();
  ExpectOthersSeeIt();
}

TEST_F(DelegatedLocks, SurviveANewConnection) {
  KeepAndChange();
  relay.Heal();
  ExpectOthersSeeIt();
}

TEST_F(DelegatedLocks, AReturnWhoseAnswerIsLostIsDoneOnce) {
  KeepAndChange();
  const uint64_t before = Calls("RETURN_LOCKS");
  relay.LoseAnswers();
  ASSERT_TRUE(Eventually([&] { return Calls("RETURN_LOCKS") > before; }));
  ASSERT_EQ(Lock(other, kOwner, Byte(1)), ErrorCode::kOk);
  relay.Heal();
  EXPECT_EQ(Lock(keeper, kOwner, Byte(1)), ErrorCode::kWouldBlock);
  EXPECT_EQ(Lock(other, kOwner, Byte(2)), ErrorCode::kWouldBlock);
}

TEST_F(DelegatedLocks, AProgramOfTheSameClientWaitsItsTurn) {
  KeepAndChange();
  const uint64_t before = Calls("RETURN_LOCKS");
  std::future<ErrorCode> waiting = Wait(keeper, kOther, Byte(2), 1);
  ASSERT_TRUE(Eventually([&] { return Calls("RETURN_LOCKS") > before; }));
  EXPECT_EQ(waiting.wait_for(0s), std::future_status::timeout);
  Unlock(keeper, kOwner, Byte(2));
  EXPECT_EQ(waiting.get(), ErrorCode::kOk);
  EXPECT_EQ(Lock(keeper, kOwner, Byte(2)), ErrorCode::kWouldBlock);
}

TEST_F(DelegatedLocks, AWaitIsCancelledWhileTheyGoBack) {
  KeepAndChange();
  const uint64_t before = Calls("RETURN_LOCKS");
  relay.LoseAnswers();
  std::future<ErrorCode> waiting = Wait(keeper, kOther, Byte(2), 1);
  ASSERT_TRUE(Eventually([&] { return Calls("RETURN_LOCKS") > before; }));
  keeper.Run(Cancelling(keeper, 1));
  EXPECT_EQ(waiting.wait_for(10s), std::future_status::ready);
  relay.Heal();
  EXPECT_EQ(waiting.get(), ErrorCode::kInterrupted);
}

TEST_F(DelegatedLocks, AWaitIsCancelledWhileTheyAreRecalled) {
  KeepAndChange();
  Counter& recalls = cluster.meta().metrics().counter("shoal_metaserver_lease_recalls_total", "");
  const uint64_t recalled = recalls.value();
  relay.LoseRequests();
  std::future<ErrorCode> waiting = Wait(other, kOwner, Byte(2), 1);
  ASSERT_TRUE(Eventually([&] { return recalls.value() > recalled; }));
  other.Run(Cancelling(other, 1));
  EXPECT_EQ(waiting.wait_for(10s), std::future_status::ready);
  relay.Heal();
  EXPECT_EQ(waiting.get(), ErrorCode::kInterrupted);
}

TEST_F(DelegatedLocks, ACallEndsWithTheTimeoutWhileTheyCannotGoBack) {
  Client impatient(cluster, 2s);
  HandlePtr own = impatient.Create("own");
  impatient.Write(*own, 0, "data");
  ASSERT_TRUE(impatient.Run(impatient.engine().Flush(*own)));
  inode = own->inode();
  for (int i = 0; i < 5; ++i) ASSERT_EQ(Lock(impatient, kOwner, Byte(1)), ErrorCode::kOk);
  cluster.StopMeta();
  EXPECT_TRUE(Eventually([&] { return Lock(impatient, kOwner, Byte(1)) == ErrorCode::kTimeout; }));
  cluster.StartMeta();
  EXPECT_EQ(Lock(other, kOwner, Byte(1)), ErrorCode::kWouldBlock);
  impatient.Close(std::move(own));
}

TEST(LostLocks, DoNotPushOutThoseOfTheNextSession) {
  test::InProcessCluster cluster({.session_timeout = 3s});
  test::Relay relay(cluster.meta_address().port);
  Client client(relay.address());
  HandlePtr file = client.Create("file");
  auto lock = [&](Client& by, uint64_t owner, uint64_t at) {
    return by.Run(by.engine().SetLock(by.cred(), file->inode(), owner, false, Byte(at), 0)).has_value();
  };
  ASSERT_TRUE(lock(client, kOwner, 1));
  relay.LoseRequests();
  {
    Client successor(cluster);
    ASSERT_TRUE(Eventually([&] { return lock(successor, kOwner, 1); }));
  }
  relay.Heal();
  ASSERT_TRUE(Eventually([&] { return lock(client, kOther, 1); }));
  client.Write(*file, 0, "data");
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(lock(client, kOther, 1)) << i;
  Client other(cluster);
  EXPECT_FALSE(lock(other, kOwner, 1));
  EXPECT_TRUE(client.Run(client.engine().Unlock(client.cred(), file->inode(), kOwner, false, Byte(1))));
  EXPECT_FALSE(lock(other, kOwner, 1));
  client.Close(std::move(file));
}

// Runs random lock calls on two clients. Whether a client or the metaserver decides a call, the result must match that
// of a single LockTable.
TEST_F(DelegatedLocks, AnswerAsOneTableDoes) {
  std::mt19937_64 random(1);
  int steps = 0;
  for (int round = 0; round < 30 && !HasFailure(); ++round) {
    CloseFile();
    NewFile("file " + std::to_string(round));
    shoal::LockTable model;
    for (int step = 0; step < 150 && !HasFailure(); ++step, ++steps) {
      const bool by_other = step > 100 && random() % 4 == 0, flock = random() % 4 == 0;
      Client& client = by_other ? other : keeper;
      const LockOwner owner{SessionId(by_other ? 2 : 1), 1 + random() % 3};
      LockRange range{.exclusive = random() % 2 == 0};
      if (!flock) range.start = random() % 12;
      if (!flock) range.end = range.start + random() % 4;
      const LockRange span{range.start, range.end, range.exclusive, 0};
      Engine& engine = client.engine();
      SCOPED_TRACE("round " + std::to_string(round) + ", step " + std::to_string(step));
      if (const uint64_t what = random() % 20; what < 9) {
        EXPECT_EQ(Code(client.Run(engine.SetLock(client.cred(), inode, owner.owner, flock, range, 0))),
                  Code(model.Lock(inode, flock, owner, span)));
      } else if (what < 19 || flock) {
        EXPECT_TRUE(client.Run(engine.Unlock(client.cred(), inode, owner.owner, flock, range)));
        model.Unlock(inode, flock, owner, span);
      } else {
        const auto found = client.Run(engine.GetLock(client.cred(), inode, owner.owner, range));
        const std::optional<LockRange> expected = model.Test(inode, false, owner, span);
        ASSERT_TRUE(found);
        ASSERT_EQ(found->has_value(), expected.has_value());
        EXPECT_TRUE(!expected || (*found)->start == expected->start);
      }
    }
  }
  EXPECT_LT(Calls("SET_LOCK"), steps / 2u) << "most are to be decided by the keeper";
}

}  // namespace
}  // namespace shoal::client
