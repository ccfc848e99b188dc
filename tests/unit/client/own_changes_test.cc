// After a lost session, buffered writes outlive their client's own changes of the file, and never another client's.
#include <future>

#include "common/proto/admin.pb.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

// The parameter: whether another client writes while the first is cut off.
class OwnChanges : public testing::TestWithParam<bool> {
 protected:
  static ClientOptions Gathering() {
    ClientOptions options = test::Client::Options();
    options.gather_age = options.early_patience = 1h;
    return options;
  }
  void SetUp() override {
    directory = writer.Run(engine.Mkdir(cred, kRootInode, "directory", 0755))->inode;
    file = writer.Create("file", directory);
    inode = file->inode();
    ASSERT_TRUE(test::Eventually([&] {  // it gathers when it has heard that there is room
      writer.Write(*file, 0, "first");
      return engine.dirty_bytes() > 0;
    }));
    ASSERT_TRUE(writer.Run(engine.Fsync(*file, false)));
  }
  void TearDown() override { (void)writer.Run(engine.Release(std::move(file))); }

  uint64_t Counter() {
    pb::StatPathRequest request;
    request.set_inode(inode.value);
    return admin.Ask<pb::StatPathResponse>(pb::STAT_PATH, request).attr().change();
  }
  template <typename T>
  void Begin(Task<T> call) {
    calls.push_back(std::async(std::launch::async,
                               [this, call = std::move(call)]() mutable { (void)writer.Run(std::move(call)); }));
  }
  void CutOff() {
    ASSERT_TRUE(writer.Run(engine.GetAttr(cred, inode)));
    ASSERT_TRUE(writer.Run(engine.StatFs(cred)));
    relay.LoseRequests();
  }
  // A client predicts only shortly after an answer. If the machine stalls, the call stays unanswered instead.
  template <typename T>
  void Predicted(Task<T> call) {
    Begin(std::move(call));
    calls.back().wait_for(2s);
  }
  // The metaserver executes the call, and the client never hears of it.
  template <typename T>
  void Unanswered(Task<T> call) {
    const uint64_t before = Counter();
    relay.LoseAnswers();
    Begin(std::move(call));
    EXPECT_TRUE(test::Eventually([&] { return Counter() > before; }));
  }
  // A file with a capability gets no asynchronous operations.
  void MakeSynchronous() {
    ASSERT_TRUE(writer.Run(engine.SetXattr(cred, inode, "user.a", "1", 0)));
    ASSERT_TRUE(writer.Run(engine.SetXattr(cred, inode, "security.capability", "1", 0)));
  }
  Task<Result<Attr>> Chmod() { return engine.SetAttr(cred, inode, private_mode); }

  // Buffers a write, ends the session, and checks whose bytes the file has in the end.
  void WriteAndLoseSession() {
    writer.Write(*file, 0, "later");
    relay.LoseRequests();
    relay.LoseAnswers();
    admin.Evict(0);
    HandlePtr shared = other.Open(inode);
    if (GetParam()) {
      other.Write(*shared, 0, "other");
      EXPECT_TRUE(other.Run(other.engine().Flush(*shared)));
    }
    relay.Heal();
    calls.clear();
    EXPECT_TRUE(writer.Run(engine.StatFs(cred)));
    EXPECT_EQ(writer.Run(engine.Fsync(*file, false)).has_value(), !GetParam());
    EXPECT_EQ(other.Read(*shared, 0, 5), GetParam() ? "other" : "later");
    other.Close(std::move(shared));
  }

  test::InProcessCluster cluster;
  test::Relay relay{cluster.meta_address().port};
  test::Client writer{relay.address(), Gathering()}, other{cluster};
  Operator admin{cluster.meta_address()};
  Engine& engine = writer.engine();
  const Cred cred;
  const AttrChange private_mode = [] {
    AttrChange change;
    change.mode = 0600;
    return change;
  }();
  InodeId directory, inode;
  HandlePtr file;
  std::vector<std::future<void>> calls;
};

TEST_P(OwnChanges, AnUnansweredRename) {
  MakeSynchronous();
  Unanswered(engine.Rename(cred, directory, "file", kRootInode, "moved", 0));
  WriteAndLoseSession();
}

TEST_P(OwnChanges, AnAnsweredRename) {
  MakeSynchronous();
  ASSERT_TRUE(writer.Run(engine.Rename(cred, directory, "file", kRootInode, "moved", 0)));
  WriteAndLoseSession();
}

TEST_P(OwnChanges, SeveralUnansweredCalls) {
  MakeSynchronous();
  Unanswered(engine.Link(cred, inode, kRootInode, "link"));
  Unanswered(engine.Unlink(cred, directory, "file"));
  Unanswered(Chmod());
  Unanswered(engine.SetXattr(cred, inode, "user.b", "2", 0));
  Unanswered(engine.RemoveXattr(cred, inode, "user.a"));
  WriteAndLoseSession();
}

TEST_P(OwnChanges, AnUnansweredCommit) {
  writer.Write(*file, 0, "again");
  Unanswered(engine.Flush(*file));
  WriteAndLoseSession();
}

// The other client's write gives the file just the change counter that the first one has predicted.
TEST_P(OwnChanges, APredictedChmodThatHasNotArrived) {
  CutOff();
  Predicted(Chmod());
  WriteAndLoseSession();
}

// The rename is executed after the other client's write, so the file's last change is the first client's.
TEST_P(OwnChanges, APredictedRenameThatHasNotArrived) {
  CutOff();
  Predicted(engine.Rename(cred, directory, "file", directory, "moved", 0));
  WriteAndLoseSession();
}

// The first client's predicted counter is ahead of the real one.
TEST_P(OwnChanges, AnAppendAfterPredictionsThatHaveNotArrived) {
  CutOff();
  for (int i = 0; i < 3; ++i) Predicted(Chmod());
  relay.LoseAnswers();
  admin.Evict(0);
  HandlePtr shared = other.Open(inode);
  if (GetParam()) other.Write(*shared, 5, "other");
  EXPECT_TRUE(other.Run(other.engine().Flush(*shared)));
  relay.Heal();
  calls.clear();
  EXPECT_TRUE(writer.Run(engine.StatFs(cred)));
  HandlePtr appending = writer.Open(inode, O_WRONLY | O_APPEND);
  writer.Write(*appending, 0, "later");
  writer.Close(std::move(appending));
  EXPECT_EQ(other.Read(*shared, 0, 20), GetParam() ? "firstotherlater" : "firstlater");
  other.Close(std::move(shared));
}

using OwnTruncation = OwnChanges;

TEST_F(OwnTruncation, DiscardsWhatWasBufferedBefore) {
  writer.Write(*file, 5, "later");
  Unanswered(engine.Create(cred, directory, "file", 0644, O_WRONLY | O_TRUNC));
  relay.LoseRequests();
  admin.Evict(0);
  relay.Heal();
  calls.clear();
  EXPECT_FALSE(writer.Run(engine.Fsync(*file, false)));
  EXPECT_EQ(other.Run(other.engine().GetAttr(cred, inode))->size, 0u);
}

INSTANTIATE_TEST_SUITE_P(AnotherWrites, OwnChanges, testing::Bool());

}  // namespace
}  // namespace shoal::client
