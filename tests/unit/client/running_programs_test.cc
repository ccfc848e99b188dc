// Tests that clients without a kernel above them keep writers and running programs apart.
#include <atomic>
#include <thread>

#include "common/cluster/posix_rules.h"
#include "tests/support/client.h"
#include "tests/support/relay.h"
#include "tests/unit/client/operator.h"

namespace shoal::client {
namespace {

class RunningPrograms : public testing::Test {
 protected:
  void SetUp() override {
    Opened made = writer.Run(writer.engine().Create(writer.cred(), kRootInode, "program", 0755, O_RDWR)).value();
    inode = made.attr.inode;
    writer.Write(*made.handle, 0, "old");
    writer.Close(std::move(made.handle));
  }
  Result<Opened> Open(test::Client& client, int flags) {
    return client.Run(client.engine().Open(client.cred(), inode, flags));
  }

  test::InProcessCluster cluster;
  test::Relay to_writer{cluster.meta_address().port}, to_runner{cluster.meta_address().port};
  test::Client writer{to_writer.address()}, runner{to_runner.address()};
  InodeId inode;
};

TEST_F(RunningPrograms, AProgramStartsWithoutARequestUnlessItIsBeingWritten) {
  HandlePtr file = writer.Open(inode, O_WRONLY);
  ASSERT_TRUE(runner.Run(runner.engine().GetAttr(runner.cred(), inode)));
  const Result<Opened> refused = Open(runner, kOpenToExecute);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kTextBusy);
  writer.Close(std::move(file));
  runner.Close(runner.Open(inode, kOpenToExecute));

  to_runner.LoseRequests();
  runner.Close(runner.Open(inode, kOpenToExecute));
  to_runner.Heal();
}

// The metaserver's question whether the file is open can overtake its answer to that open.
TEST_F(RunningPrograms, RacingOpensNeverBothSucceed) {
  std::atomic<int> holders = 0, overlaps = 0;
  const auto race = [&](test::Client& client, int flags) {
    for (int held = 0; held < 100;) {
      Result<Opened> opened = Open(client, flags);
      if (!opened) {
        ASSERT_EQ(opened.error().code, ErrorCode::kTextBusy);
        continue;
      }
      ++held;
      overlaps += ++holders > 1;
      (void)client.Run(client.engine().StatFs(client.cred(), kRootInode));  // holds the file for a round trip
      --holders;
      client.Close(std::move(opened->handle));
    }
  };
  std::thread writing([&] { race(writer, O_WRONLY | O_TRUNC); });
  race(runner, kOpenToExecute);
  writing.join();
  EXPECT_EQ(overlaps, 0);
}

TEST_F(RunningPrograms, AWriterThatWasAwayWhenItStartedCannotChangeIt) {
  HandlePtr file = writer.Open(inode, O_WRONLY);
  ASSERT_TRUE(writer.Run(writer.engine().Fsync(*file, false)));
  to_writer.LoseRequests();
  Operator(cluster.meta_address()).Evict(0);
  HandlePtr running = runner.Open(inode, kOpenToExecute);
  to_writer.Heal();
  ASSERT_TRUE(running);
  const bool written = writer.Run(writer.engine().Write(*file, 0, Buffer::CopyOf("new"))).has_value();
  EXPECT_FALSE(written && writer.Run(writer.engine().Fsync(*file, false)));
  EXPECT_EQ(runner.Read(*running, 0, 3), "old");
  (void)writer.Run(writer.engine().Release(std::move(file)));
  runner.Close(std::move(running));
}

}  // namespace
}  // namespace shoal::client
