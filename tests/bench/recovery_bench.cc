// How fast a lost chunkserver's chunks are copied again: without a limit, against a plain copy of as many bytes on the
// same disk; with one, against that; and what reads and writes in the mount keep of their rate meanwhile.
//
//   recovery_bench [--gib N] [--copy-rate SIZE/s]     N (2) GiB of files on five chunkservers, three copies
//
// Two losses of one server each: the first without a limit and with nothing else to do, the second with the limit (the
// metaserver's default if none is given), beside a reader and a writer.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <regex>

#include "common/daemon/config.h"
#include "tests/cluster/support/load.h"

namespace fs = std::filesystem;

namespace shoal::test {
namespace {

constexpr size_t kFile = 64 << 20;
constexpr size_t kPiece = 1 << 20;
constexpr int kAtOnce = 4;        // copies, as the metaserver orders them
constexpr uint64_t kAlone = 512;  // MiB that are read and written alone

int gib = 2;
std::string copy_rate = "64MiB/s";

double Seconds(Clock::duration d) { return std::chrono::duration<double>(d).count(); }
double Mib(double bytes) { return bytes / (1 << 20); }

// Needs root; else what is in memory stays there, for both sides alike.
void DropCaches() {
  sync();
  std::ofstream("/proc/sys/vm/drop_caches") << 3;
}

// Goes through large files in the mount, one after the other. Progress: MiB.
class Stream : public Background {
 public:
  Stream(const Cluster& cluster, std::string name, int files, bool writes)
      : cluster_(cluster), name_(std::move(name)), files_(files), writes_(writes) {}
  ~Stream() override { Stop(); }

 protected:
  void Round() override {
    std::string path = cluster_.Path(name_ + std::to_string(next_++ % files_));
    int fd = open(path.c_str(), writes_ ? O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC : O_RDONLY | O_CLOEXEC, 0644);
    if (fd < 0) return Fail("can't open " + path);
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    for (size_t done = 0; done < kFile && !stopping(); done += kPiece, ++progress_) {
      ssize_t n = writes_ ? write(fd, piece_.data(), kPiece) : read(fd, piece_.data(), kPiece);
      if (n != static_cast<ssize_t>(kPiece)) Fail("a read or a write failed");
      if (n != static_cast<ssize_t>(kPiece)) break;
    }
    if (writes_ && fsync(fd) != 0) Fail("fsync failed");
    close(fd);
  }

 private:
  const Cluster& cluster_;
  const std::string name_;
  const int files_;
  const bool writes_;
  int next_ = 0;
  std::vector<char> piece_ = std::vector<char>(kPiece, 'x');
};

class RecoveryBench : public testing::Test {
 protected:
  void SetUp() override {
    ClusterOptions shape;
    shape.chunkservers = 5;
    cluster_ = Cluster::Start(shape);
    ASSERT_NE(cluster_, nullptr);
    auto begin = Clock::now();
    for (int i = 0; i < gib * 16; ++i)
      ASSERT_NE(WritePattern(cluster_->Path("file-" + std::to_string(i)), kFile, i), "");
    printf("%d GiB written in %.1f s\n", gib, Seconds(Clock::now() - begin));
  }
  // The metaserver starts again with these.
  void Set(const std::string& rate) {
    std::string file = cluster_->dir() + "/etc/metaserver.conf";
    std::string text = std::regex_replace(ReadFile(file), std::regex("(grace|copy-rate) = .*\n"), "");
    std::ofstream(file) << text << "grace = 1s\ncopy-rate = " << rate << "\n";
    cluster_->Kill("metaserver");
    cluster_->StartMissing();
  }
  double Copied() const { return cluster_->Metric("metaserver", "shoal_metaserver_replicated_bytes_total"); }
  // MiB, and the seconds from the first copy to the last.
  std::pair<double, double> Lose(const std::string& server) {
    double before = Copied();
    auto lost = Clock::now();
    cluster_->Kill(server);
    EXPECT_TRUE(Eventually(
        [&] { return cluster_->Metric("metaserver", "shoal_metaserver_repairs_waiting") > 0 || Copied() > before; },
        Milliseconds(60000)));
    auto begin = Clock::now();
    EXPECT_TRUE(Eventually([&] { return cluster_->Shortage().empty(); }, Milliseconds(1200000)))
        << cluster_->Shortage();
    double mib = Mib(Copied() - before), seconds = Seconds(Clock::now() - begin);
    printf("%s lost: noticed after %.1f s, %.0f MiB copied in %.1f s: %.0f MiB/s\n", server.c_str(),
           Seconds(begin - lost), mib, seconds, mib / seconds);
    return {mib, seconds};
  }
  // MiB/s of cp(1) with as many bytes of replica files, four at once, synced.
  double PlainCopy(double mib) {
    std::string files;
    double left = mib;
    for (const auto& entry : fs::recursive_directory_iterator(cluster_->dir() + "/chunkserver-2")) {
      if (!entry.is_regular_file() || entry.file_size() < kFile || left < 0) continue;
      files += entry.path().string() + "\n";
      left -= static_cast<double>(kFile) / (1 << 20);
    }
    fs::path into = cluster_->dir() + "/plain";
    fs::create_directories(into);
    std::ofstream(into / "list") << files;
    DropCaches();
    auto begin = Clock::now();
    Outcome copied = Shell("xargs -P " + std::to_string(kAtOnce) + " -I% sh -c 'cp --reflink=never % " + into.string() +
                               "/ && sync -d " + into.string() + "/$(basename %)' < " + (into / "list").string(),
                           Milliseconds(600000));
    double seconds = Seconds(Clock::now() - begin);
    EXPECT_EQ(copied.exit, 0) << copied.Text();
    fs::remove_all(into);
    printf("plain copy: %.0f MiB in %.1f s: %.0f MiB/s\n", mib - left, seconds, (mib - left) / seconds);
    return (mib - left) / seconds;
  }

