// Tests a client that loses its file locks, and clients with more locks, open files or waiting requests than fit in one
// message or within a connection's limit on requests.
#include <future>
#include <latch>

#include "client/session/open_parts.h"
#include "common/proto/clients.pb.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

using test::Client;
using test::Eventually;

constexpr LockRange kWhole{.exclusive = true};

template <typename T>
ErrorCode CodeOf(const Result<T>& result) {
  return result ? ErrorCode::kOk : result.error().code;
}

class LockHolder : public testing::Test {
 protected:
  static ClientOptions Gathering() {
    ClientOptions options = Client::Options();
    options.gather_age = 1h;
    return options;
  }
  void SetUp() override {
    file = holder.Create("file");
    // Retry, because the client buffers writes only once the metaserver has reported enough free space.
    ASSERT_TRUE(Eventually([&] {
      holder.Write(*file, 0, "old");
      return engine.dirty_bytes() > 0;
    }));
    ASSERT_TRUE(holder.Run(engine.Fsync(*file, false)));
    ASSERT_EQ(Lock(holder, *file, 1), ErrorCode::kOk);
  }
  void TearDown() override { (void)holder.Run(engine.Release(std::move(file))); }

  static ErrorCode Lock(Client& client, const Handle& handle, uint64_t owner, LockRange range = kWhole) {
    return CodeOf(client.Run(client.engine().SetLock(client.cred(), handle, owner, false, range, 0)));
  }
  // Disconnects the lock's holder and ends its session, without the holder noticing. Then another client locks and
  // reads the file. Returns what that client read.
  std::string CutOffAndTakeOver() {
    relay.LoseRequests();
    relay.LoseAnswers();
    admin.Evict(0);
    HandlePtr next = other.Open(file->inode());
    EXPECT_EQ(Lock(other, *next, 1), ErrorCode::kOk);
    std::string seen = other.Read(*next, 0, 100);
    other.Close(std::move(next));
    return seen;
  }
  std::string ReadAnew(Client& client) {
    HandlePtr anew = client.Open(file->inode());
    std::string seen = client.Read(*anew, 0, 100);
    client.Close(std::move(anew));
    return seen;
  }
  // Starts all the given tasks at once on a client's event loop.
  class Together {
   public:
    Together(Client& client, std::vector<Task<Status>> tasks) : left_(static_cast<ptrdiff_t>(tasks.size())) {
      client.Run(Begin(std::move(tasks)));
    }
    // Waits for all tasks to finish, and returns how many succeeded.
    size_t Good() {
      left_.wait();
      return good_;
    }

   private:
    Task<void> Begin(std::vector<Task<Status>> tasks) {
      for (Task<Status>& task : tasks) Count(std::move(task)).handle.resume();
      co_return;
    }
    task_internal::Detached Count(Task<Status> task) {
      const Status done = co_await task;
      good_ += done ? 1 : 0;
      left_.count_down();
    }
    std::latch left_;
    size_t good_ = 0;
  };
  static Task<Status> Outcome(Task<Result<Attr>> task) {
    CO_TRY(co_await task);
    co_return Status{};
  }

  test::InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  Client holder{relay.address(), Gathering()}, other{cluster};
  Engine& engine = holder.engine();
  Operator admin{cluster.meta_address()};
  HandlePtr file;
};

TEST_F(LockHolder, FailsInEverythingOnceTheLockIsLost) {
  HandlePtr bystander = holder.Open(file->inode());
  CutOffAndTakeOver();
  relay.Heal();
  EXPECT_EQ(CodeOf(holder.Run(engine.Fsync(*file, false))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.Read(*file, 0, 3))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.Write(*file, 0, Buffer::CopyOf("new")))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.Append(*file, Buffer::CopyOf("new")))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.SetAttr(holder.cred(), file->inode(), {.size = 0}, file.get()))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.Fallocate(*file, 0, 0, 100))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.SeekData(*file, 0))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.CopyRange(*bystander, 0, *file, 10, 3))), ErrorCode::kIo);
  EXPECT_EQ(CodeOf(holder.Run(engine.CopyRange(*file, 0, *bystander, 10, 3))), ErrorCode::kIo);
  EXPECT_EQ(Lock(holder, *file, 1), ErrorCode::kIo);
  EXPECT_EQ(holder.Read(*bystander, 0, 100), "old");
  holder.Close(std::move(bystander));
}

