// Tests writes that are still buffered when a client loses its session. They must be stored if only that client has
// changed the file meanwhile, and discarded if another client has.
#include <future>

#include "common/proto/admin.pb.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

// The parameter says whether another client writes the file while the first client is disconnected.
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
    // Retry, because the client buffers writes only once the metaserver has reported enough free space.
    ASSERT_TRUE(test::Eventually([&] {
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
  // Starts a call that the client should complete without the metaserver's reply, and waits up to 2 s for it. The
  // client does that only shortly after its last reply, so on a stalled machine the call stays pending instead.
  template <typename T>
  void Predicted(Task<T> call) {
    Begin(std::move(call));
    calls.back().wait_for(2s);
  }
  // Starts the call, and waits until the metaserver has executed it. The reply is dropped, so the client does not learn
  // the outcome.
  template <typename T>
  void Unanswered(Task<T> call) {
    const uint64_t before = Counter();
    relay.LoseAnswers();
    Begin(std::move(call));
    EXPECT_TRUE(test::Eventually([&] { return Counter() > before; }));
  }
  // Gives the file a capability attribute, so that the client waits for the metaserver in every operation on it. Also
  // sets user.a, which one test removes.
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

// The chmod has not reached the metaserver when the session ends. The other client's write then gives the file exactly
// the change counter that the first client expects from its chmod, and must not be mistaken for that chmod.
TEST_P(OwnChanges, APredictedChmodThatHasNotArrived) {
  CutOff();
  Predicted(Chmod());
  WriteAndLoseSession();
}

// The rename reaches the metaserver only after the other client's write. So the file's latest change is the first
// client's own, which must not hide that write.
TEST_P(OwnChanges, APredictedRenameThatHasNotArrived) {
  CutOff();
  Predicted(engine.Rename(cred, directory, "file", directory, "moved", 0));
  WriteAndLoseSession();
}

// Three chmods have not reached the metaserver when the session ends, so the client's cached change counter is ahead of
// the real one. A later append must still go to the real end of the file.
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
