// Tests that a chunkserver's disk threads stop reading when its event loop is too busy to send the results.
#include <condition_variable>
#include <thread>

#include "tests/unit/chunkserver/cluster.h"

namespace shoal {
namespace {

class ReadBacklogTest : public test::ClusterTest {
 protected:
  ReadBacklogTest() : ClusterTest(1) {}

  void ReadMiB() {
    pb::ReadChunkRequest message;
    message.set_chunk(7);
    message.set_version(version_);
    message.set_instance(100);
    message.set_length(1 << 20);
    EXPECT_TRUE(Call<pb::ReadChunkResponse>(0, pb::READ_CHUNK, message, {}, 60s));
  }
};

TEST_F(ReadBacklogTest, TheDiskWaitsForABusyLoop) {
  // 1 MiB each; the server stops reading a connection that has 64 MiB of unsent replies.
  constexpr uint64_t kReads = 60;
  test::FakeFiles& files = *members_[0].files;
  ASSERT_TRUE(Write({0}, 7, 0, "abc", true, true));
  // Count only reads of this file, because a background thread reads other files.
  const std::string replica = PathOf(0, 7);
  std::thread::id loop;
  uint64_t calls_per_read = 0, calls = 0, calls_while_busy = 0;
  files.fails = [&](const std::string& call, const std::string& path) {
    if (call != "read" || path != replica) return 0;
    loop = std::this_thread::get_id();  // the event loop reads cached data itself, without a disk thread
    ++calls_per_read;
    return 0;
  };
  ReadMiB();

  // Block the disk threads until the event loop reads cached data. Then stall the loop in that read for up to a second,
  // and count the reads that the disk threads do meanwhile.
  std::recursive_mutex& held = *files.Hold().mutex();
  std::condition_variable_any changed;
  bool busy = false;
  files.fails = [&](const std::string& call, const std::string& path) {
    if (call != "read" || path != replica) return 0;
    if (std::this_thread::get_id() != loop) {
      changed.wait(held, [&] { return busy; });
      ++calls;
    } else if (!std::exchange(busy, true)) {
      changed.notify_all();
      changed.wait_for(held, 1s, [&] { return calls >= kReads * calls_per_read; });
      calls_while_busy = calls;
    }
    return 0;
  };
  files.cached = false;
  std::vector<std::jthread> readers(kReads);
  for (std::jthread& reader : readers) reader = std::jthread([this] { ReadMiB(); });
  const std::string all = "shoal_chunkserver_requests " + std::to_string(kReads);
  EXPECT_TRUE(test::Eventually([&] { return members_[0].server->metrics().Text().contains(all); }));
  files.cached = true;
  ReadMiB();
  readers.clear();
  const auto lock = files.Hold();
  files.fails = nullptr;
  EXPECT_LT(calls_while_busy, kReads * calls_per_read * 3 / 4);
}

}  // namespace
}  // namespace shoal