// The lock's next holder has only read the file, so its change counter is unchanged and would not stop the first
// holder's buffered writes. Those must be discarded anyway.
TEST_F(LockHolder, NeverStoresWhatWasGatheredUnderIt) {
  holder.Write(*file, 0, "newer");
  ASSERT_EQ(CutOffAndTakeOver(), "old");
  relay.Heal();
  EXPECT_EQ(CodeOf(holder.Run(engine.Fsync(*file, false))), ErrorCode::kIo);
  EXPECT_EQ(ReadAnew(holder), "old");
  EXPECT_EQ(ReadAnew(other), "old");
  HandlePtr anew = holder.Open(file->inode());
  holder.Write(*anew, 0, "again");
  holder.Close(std::move(anew));
  EXPECT_EQ(ReadAnew(other), "again");
}

TEST_F(LockHolder, NeverStoresItAfterAnUnlockEither) {
  holder.Write(*file, 0, "newer");
  ASSERT_TRUE(holder.Run(engine.Unlock(holder.cred(), file->inode(), 1, false, kWhole)));
  ASSERT_EQ(CutOffAndTakeOver(), "old");
  relay.Heal();
  EXPECT_EQ(CodeOf(holder.Run(engine.Fsync(*file, false))), ErrorCode::kIo);
  EXPECT_EQ(ReadAnew(other), "old");
}

TEST_F(LockHolder, DoesNotTruncateInTheNextSession) {
  CutOffAndTakeOver();
  const AttrChange empty{.size = 0};
  std::vector<Task<Status>> tasks;
  tasks.push_back(Outcome(engine.SetAttr(holder.cred(), file->inode(), empty, file.get())));
  Together truncation(holder, std::move(tasks));
  relay.Heal();
  EXPECT_EQ(truncation.Good(), 0u);
  EXPECT_EQ(ReadAnew(other), "old");
}

TEST_F(LockHolder, GrantsNothingOnceItsSessionHasEnded) {
  auto requests = [&] {
    return cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", "method=\"SET_LOCK\"").value();
  };
  ASSERT_TRUE(Eventually([&] {
    const uint64_t before = requests();
    return Lock(holder, *file, 1, {0, 0, true}) == ErrorCode::kOk && requests() == before;
  }));
  CutOffAndTakeOver();
  auto again = std::async(std::launch::async, [&] { return Lock(holder, *file, 1); });
  EXPECT_EQ(again.wait_for(100ms), std::future_status::timeout);
  relay.Heal();
  EXPECT_NE(again.get(), ErrorCode::kOk);
}

TEST_F(LockHolder, LosesOnlyWhatARestartedMetaserverDoesNotGiveBack) {
  HandlePtr second = holder.Create("second");
  ASSERT_EQ(Lock(holder, *second, 1), ErrorCode::kOk);
  pb::OpenSessionRequest rival;
  rival.set_session(admin.Open({}).session());
  pb::LockOwnerState* claimed = rival.add_locks();
  claimed->set_inode(file->inode().value);
  claimed->mutable_range()->set_exclusive(true);
  relay.LoseRequests();
  cluster.StopMeta();
  cluster.StartMeta();
  // Use a new connection, because `admin` may not have noticed yet that the restart closed its own.
  Operator anew(cluster.meta_address());
  EXPECT_EQ(anew.Open(rival).lost_locks_size(), 0);
  relay.Heal();
  ASSERT_TRUE(holder.Run(engine.StatFs(holder.cred())));
  EXPECT_EQ(CodeOf(holder.Run(engine.Read(*file, 0, 3))), ErrorCode::kIo);
  holder.Write(*second, 0, "fine");
  EXPECT_EQ(Lock(holder, *second, 2), ErrorCode::kWouldBlock);
  holder.Close(std::move(second));
}

