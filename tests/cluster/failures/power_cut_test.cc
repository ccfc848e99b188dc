// Power cuts of real processes: the servers' directories lie on file systems that forget what was not synced, and the
// kernel they run on goes on. SHOAL_CUTS: how many; SHOAL_SEED: of the first.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <random>
#include <thread>

#include "tests/cluster/support/lossy.h"
#include "tests/fault/historian.h"
#include "tests/support/seed.h"

namespace fs = std::filesystem;

namespace shoal::test {
namespace {

constexpr uint64_t kChunk = 64 << 20;
constexpr size_t kLongest = 300'000;

uint64_t Setting(const char* name, uint64_t otherwise) {
  const char* text = getenv(name);
  return text && *text ? strtoull(text, nullptr, 10) : otherwise;
}

// A file and what may be in it after a cut: what it was when it was last synced, and what it became by each write
// since. The bytes before `base` are a hole. Used by one thread at a time.
class ModelFile {
 public:
  ModelFile(std::string path, uint64_t base) : path_(std::move(path)), base_(base) {}
  const std::string& path() const { return path_; }
  size_t size() const { return versions_.back().size(); }
  bool synced_once() const { return synced_once_; }
  // Whether all servers may have lost what was not synced: an fsync that says so is right then.
  void SetMayLose(bool may) { may_lose_ = may; }
  // All that was acknowledged is there, and nothing else may be.
  void Synced() {
    Note("synced");
    versions_.erase(versions_.begin(), versions_.end() - 1);
    synced_once_ = true;
  }

  std::string Write(uint64_t offset, const std::string& bytes, bool sync) {
    std::string next = versions_.back();
    next.resize(std::max<size_t>(next.size(), offset + bytes.size()));
    next.replace(offset, bytes.size(), bytes);
    versions_.push_back(std::move(next));
    Note((sync ? "O_SYNC write of " : "write of ") + std::to_string(bytes.size()) + " at " + std::to_string(offset) +
         " (" + std::to_string(int{bytes[0]}) + " ...)");
    int fd = open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | (sync ? O_SYNC : 0), 0644);
    if (fd < 0) return What("open");
    ssize_t n = pwrite(fd, bytes.data(), bytes.size(), static_cast<off_t>(base_ + offset));
    bool told = n < 0 && sync && ToldOfLoss();
    std::string error = n == static_cast<ssize_t>(bytes.size()) || told ? "" : What("write");
    if (close(fd) != 0 && error.empty()) {
      told = ToldOfLoss();  // that a sync of all has found: nobody had the file open then
      if (!told) error = What("close");
    }
    if (told) Note("told of a loss");
    if (told && error.empty()) return Check(false);
    if (!sync || !error.empty()) return error;
    synced_once_ = true;
    for (std::string& version : versions_) {
      version.resize(std::max<size_t>(version.size(), offset + bytes.size()));
      version.replace(offset, bytes.size(), bytes);
    }
    return {};
  }

  std::string Sync(bool data_only) {
    int fd = open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) return What("open");
    int failed = data_only ? fdatasync(fd) : fsync(fd);
    bool told = failed && ToldOfLoss();
    std::string error = failed && !told ? What(data_only ? "fdatasync" : "fsync") : "";
    close(fd);
    Note(told ? "sync told of a loss" : "sync");
    if (told) return Check(false);
    if (error.empty()) Synced();
    return error;
  }

  // What the servers have of it: past the kernel's cache.
  std::string Check(bool exactly) {
    int fd = open(path_.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0) return !synced_once_ && !exactly && errno == ENOENT ? "" : What("open");
    std::string now, error;
    struct stat st {};
    if (fstat(fd, &st) != 0) error = What("stat");
    size_t size = static_cast<uint64_t>(st.st_size) > base_ ? static_cast<uint64_t>(st.st_size) - base_ : 0;
    if (error.empty()) error = ReadAll(fd, size, &now);
    close(fd);
    if (error.empty()) error = exactly ? Compare(now, versions_.size() - 1) : Compare(now, 0);
    if (error.empty()) versions_.push_back(std::move(now));
    return error;
  }