  std::unique_ptr<Cluster> cluster_;
};

TEST_F(RecoveryBench, OfOneServer) {
  Set("0");
  DropCaches();
  auto [mib, seconds] = Lose("chunkserver-1");
  double plain = PlainCopy(mib);
  printf("recovery without a limit: %.0f MiB/s, %.2f of a plain copy\n", mib / seconds, mib / seconds / plain);

  cluster_->StartMissing();
  Set(copy_rate);
  Stream reader(*cluster_, "file-", gib * 16, false), writer(*cluster_, "new-", 4, true);
  DropCaches();
  reader.Start();
  writer.Start();
  ASSERT_TRUE(reader.Advance(64) && writer.Advance(64));
  uint64_t read = reader.progress(), written = writer.progress();
  auto begin = Clock::now();
  ASSERT_TRUE(reader.Advance(kAlone) && writer.Advance(kAlone));
  double alone = Seconds(Clock::now() - begin);
  double read_alone = static_cast<double>(reader.progress() - read) / alone;
  double write_alone = static_cast<double>(writer.progress() - written) / alone;
  read = reader.progress(), written = writer.progress();
  begin = Clock::now();
  auto [limited_mib, limited_seconds] = Lose("chunkserver-2");
  double beside = Seconds(Clock::now() - begin);
  double read_beside = static_cast<double>(reader.progress() - read) / beside;
  double write_beside = static_cast<double>(writer.progress() - written) / beside;
  EXPECT_EQ(reader.Stop(), "");
  EXPECT_EQ(writer.Stop(), "");
  double limit = Mib(static_cast<double>(ParseRate(copy_rate).value())) * kAtOnce;
  printf("recovery at %d x %s: %.0f MiB/s, %.2f of the limit\n", kAtOnce, copy_rate.c_str(),
         limited_mib / limited_seconds, limited_mib / limited_seconds / limit);
  printf("reads:  %.0f MiB/s before, %.0f from the loss to the last copy: %.2f\n", read_alone, read_beside,
         read_beside / read_alone);
  printf("writes: %.0f MiB/s before, %.0f from the loss to the last copy: %.2f\n", write_alone, write_beside,
         write_beside / write_alone);
}

int Usage() {
  fprintf(stderr, "recovery_bench [--gib N] [--copy-rate SIZE/s]\n");
  return 2;
}

int Main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  for (int i = 1; i < argc; i += 2) {
    std::string option = argv[i], value = i + 1 < argc ? argv[i + 1] : "";
    if (option == "--gib" && atoi(value.c_str()) > 0) {
      gib = atoi(value.c_str());
    } else if (option == "--copy-rate" && ParseRate(value).value_or(0) > 0) {
      copy_rate = value;
    } else {
      return Usage();
    }
  }
  return RUN_ALL_TESTS();
}

}  // namespace
}  // namespace shoal::test

int main(int argc, char** argv) { return shoal::test::Main(argc, argv); }