TEST_F(LockHolder, KeepsMoreLocksThanOneMessageHasRoomFor) {
  // Huge offsets and owner ids take many bytes as varints, so the list of locks exceeds one message.
  constexpr uint64_t kMany = 110'000, kFar = uint64_t{1} << 62;
  HandlePtr many = holder.Create("many");
  for (uint64_t first = 0; first < kMany; first += 1000) {
    std::vector<Task<Status>> tasks;
    std::vector<LockRange> ranges(1000);
    for (uint64_t i = 0; i < ranges.size(); ++i) {
      ranges[i] = {kFar + 2 * (first + i), kFar + 2 * (first + i), true, 7};
      tasks.push_back(engine.SetLock(holder.cred(), *many, kFar, false, ranges[i], 0));
    }
    ASSERT_EQ(Together(holder, std::move(tasks)).Good(), ranges.size());
  }
  cluster.StopMeta();
  cluster.StartMeta();
  ASSERT_TRUE(holder.Run(engine.Fsync(*many, false)));
  EXPECT_EQ(admin.Listed(0).locks(), kMany + 1);
  pb::ListLocksRequest request;
  uint64_t listed = 0;
  do {
    const auto page = admin.Ask<pb::ListLocksResponse>(pb::LIST_LOCKS, request);
    for (const auto& one : page.files()) listed += one.path() == "/many" ? static_cast<uint64_t>(one.locks_size()) : 0;
    request.set_from_inode(page.from_inode());
    request.set_skip(page.skip());
  } while (request.from_inode() != 0);
  EXPECT_EQ(listed, kMany);
  holder.Close(std::move(many));
}

TEST_F(LockHolder, TellsMoreOpenFilesThanOneMessageHasRoomFor) {
  constexpr uint64_t kMany = 430'000;
  pb::OpenSessionRequest request;
  for (uint64_t i = 0; i < kMany; ++i) request.add_open_inodes(UINT64_MAX - i);
  admin.Open(request);
  EXPECT_EQ(admin.Listed(2).open_files(), kMany);
}

TEST_F(LockHolder, DelaysNothingElseOfAClientThatWaitsForItThousandsOfTimes) {
  relay.LoseRequests();
  std::vector<Task<Status>> tasks;
  for (int i = 0; i < 4200; ++i) tasks.push_back(Outcome(other.engine().GetAttr(other.cred(), file->inode())));
  Together waiting(other, std::move(tasks));
  EXPECT_TRUE(other.Run(other.engine().FsyncDir(other.cred(), kRootInode)));
  EXPECT_EQ(admin.Listed(0).locks(), 1u) << "it was answered only when the holder's session had ended";
  relay.Heal();
  EXPECT_EQ(waiting.Good(), 4200u);
}

// Sends 4200 blocking lock requests on one connection, more than a real client would. That exceeds the connection's
// limit of 4096 requests in progress, yet the metaserver must still answer a further request on it.
TEST_F(LockHolder, IsHeardBehindThousandsOfWaits) {
  constexpr uint64_t kWaits = 4200;
  pb::SetLockRequest request;
  request.mutable_caller()->set_session(admin.Open({}).session());
  request.set_inode(file->inode().value);
  request.set_wait(true);
  const std::shared_ptr<Connection> connection = admin.Connected();
  admin.loop().Sync([&] {
    for (uint64_t i = 1; i <= kWaits; ++i) {
      request.set_owner(i);
      request.set_wait_id(i);
      connection->Call(pb::SET_LOCK, request, Payload(), 60s);
    }
  });
  EXPECT_EQ(admin.Listed(2).waits(), kWaits);
}

}  // namespace
}  // namespace shoal::client