 private:
  std::string What(const char* call) const { return std::string(call) + " of " + path_ + ": " + strerror(errno); }
  void Note(const std::string& what) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    char time[32];
    snprintf(time, sizeof time, "%02ld.%03ld ", now.tv_sec % 60, now.tv_nsec / 1'000'000);
    history_.push_back(time + what);
    if (history_.size() > 40) history_.erase(history_.begin());
  }
  bool ToldOfLoss() const { return may_lose_ && errno == EIO; }

  // After a cut, the metaserver may take an unsynced end off the file while it is being read.
  bool HasSize(int fd, size_t size) const {
    struct stat st {};
    return may_lose_ && fstat(fd, &st) == 0 && std::cmp_equal(st.st_size, base_ + size);
  }
  std::string ReadAll(int fd, size_t size, std::string* into) const {
    constexpr size_t kPiece = 1 << 20;
    std::unique_ptr<char, decltype(&free)> buffer(static_cast<char*>(aligned_alloc(4096, kPiece)), &free);
    while (into->size() < size) {
      ssize_t n = pread(fd, buffer.get(), kPiece, static_cast<off_t>(base_ + into->size()));
      if (n < 0) return What("read");
      if (n == 0) return HasSize(fd, into->size()) ? "" : path_ + " ends early";
      into->append(buffer.get(), static_cast<size_t>(n));
    }
    return {};
  }

  // Each byte is that of one of the versions from `first` on.
  std::string Compare(const std::string& now, size_t first) const {
    bool size = std::any_of(versions_.begin() + static_cast<long>(first), versions_.end(),
                            [&](const auto& v) { return v.size() == now.size(); });
    if (!size)
      return path_ + " has " + std::to_string(now.size()) + " bytes, not " + std::to_string(versions_.back().size());
    for (size_t i = 0; i < now.size(); ++i) {
      bool known = false;
      for (size_t v = first; v < versions_.size() && !known; ++v)
        known = (i < versions_[v].size() ? versions_[v][i] : '\0') == now[i];
      if (known) continue;
      std::string what = path_ + " has a wrong byte (" + std::to_string(int{now[i]}) + ") at " + std::to_string(i) +
                         " of " + std::to_string(now.size());
      for (const std::string& line : history_) what += "\n  " + line;
      return what;
    }
    return {};
  }

  std::string path_;
  uint64_t base_;
  std::vector<std::string> versions_{""};  // the first: as it was when it was last synced
  bool synced_once_ = false;
  bool may_lose_ = false;
  std::vector<std::string> history_;  // the last, for the reader of a failure
};

// Files with names that come and go: what they say is their number. Names change in one order, and a cut may only take
// away the last changes.
class ModelNames {
 public:
  explicit ModelNames(std::string directory) : directory_(std::move(directory)) { fs::create_directory(directory_); }

  std::string Change(std::mt19937_64& random) {
    std::map<std::string, std::string> next = states_.back();
    std::string name = "n" + std::to_string(random() % 12), other = "n" + std::to_string(random() % 12), error;
    if (!next.contains(name)) {
      next[name] = std::to_string(++last_);
      states_.push_back(next);
      return Create(name, next[name]);
    }
    if (random() % 3 == 0) {
      next.erase(name);
      states_.push_back(next);
      return unlink(Path(name).c_str()) == 0 ? "" : What("unlink", name);
    }
    if (name == other) return {};
    next[other] = next[name];
    next.erase(name);
    states_.push_back(next);
    return rename(Path(name).c_str(), Path(other).c_str()) == 0 ? "" : What("rename", name);
  }
  // An fsync of anything makes all names before it durable.
  void Synced() { states_.erase(states_.begin(), states_.end() - 1); }
  std::string Sync() {
    int fd = open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool failed = fd < 0 || fsync(fd) != 0;
    std::string error = failed ? What("fsync", ".") : "";
    if (fd >= 0) close(fd);
    if (!failed) Synced();
    return error;
  }

  std::string Check(bool exactly) {
    std::map<std::string, std::string> now;
    std::error_code error;
    for (const auto& entry : fs::directory_iterator(directory_, error)) {
      now[entry.path().filename()] = ReadFile(entry.path());
    }
    if (error) return directory_ + ": " + error.message();
    size_t first = exactly ? states_.size() - 1 : 0;
    for (size_t i = states_.size(); i-- > first;) {
      if (states_[i] == now) {
        states_.assign(1, now);
        return {};
      }
    }
    std::string list;
    for (auto& [name, number] : now) list += " " + name + "=" + number;
    return directory_ + " is as it never was:" + list;
  }

