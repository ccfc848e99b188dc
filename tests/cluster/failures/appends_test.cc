// Processes are killed while they append records to one file. Each record must be in the file whole and once, or not at
// all. If its Append call returned, the record must be at the returned offset.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <atomic>
#include <fstream>
#include <map>
#include <thread>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/records.h"

namespace shoal::test {
namespace {

constexpr uint64_t kBegin = 60 << 20;  // so that records cross the border of two chunks

struct Noted {
  size_t size;
  uint64_t offset;
};
using Notes = std::map<uint64_t, Noted>;  // by record number

Notes ReadNotes(const std::string& path) {
  Notes notes;
  std::ifstream in(path);
  uint64_t number = 0;
  for (Noted one; in >> number >> one.size >> one.offset;) notes[number] = one;
  return notes;
}

// A thread that appends records through a mount while the other processes append through the library. Every record that
// write(2) has accepted must end up in the file.
class MountAppender {
 public:
  explicit MountAppender(const std::string& path) : fd_(open(path.c_str(), O_WRONLY | O_APPEND | O_CLOEXEC)) {
    thread_ = std::thread([this] {
      while (!stop_) {
        const std::string record = Record("mount", count_, 100 + count_ % 5000);
        if (write(fd_, record.data(), record.size()) != static_cast<ssize_t>(record.size())) break;
        ++count_;
        usleep(2000);  // lets the other writers append too
      }
    });
  }
  ~MountAppender() {
    End();
    close(fd_);
  }
  // Stops the thread and syncs the file. Returns the number of records written.
  uint64_t Stop() {
    End();
    EXPECT_EQ(fsync(fd_), 0) << strerror(errno);
    return count_;
  }

 private:
  void End() {
    stop_ = true;
    if (thread_.joinable()) thread_.join();
  }

  const int fd_;
  std::atomic<bool> stop_ = false;
  uint64_t count_ = 0;
  std::thread thread_;
};

TEST(Appends, OfKilledProcessesAreWholeOnceAndInPlace) {
  constexpr int kRounds = 3, kWriters = 4;
  constexpr size_t kEnough = 30;  // a round's writers are killed once they have appended this many records in all
  std::unique_ptr<Cluster> cluster = Cluster::Start();
  ASSERT_TRUE(cluster);
  const std::string path = cluster->Path("log");
  ASSERT_EQ(close(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644)), 0);
  ASSERT_EQ(truncate(path.c_str(), kBegin), 0);
  MountAppender mount(path);
  TempDir own;
  for (int round = 0; round < kRounds; ++round) {
    std::vector<std::unique_ptr<Process>> writers;
    std::vector<std::string> notes;
    for (int i = 0; i < kWriters; ++i) {
      const std::string writer = "w" + std::to_string(round) + std::to_string(i);
      notes.push_back(own.path() + "/" + writer);
      writers.push_back(Process::Start({Program("tests/appender"), cluster->config(), "/log", writer, notes.back()}));
    }
    if (round == 1) {  // in the second round, also kill and restart two servers
      cluster->Kill("chunkserver-2");
      cluster->Kill("metaserver");
      cluster->StartMissing();
    }
    const bool enough = Eventually([&] {
      size_t count = 0;
      for (const std::string& one : notes) count += ReadNotes(one).size();
      return count >= kEnough;
    });
    for (auto& writer : writers) {
      const bool ended = !writer->running();
      writer->Signal(SIGKILL);
      const Outcome outcome = writer->Wait(Milliseconds(10000));
      EXPECT_FALSE(ended) << outcome.Text();
    }
    ASSERT_TRUE(enough);
  }
  const uint64_t by_mount = mount.Stop();

  const std::string all = ReadFile(path);
  std::map<std::string, std::map<uint64_t, uint64_t>> found;  // offsets by writer and number
  for (size_t at = kBegin; at < all.size();) {
    std::istringstream head(all.substr(at, 100));
    std::string writer;
    uint64_t number = 0;
    size_t size = 0;
    head >> writer >> number >> size;
    ASSERT_TRUE(head) << "no record begins at " << at << " of " << all.size();
    ASSERT_TRUE(all.compare(at, size, Record(writer, number, size)) == 0) << writer << " " << number << " at " << at;
    EXPECT_TRUE(found[writer].emplace(number, at).second) << writer << " " << number << " is there twice";
    at += size;
  }
  EXPECT_EQ(found["mount"].size(), by_mount);
  size_t noted = 0;
  for (int i = 0; i < kRounds * kWriters; ++i) {
    const std::string writer = "w" + std::to_string(i / kWriters) + std::to_string(i % kWriters);
    for (const auto& [number, one] : ReadNotes(own.path() + "/" + writer)) {
      const auto there = found[writer].find(number);
      ASSERT_TRUE(there != found[writer].end()) << writer << " " << number;
      EXPECT_EQ(there->second, one.offset) << writer << " " << number;
      ++noted;
    }
  }
  EXPECT_GE(noted, kRounds * kEnough);
}

}  // namespace
}  // namespace shoal::test
