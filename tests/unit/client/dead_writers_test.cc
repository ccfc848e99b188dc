// Tests a file's content and timestamps after the client that writes it is killed, or keeps running after its session
// has ended.
#include <functional>

#include "common/proto/admin.pb.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

ClientOptions NeverFlushing() {
  ClientOptions options = test::Client::Options();
  options.gather_age = 1h;
  return options;
}

// Writes `bytes` at offset 0 until the client buffers the write, and then syncs the file. A client buffers writes only
// once the metaserver has reported enough free space.
void BeginWith(test::Client& client, Handle& file, std::string_view bytes) {
  ASSERT_TRUE(test::Eventually([&] {
    client.Write(file, 0, bytes);
    return client.engine().dirty_bytes() > 0;
  }));
  ASSERT_TRUE(client.Run(client.engine().Fsync(file, false)));
}

// Sets up a client, `writer`, that has written a file and keeps it open. It can therefore overwrite the file on the
// chunkservers without contacting the metaserver.
class DeadWriters : public testing::Test {
 protected:
  void SetUp() override {
    file = writer.Create("file");
    inode = file->inode();
    BeginWith(writer, *file, "first");
  }

  Attr Stat() { return other.Run(other.engine().GetAttr(other.cred(), inode)).value(); }
  std::string Content() {
    HandlePtr reading = other.Open(inode, O_RDONLY);
    const std::string bytes = other.Read(*reading, 0, 5);
    other.Close(std::move(reading));
    return bytes;
  }
  void Overwrite(std::string_view bytes) {
    writer.Write(*file, 0, bytes);
    ASSERT_TRUE(writer.Run(writer.engine().Fsync(*file, true)));
  }
  void Kill() {
    relay.LoseRequests();
    writer.Kill();
    relay.Heal();
  }
  void Restart() {
    cluster.StopMeta();
    cluster.StartMeta();
  }
  void ExpectChangedSince(const Attr& before) {
    EXPECT_EQ(Content(), "newer");
    const Attr now = Stat();
    EXPECT_GT(now.change, before.change);
    EXPECT_GT(now.mtime_ns, before.mtime_ns);
    EXPECT_GT(now.ctime_ns, before.ctime_ns);
  }
  void ExpectSameAs(const Attr& before) {
    EXPECT_TRUE(test::Eventually([&] {
      return admin.Ask<pb::ListClientsResponse>(pb::LIST_CLIENTS, pb::ListClientsRequest()).clients_size() == 1;
    }));
    const Attr now = Stat();
    EXPECT_EQ(now.change, before.change);
    EXPECT_EQ(now.mtime_ns, before.mtime_ns);
  }
  // Asks the metaserver about the file without making it recall any client's lease.
  pb::StatPathResponse Peek() {
    pb::StatPathRequest request;
    request.set_inode(inode.value);
    return admin.Ask<pb::StatPathResponse>(pb::STAT_PATH, request);
  }
  Attr Known() { return writer.Run(writer.engine().GetAttr(writer.cred(), inode)).value(); }

  test::InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  test::Client writer{relay.address(), NeverFlushing()}, other{cluster};
  Operator admin{cluster.meta_address()};
  InodeId inode;
  HandlePtr file;
};

TEST_F(DeadWriters, ASyncedOverwriteChangesTheTimes) {
  const Attr before = Stat();
  Overwrite("newer");
  Kill();
  ExpectChangedSince(before);
}

TEST_F(DeadWriters, TheTimesChangeIfTheMetaserverRestartsAfterTheKill) {
  const Attr before = Stat();
  Overwrite("newer");
  relay.LoseRequests();
  writer.Kill();
  Restart();
  ExpectChangedSince(before);
}

// For a new file, the metaserver at first notes only in memory that the writer may overwrite it, so an immediate
// restart loses the note. An overwrite by a client that then dies must still change the times.
TEST_F(DeadWriters, TheTimesChangeIfTheGrantIsOlderThanTheMetaserver) {
  Restart();
  ASSERT_TRUE(writer.Run(writer.engine().StatFs(writer.cred())));
  const Attr before = Stat();
  Overwrite("newer");
  Kill();
  ExpectChangedSince(before);
}