 private:
  std::string Path(const std::string& name) const { return directory_ + "/" + name; }
  std::string What(const char* call, const std::string& name) const {
    return std::string(call) + " of " + Path(name) + ": " + strerror(errno);
  }
  // Its bytes are synced: with the name goes what is in it.
  std::string Create(const std::string& name, const std::string& text) {
    std::string fresh = directory_ + "/../fresh";
    int fd = open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    bool good = fd >= 0 && write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && fsync(fd) == 0;
    if (fd >= 0) close(fd);
    if (!good) return What("create", name);
    return rename(fresh.c_str(), Path(name).c_str()) == 0 ? "" : What("rename to", name);
  }

  std::string directory_;
  std::vector<std::map<std::string, std::string>> states_{{}};  // the first: as they were when last synced
  uint64_t last_ = 0;
};

enum class Kind { kOneChunkserver, kAllChunkservers, kEverything, kMetaserver };
const char* NameOf(Kind kind) {
  static const char* names[] = {"one chunkserver", "all chunkservers", "everything", "the metaserver"};
  return names[static_cast<int>(kind)];
}

class PowerCut : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = Cluster::Start();
    ASSERT_NE(cluster_, nullptr);
    std::vector<std::string> servers = cluster_->Chunkservers();
    servers.push_back("metaserver");
    disks_ = std::make_unique<LossyDisks>(*cluster_, servers);
    ASSERT_FALSE(HasFailure());
    for (int i = 0; i < 8; ++i) {
      const bool two_chunks = i == 7;
      std::string path = cluster_->Path("f" + std::to_string(i));
      files_.push_back(std::make_unique<ModelFile>(path, two_chunks ? kChunk - kLongest / 2 : 0));
      ASSERT_EQ(MakeDurable(*files_.back(), two_chunks ? kLongest : 1), "");
    }
    names_ = std::make_unique<ModelNames>(cluster_->Path("names"));
  }
  void TearDown() override {
    disks_.reset();
    cluster_.reset();
  }

  std::string Step(std::mt19937_64& random) {
    ModelFile& file = *files_[random() % files_.size()];
    std::string bytes(1 + random() % (random() % 4 == 0 ? 100'000 : 9000), static_cast<char>('a' + random() % 26));
    for (char& c : bytes) c = static_cast<char>(c ^ static_cast<char>(random() % 4));
    switch (random() % 10) {
      case 0: return file.Sync(false);
      case 1: return file.Sync(true);
      case 2: return names_->Sync();
      case 3:
      case 4: return names_->Change(random);
      case 5: return random() % 4 ? "" : SyncAll();
      case 6:
      case 7:
        return file.Write(file.size() + bytes.size() < kLongest ? file.size() : 0, bytes, random() % 4 == 0);  // append
      default: return file.Write(random() % (kLongest - bytes.size()), bytes, random() % 5 == 0);
    }
  }
  // Once each chunk of it was synced, a power cut of all servers can't lose one as a whole.
  std::string MakeDurable(ModelFile& file, size_t bytes) {
    std::string error = file.Write(0, std::string(bytes, 'x'), false);
    return error.empty() ? file.Sync(false) : error;
  }
  std::string SyncAll() {
    Outcome synced = cluster_->Shoal({"sync", cluster_->mount()});
    if (synced.exit == 1 && may_lose_) {
      for (auto& file : files_) {
        if (std::string error = file->Check(false); !error.empty()) return error;
      }
      return {};
    }
    if (synced.exit != 0) return "shoal sync: " + synced.Text();
    for (auto& file : files_) file->Synced();
    names_->Synced();
    return {};
  }
  // The sessions hand in what a metaserver lost alone.
  static bool Exactly(Kind kind) { return kind == Kind::kOneChunkserver || kind == Kind::kMetaserver; }

  void Round(Kind kind, const std::string& how, uint64_t seed);
  void Work(uint64_t seed, size_t steps, std::atomic<size_t>* done, std::string* error);
  void CheckAll(Kind kind);
  void Rounds(uint64_t cuts);

  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<LossyDisks> disks_;
  std::vector<std::unique_ptr<ModelFile>> files_;
  std::unique_ptr<ModelNames> names_;
  std::unique_ptr<Historian> historian_;  // may be null
  bool may_lose_ = false;
};

void PowerCut::Work(uint64_t seed, size_t steps, std::atomic<size_t>* done, std::string* error) {
  std::mt19937_64 random(seed);
  for (size_t i = 0; i < steps && error->empty(); ++i) {
    *error = Step(random);
    ++*done;
  }
  done->store(steps);
}

void PowerCut::Round(Kind kind, const std::string& how, uint64_t seed) {
  std::mt19937_64 random(seed);
  std::vector<std::string> victims = cluster_->Chunkservers();
  if (kind == Kind::kOneChunkserver) victims = {victims[random() % victims.size()]};
  if (kind == Kind::kMetaserver) victims.clear();
  if (kind == Kind::kEverything || kind == Kind::kMetaserver) victims.push_back("metaserver");
  // Work goes on beside it: where something that was acknowledged may be lost, the next sync must say so.
  may_lose_ = kind == Kind::kAllChunkservers || kind == Kind::kEverything;
  for (auto& file : files_) file->SetMayLose(may_lose_);
  const size_t steps = 20 + random() % 40, at = random() % steps;
  printf("  seed %llu: %s, keeps %s\n", static_cast<unsigned long long>(seed), NameOf(kind), how.c_str());
  fflush(stdout);
  std::atomic<size_t> done{0};
  std::string error;
  std::thread history([&] {
    if (!historian_) return;
    EXPECT_EQ(historian_->OneRound(may_lose_), "");
  });
  std::thread work([&] { Work(seed, steps, &done, &error); });
  EXPECT_TRUE(Eventually([&] { return done >= at; }, Milliseconds(120000)));
  disks_->Cut(victims, how, seed);
  cluster_->StartMissing();
  work.join();
  history.join();
  ASSERT_EQ(error, "");
  CheckAll(kind);
}

void PowerCut::CheckAll(Kind kind) {
  for (auto& file : files_) EXPECT_EQ(file->Check(Exactly(kind)), "");
  EXPECT_EQ(names_->Check(kind != Kind::kEverything), "");
  EXPECT_TRUE(Eventually([&] { return cluster_->Shoal({"fsck"}).exit == 0; }, Milliseconds(60000)))
      << cluster_->Shoal({"fsck"}).Text();
  if (kind == Kind::kEverything || kind == Kind::kMetaserver) {
    Outcome check = cluster_->Shoal({"meta", "check"});
    EXPECT_EQ(check.exit, 0) << check.Text();
  }
  for (const std::string& server : cluster_->Chunkservers()) {
    EXPECT_EQ(cluster_->Metric(server, "shoal_chunkserver_corrupt_blocks_total"), 0) << server;
  }
  // Those that were told of nothing yet.
  for (auto& file : files_) ASSERT_EQ(file->Sync(false), "");
  ASSERT_EQ(SyncAll(), "");
}

void PowerCut::Rounds(uint64_t cuts) {
  const uint64_t first = TestSeed();
  for (uint64_t seed = first; seed < first + cuts; ++seed) {
    static const char* ways[] = {"none", "random", "prefix"};
    Round(static_cast<Kind>(seed % 4), ways[seed / 4 % 3], seed);
    ASSERT_FALSE(HasFailure()) << "SHOAL_CUTS=1 SHOAL_SEED=" << seed;
  }
}

TEST_F(PowerCut, WhatWasSyncedIsThere) { Rounds(Setting("SHOAL_CUTS", 8)); }

TEST_F(PowerCut, SnapshotsAndClonesNeverChange) {
  historian_ = std::make_unique<Historian>(*cluster_, cluster_->mount(), TestSeed());
  ASSERT_EQ(historian_->OneRound(), "");
  ASSERT_NO_FATAL_FAILURE(Rounds(Setting("SHOAL_CUTS", 4)));
  cluster_->Remount();
  EXPECT_EQ(historian_->Verify(), "");
}

TEST_F(PowerCut, ASnapshotOrCloneOfUnsyncedWritesIsDurable) {
  std::vector<std::string> servers = cluster_->Chunkservers();
  servers.emplace_back("metaserver");
  const std::string bytes(kLongest, 'u');
  const auto survives = [&](ModelFile& file, const std::vector<std::string>& command, const std::string& copy) {
    ASSERT_EQ(file.Write(0, bytes, false), "");
    const Outcome made = cluster_->Shoal(command);
    ASSERT_EQ(made.exit, 0) << made.Text();
    disks_->Cut(servers, "none", 1);
    cluster_->StartMissing();
    EXPECT_TRUE(ReadFile(cluster_->Path(copy)) == bytes) << copy;
  };
  survives(*files_[0], {"clone", "shoal:/f0", "shoal:/clone"}, "clone");
  survives(*files_[1], {"snapshot", "create", "shoal:/", "s"}, ".snapshots/s/f1");
}

// More files than a chunkserver syncs one by one elsewhere.
TEST(SyncPowerCut, WhatShoalSyncCoveredIsThere) {
  auto cluster = Cluster::Start();
  ASSERT_NE(cluster, nullptr);
  LossyDisks disks(*cluster, cluster->Chunkservers());
  ASSERT_FALSE(testing::Test::HasFailure());
  Outcome written =
      Shell("for n in $(seq 100); do head -c 20000 /dev/urandom > " + cluster->Path("f$n") + " || exit 1; done");
  ASSERT_EQ(written.exit, 0) << written.Text();
  Outcome synced = cluster->Shoal({"sync", cluster->mount()});
  ASSERT_EQ(synced.exit, 0) << synced.Text();
  std::vector<std::string> sums;
  for (int n = 1; n <= 100; ++n) sums.push_back(Sha256OfFile(cluster->Path("f" + std::to_string(n))));
  disks.Cut(cluster->Chunkservers(), "none", 1);
  cluster->StartMissing();
  cluster->Remount();
  for (int n = 1; n <= 100; ++n)
    EXPECT_EQ(Sha256OfFile(cluster->Path("f" + std::to_string(n))), sums[static_cast<size_t>(n) - 1]) << n;
  Outcome fsck = cluster->Shoal({"fsck"});
  EXPECT_EQ(fsck.exit, 0) << fsck.Text();
}

// Files of a mount that lives on while all chunkservers lose what they had not synced.
class FsyncPowerCut : public testing::Test {
 protected:
  void SetUp() override {
    cluster_ = Cluster::Start();
    ASSERT_NE(cluster_, nullptr);
    disks_ = std::make_unique<LossyDisks>(*cluster_, cluster_->Chunkservers());
    std::ofstream(cluster_->config(), std::ios::app) << "options = flush_on_close\n";
    cluster_->Remount();
    ASSERT_FALSE(HasFailure());
  }
  void TearDown() override {
    disks_.reset();
    cluster_.reset();
  }
  // An open file with bytes that are synced.
  int Durable(const std::string& name) {
    int fd = open(cluster_->Path(name).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    EXPECT_GE(fd, 0);
    Put(fd, 'a');
    EXPECT_EQ(fsync(fd), 0) << strerror(errno);
    return fd;
  }
  // Written, and with the servers, as close is for each handle.
  static void Put(int fd, char what) {
    std::string bytes(kLength, what);
    EXPECT_EQ(pwrite(fd, bytes.data(), bytes.size(), 100), static_cast<ssize_t>(bytes.size()));
    EXPECT_EQ(close(dup(fd)), 0) << strerror(errno);
  }
  std::string Stored(const std::string& name) {
    return Shell("dd if=" + cluster_->Path(name) + " iflag=direct bs=1M status=none | tail -c +101").out;
  }
  static constexpr size_t kLength = 200'000;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<LossyDisks> disks_;
};

TEST_F(FsyncPowerCut, TellsWhatAllServersHaveLost) {
  int lost = Durable("lost"), whole = Durable("whole"), closed = Durable("closed"), again = Durable("again"),
      cut = Durable("cut");
  Put(lost, 'b');
  Put(closed, 'b');
  ASSERT_EQ(close(closed), 0);
  Put(again, 'b');
  Put(again, 'a');  // as it was
  Put(cut, 'b');
  ASSERT_EQ(ftruncate(cut, 100), 0);
  disks_->Cut(cluster_->Chunkservers(), "none", 1);
  cluster_->StartMissing();

  EXPECT_EQ(fsync(whole), 0) << strerror(errno);
  EXPECT_EQ(fsync(again), 0) << strerror(errno);
  EXPECT_EQ(fsync(cut), 0) << strerror(errno);
  EXPECT_EQ(fsync(lost), -1);
  EXPECT_EQ(errno, EIO);
  EXPECT_EQ(fsync(lost), 0) << "told once: " << strerror(errno);
  EXPECT_EQ(Stored("lost"), std::string(kLength, 'a'));
  Put(lost, 'c');
  EXPECT_EQ(fsync(lost), 0) << strerror(errno);
  EXPECT_EQ(Stored("lost"), std::string(kLength, 'c'));
  closed = open(cluster_->Path("closed").c_str(), O_RDWR | O_CLOEXEC);
  EXPECT_EQ(fdatasync(closed), -1);
  EXPECT_EQ(errno, EIO);
  for (int fd : {lost, whole, closed, again, cut}) close(fd);
}

TEST_F(FsyncPowerCut, ShoalSyncTellsToo) {
  int lost = Durable("lost"), closed = Durable("closed");
  Put(lost, 'b');
  Put(closed, 'b');
  close(closed);
  disks_->Cut(cluster_->Chunkservers(), "none", 1);
  cluster_->StartMissing();
  EXPECT_EQ(cluster_->Shoal({"sync", cluster_->mount()}).exit, 1);
  EXPECT_EQ(cluster_->Shoal({"sync", cluster_->mount()}).exit, 0);
  EXPECT_EQ(fsync(lost), -1) << "its own handle is told as well";
  close(lost);
  closed = open(cluster_->Path("closed").c_str(), O_RDWR | O_CLOEXEC);
  EXPECT_EQ(fsync(closed), -1) << "and so is who opens the file next";
  close(closed);
}

TEST_F(FsyncPowerCut, KilledServersHaveLostNothing) {
  int fd = Durable("f");
  Put(fd, 'b');
  for (const std::string& server : cluster_->Chunkservers()) cluster_->Kill(server);
  cluster_->StartMissing();
  EXPECT_EQ(fsync(fd), 0) << strerror(errno);
  Put(fd, 'c');
  cluster_->Kill("metaserver");
  cluster_->StartMissing();
  EXPECT_EQ(fdatasync(fd), 0) << strerror(errno);
  disks_->Cut(cluster_->Chunkservers(), "none", 1);
  cluster_->StartMissing();
  EXPECT_EQ(fsync(fd), 0) << strerror(errno);
  EXPECT_EQ(Stored("f"), std::string(kLength, 'c'));
  close(fd);
}

// All of a new cluster's directory loses its power. Without its own files the servers' data would be of no use.
TEST(DevPowerCut, TheFilesOfTheClusterItselfAreSynced) {
  std::string socket;
  ClusterOptions options;
  options.chunkservers = options.replicas = 1;
  options.mount = false;
  options.prepare = [&](const std::string& dir) -> std::shared_ptr<void> {
    socket = dir + ".sock";
    fs::create_directory(dir);
    std::shared_ptr<Process> disk = Process::Start({Program("tests/lossyfs"), dir, socket});
    EXPECT_TRUE(Eventually([&] { return RunProgram({Program("tests/lossyfs"), "do", socket, "sync"}).exit == 0; }));
    auto end = [disk, dir](void*) {
      const Outcome gone = Shell("umount '" + dir + "' || fusermount3 -u '" + dir + "'");
      EXPECT_EQ(gone.exit, 0) << gone.Text();
      disk->Wait(Milliseconds(10000));
    };
    return {disk.get(), end};
  };
  std::unique_ptr<Cluster> cluster = Cluster::Start(options);
  ASSERT_NE(cluster, nullptr);
  const std::vector<std::string> names = {"dev.json", "shoal.conf", "cluster.key", "etc/metaserver.conf",
                                          "etc/chunkserver-1.conf"};
  std::vector<std::string> before;
  for (const std::string& name : names) before.push_back(ReadFile(cluster->dir() + "/" + name));
  cluster->Kill("metaserver");
  cluster->Kill("chunkserver-1");
  const Outcome cut = RunProgram({Program("tests/lossyfs"), "do", socket, "cut", "none", "1"});
  ASSERT_EQ(cut.exit, 0) << cut.Text();
  for (size_t i = 0; i < names.size(); ++i) EXPECT_EQ(ReadFile(cluster->dir() + "/" + names[i]), before[i]) << names[i];
  cluster->StartMissing();
  EXPECT_EQ(cluster->Shoal({"status"}).exit, 0);
}

}  // namespace
}  // namespace shoal::test
