// A chunkserver whose disk is faster than its event loop.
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
  constexpr uint64_t kReads = 60;  // a connection may have 64 MiB of answers unsent
  test::FakeFiles& files = *members_[0].files;
  ASSERT_TRUE(Write({0}, 7, 0, "abc", true, true));
  const std::string replica = PathOf(0, 7);  // the upkeep reads other files, on a thread of its own
  std::thread::id loop;
  uint64_t calls_per_read = 0, calls = 0, calls_while_busy = 0;
  files.fails = [&](const std::string& call, const std::string& path) {
    if (call != "read" || path != replica) return 0;
    loop = std::this_thread::get_id();  // it reads cached data itself
    ++calls_per_read;
    return 0;
  };
  ReadMiB();

  // The disk starts when the loop is held up in a read of cached data.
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