TEST_F(DeadWriters, AnEvictedClientDoesNotUndoTheOverwrite) {
  writer.Write(*file, kChunkSize, ".");  // so the overwritten chunk is not the file's last
  ASSERT_TRUE(writer.Run(writer.engine().Fsync(*file, false)));
  test::Relay hanging(cluster.meta_address().port);
  test::Client evicted(hanging.address(), NeverFlushing());
  HandlePtr buffering = evicted.Open(inode);
  BeginWith(evicted, *buffering, "first");
  evicted.Write(*buffering, 0, "older");
  hanging.LoseRequests();
  hanging.LoseAnswers();
  admin.Evict(2);
  Overwrite("newer");
  Kill();
  EXPECT_EQ(Content(), "newer");
  hanging.Heal();
  EXPECT_FALSE(evicted.Run(evicted.engine().Fsync(*buffering, false)));
  EXPECT_EQ(Content(), "newer");
  (void)evicted.Run(evicted.engine().Release(std::move(buffering)));
}

TEST_F(DeadWriters, AClosedFileKeepsItsTimes) {
  const Attr before = Known();
  writer.Close(std::move(file));
  ASSERT_TRUE(test::Eventually([&] { return Peek().opener_count() == 0; }));
  Kill();
  admin.Evict(0);
  ExpectSameAs(before);
}

// The client sets the mtime of a file that it has written, closes it and syncs, as `cp -p` followed by `sync` does.
// That mtime must survive the client's death.
TEST_F(DeadWriters, ASyncMakesTheTimesOfAClosedFileSafe) {
  Overwrite("newer");
  AttrChange times;
  times.mtime_ns = 1'000'000'000;
  ASSERT_TRUE(writer.Run(writer.engine().SetAttr(writer.cred(), inode, times)));
  writer.Close(std::move(file));
  ASSERT_TRUE(writer.Run(writer.engine().SyncAll(writer.cred())));
  Kill();
  admin.Evict(0);
  EXPECT_EQ(Stat().mtime_ns, times.mtime_ns);
}

TEST_F(DeadWriters, AFileThatOthersHaveSeenSinceKeepsItsTimes) {
  const Attr before = Stat();
  Kill();
  admin.Evict(0);
  ExpectSameAs(before);
}

TEST_F(DeadWriters, ACleanEndKeepsTheTimesOfAnOpenFile) {
  const Attr before = Known();
  ASSERT_TRUE(writer.Stop());
  ExpectSameAs(before);
}

TEST_F(DeadWriters, ARestartOfTheMetaserverKeepsTheTimes) {
  Overwrite("newer");
  ASSERT_TRUE(writer.Run(writer.engine().Fsync(*file, false)));
  const Attr before = Known();
  Restart();
  ASSERT_TRUE(writer.Run(writer.engine().StatFs(writer.cred())));
  writer.Close(std::move(file));
  ASSERT_TRUE(writer.Stop());
  ExpectSameAs(before);
}

// Runs `meanwhile` while blocking the client's event loop, as if the process had got SIGSTOP. Then writes to the file
// before the loop can run a timer or read a message.
Task<Result<uint64_t>> WriteAfterStop(Engine* engine, Handle* file, const std::function<void()>* meanwhile) {
  (*meanwhile)();
  co_return co_await engine->Write(*file, 0, Buffer::CopyOf("later "));
}

// The parameter says whether the client has an earlier append in its buffer when it is stopped.
class StoppedWriter : public testing::TestWithParam<bool> {};

TEST_P(StoppedWriter, AppendsBehindWhatOthersHaveWrittenMeanwhile) {
  test::InProcessCluster cluster({.session_timeout = 3s});
  test::Client stopped(cluster.meta_address(), NeverFlushing()), other(cluster);
  HandlePtr first = stopped.Create("log");
  BeginWith(stopped, *first, "first ");
  HandlePtr log = stopped.Open(first->inode(), O_RDWR | O_APPEND);
  stopped.Close(std::move(first));
  if (GetParam()) stopped.Write(*log, 0, "doomed ");
  const std::function<void()> append = [&] {
    // Blocks until the stopped client's session expires.
    HandlePtr same = other.Open(log->inode(), O_WRONLY | O_APPEND);
    other.Write(*same, 0, "other ");
    EXPECT_TRUE(other.Run(other.engine().Fsync(*same, false)));
    other.Close(std::move(same));
  };
  EXPECT_EQ(stopped.Run(WriteAfterStop(&stopped.engine(), log.get(), &append)).value_or(0), 12u);
  EXPECT_EQ(stopped.Run(stopped.engine().Fsync(*log, false)).has_value(), !GetParam());
  EXPECT_EQ(stopped.Read(*log, 0, 100), "first other later ");
  stopped.Close(std::move(log));
}

INSTANTIATE_TEST_SUITE_P(Buffers, StoppedWriter, testing::Bool());

}  // namespace
}  // namespace shoal::client
