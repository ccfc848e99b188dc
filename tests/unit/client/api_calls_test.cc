// Tests the library's public API: byte ranges and locks of files, several FileSystem objects on one connection,
// cancelling slow calls, and fork.
#include <linux/falloc.h>
#include <netinet/in.h>
#include <openssl/rand.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstdlib>
#include <thread>

#include "tests/support/eventually.h"
#include "tests/support/relay.h"
#include "tests/unit/client/api_fixture.h"

namespace shoal {
namespace {

using ApiCalls = ApiTest;
constexpr uint64_t kMiB = 1 << 20;

// A program may exit without disconnecting, while the library's threads still encrypt. So OpenSSL must not clean itself
// up at exit, and must still work in the last atexit handler.
TEST(ApiDeathTest, OpenSslWorksUntilTheEnd) {
  const auto end = [] {
    unsigned char byte = 0;
    std::atexit([] {
      unsigned char last = 0;
      _exit(RAND_bytes(&last, 1) == 1 ? 0 : 1);
    });
    std::exit(RAND_bytes(&byte, 1) == 1 ? 2 : 3);
  };
  EXPECT_EXIT(end(), testing::ExitedWithCode(0), "");
}

TEST_F(ApiCalls, HolesAndRanges) {
  auto fs = Connect();
  auto file = fs->Open("/ranges", OpenOptions::ReadWrite());
  const std::string data(6 * kMiB, 'x');
  ASSERT_TRUE(file && file->Pwrite(data, 0));
  ASSERT_TRUE(file->Fallocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 2 * kMiB, kMiB));
  EXPECT_EQ(*file->SeekHole(0), 2 * kMiB);
  EXPECT_EQ(*file->SeekData(2 * kMiB), 3 * kMiB);
  EXPECT_EQ(file->SeekData(6 * kMiB).error().number, ENXIO);
  auto copy = fs->Open("/ranges.copy", OpenOptions::ReadWrite());
  EXPECT_EQ(*file->CopyRange(kMiB, *copy, 0, 100 * kMiB), 5 * kMiB);
  EXPECT_EQ(*copy->SeekHole(0), kMiB) << "holes stay holes";
  std::string back(5 * kMiB, 0);
  ASSERT_EQ(*copy->Pread(back.data(), back.size(), 0), back.size());
  EXPECT_TRUE(back == std::string(kMiB, 'x') + std::string(kMiB, '\0') + std::string(3 * kMiB, 'x'));
  ASSERT_TRUE(file->Fallocate(0, 0, 7 * kMiB));
  EXPECT_EQ(*file->Size(), 7 * kMiB);
  EXPECT_EQ(file->Fallocate(FALLOC_FL_COLLAPSE_RANGE, 0, kMiB).error().number, EOPNOTSUPP);
  auto read_only = fs->Open("/ranges");
  EXPECT_EQ(read_only->Fallocate(0, 0, 8 * kMiB).error().number, EBADF);
  auto elsewhere = Connect()->Open("/ranges", OpenOptions::ReadWrite());
  EXPECT_EQ(file->CopyRange(0, *elsewhere, 0, 1).error().number, EXDEV);
}

TEST_F(ApiCalls, LocksKeepOthersOut) {
  auto fs = Connect(), other = Connect();
  auto first = fs->Open("/locked", OpenOptions::ReadWrite()), second = other->Open("/locked", OpenOptions::ReadWrite());
  ASSERT_TRUE(first && second);
  for (const bool whole : {false, true}) {
    const auto lock = [whole](File& file, FileLock kind, bool wait) {
      return whole ? file.Flock(kind, wait) : file.Lock(kind, 10, 10, wait);
    };
    ASSERT_TRUE(lock(*first, FileLock::kShared, true) && lock(*second, FileLock::kShared, false));
    EXPECT_EQ(lock(*first, FileLock::kExclusive, false).error().number, EAGAIN);
    ASSERT_TRUE(lock(*first, FileLock::kNone, true) && lock(*second, FileLock::kExclusive, true));
    std::jthread waiting([&] { EXPECT_TRUE(lock(*first, FileLock::kExclusive, true)); });
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    ASSERT_TRUE(lock(*second, FileLock::kNone, true));
    waiting.join();
    ASSERT_TRUE(lock(*first, FileLock::kNone, true));
  }
  ASSERT_TRUE(first->Lock(FileLock::kExclusive, 0, 10) && second->Lock(FileLock::kExclusive, 10));
  ASSERT_TRUE(second->Close()) << "which gives its locks up";
  ASSERT_TRUE(first->Lock(FileLock::kExclusive, 5, 0, false));
  // Locks belong to the open file, so this one conflicts with `first` even in the same process.
  auto third = fs->Open("/locked");
  EXPECT_EQ(third->Lock(FileLock::kShared, 0, 1, false).error().number, EAGAIN);
  EXPECT_EQ(third->Lock(FileLock::kExclusive, 0, 1, false).error().number, EBADF);
}

TEST_F(ApiCalls, RelativeCallsFollowARenamedDirectory) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/at/old") && fs->Mkdirs("/at/other"));
  const auto here = fs->OpenDirectory("/at/old"), other = fs->OpenDirectory("/at/other");
  ASSERT_TRUE(here && other);
  ASSERT_TRUE(fs->Rename("/at/old", "/at/new") && fs->Mkdir("/at/old"));

  ASSERT_TRUE(here->Mkdir("sub", 0700));
  EXPECT_EQ(fs->Stat("/at/new/sub").value().mode, 0700u);
  EXPECT_TRUE(here->Open("sub/file", OpenOptions::Write()).value().Append("text"));
  EXPECT_EQ(here->Open("sub/file").value().Size().value(), 4u);
  EXPECT_EQ(here->OpenDirectory("sub").value().Next().value().value().name, "file");
  EXPECT_EQ(here->Stat("").value().inode, fs->Stat("/at/new").value().inode);

  ASSERT_TRUE(fs->Symlink("sub/file", "/at/new/link"));
  EXPECT_EQ(here->Stat("link").value().type, FileType::kRegular);
  EXPECT_EQ(here->Lstat("link").value().type, FileType::kSymlink);
  ASSERT_TRUE(here->Rename("sub/file", *other, "moved"));
  EXPECT_EQ(here->Stat("../other/moved").value().size, 4u);
  EXPECT_EQ(other->Rename("moved", *here, "link", false).error().number, EEXIST);

  EXPECT_EQ(here->Unlink("sub").error().number, EISDIR);
  EXPECT_EQ(here->Rmdir("link").error().number, ENOTDIR);
  EXPECT_TRUE(here->Unlink("link") && here->Rmdir("sub"));
  EXPECT_TRUE(fs->List("/at/new").value().empty());
  EXPECT_TRUE(fs->List("/at/old").value().empty());
}

TEST_F(ApiCalls, RelativeCallsKeepToTheirFileSystem) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/kept/in"));
  auto inner = fs->Share({.root = "/kept"});
  ASSERT_TRUE(inner);
  const auto in = (*inner)->OpenDirectory("in"), outside = fs->OpenDirectory("/");
  ASSERT_TRUE(in && outside);

  ASSERT_TRUE(fs->Symlink("/behind", "/kept/in/link"));
  ASSERT_TRUE(in->Mkdir("/absolute") && in->Mkdir("../../above") && in->Open("link", OpenOptions::Write()));
  for (const char* path : {"/kept/absolute", "/kept/above", "/kept/behind"}) EXPECT_TRUE(fs->Stat(path)) << path;
  EXPECT_TRUE(in->Stat("/absolute"));
  EXPECT_EQ(in->Rename("link", *outside, "link").error().number, EXDEV);

  EXPECT_EQ(Directory().Unlink("kept").error().number, EBADF);
  EXPECT_EQ(in->Rename("link", Directory(), "link").error().number, EBADF);
  ASSERT_TRUE((*inner)->Disconnect());
  EXPECT_EQ(in->Lstat("link").error().number, ECANCELED);
}

TEST_F(ApiCalls, SeveralFileSystemsOnOneConnection) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/home/anna/in") && fs->Chown("/home/anna", 1001, 1001));
  auto anna = fs->Share({.root = "/home/anna", .uid = 1001, .gid = 1001});
  ASSERT_TRUE(anna) << anna.error().message;
  auto file = (*anna)->Open("/../../letter", OpenOptions::Write());
  ASSERT_TRUE(file && file->Append("text"));
  EXPECT_EQ(fs->Stat("/home/anna/letter")->uid, 1001u);
  EXPECT_EQ((*anna)->Mkdir("/in/x").error().number, EACCES);
  auto in = (*anna)->Share({.root = "in"});
  ASSERT_TRUE(in);
  EXPECT_EQ((*in)->Mkdir("/x").error().number, EACCES);
  EXPECT_EQ(fs->Share({.root = "/nothing"}).error().number, ENOENT);
  EXPECT_EQ(fs->Share({.root = "/home/anna/letter"}).error().number, ENOTDIR);
  // The shared connection must stay open while any FileSystem uses it, even after the one that opened it disconnects.
  ASSERT_TRUE(fs->Disconnect());
  EXPECT_EQ(fs->Stat("/home").error().number, ECANCELED);
  fs.reset();
  EXPECT_TRUE(file->Append(" and more"));
  ASSERT_TRUE((*anna)->Disconnect()) << "writes out what it has";
  EXPECT_FALSE(file->Append("lost"));
  EXPECT_EQ(Connect()->Stat("/home/anna/letter")->size, 13u);
  EXPECT_TRUE((*in)->Stat("/"));
}

TEST_F(ApiCalls, ReadsUpdateAccessTimesOnlyByOption) {
  const auto watcher = Connect();
  const FileTime long_ago(std::chrono::hours(1));
  for (const bool atime : {false, true}) {
    ASSERT_TRUE(watcher->Open("/accessed", OpenOptions::Write())->Pwrite("text", 0));
    ASSERT_TRUE(watcher->Utimens("/accessed", long_ago, std::nullopt));
    const auto reader = Connect();
    reader->SetAtime(atime);
    char byte = 0;
    ASSERT_TRUE(reader->Open("/accessed")->Pread(&byte, 1, 0));
    ASSERT_TRUE(reader->Disconnect());
    EXPECT_EQ(Connect()->Stat("/accessed")->accessed > long_ago, atime);
  }
}

TEST_F(ApiCalls, FilesThatAreClosedWithoutWaitingAreWrittenHoweverItEnds) {
  const auto reader = Connect(), keeps_connection = Connect();
  for (const std::string end : {"read", "sync", "disconnect", "destroy", "shared"}) {
    auto fs = end == "shared" ? std::move(*keeps_connection->Share({})) : Connect();
    fs->SetFlushOnClose(false);
    ASSERT_TRUE(fs->Mkdirs("/behind/" + end));
    const auto path = [&](int i) { return "/behind/" + end + "/" + std::to_string(i); };
    for (int i = 0; i < 200; ++i) {
      auto file = fs->Open(path(i), OpenOptions::Write());
      ASSERT_TRUE(file && file->Pwrite(path(i), 0) && file->Close());
    }
    if (end == "destroy") fs.reset();
    EXPECT_TRUE(end == "sync" ? fs->SyncAll() : end == "read" || !fs ? FsStatus() : fs->Disconnect());
    for (int i = 200; i-- > 0;) {
      std::string bytes(100, '\0');
      bytes.resize(reader->Open(path(i))->Pread(bytes.data(), bytes.size(), 0).value_or(0));
      ASSERT_EQ(bytes, path(i));
    }
  }
}

TEST_F(ApiCalls, SyncAllAndTheEndWaitForAFileThatWasClosedWithoutWaitingUntilTheTimeout) {
  test::Relay relay(cluster_->meta_address().port);
  const auto first = Connect({.meta = {relay.address().ToString()}, .timeout = std::chrono::seconds(2)});
  first->SetFlushOnClose(false);
  const auto syncs = first->Share({}), ends = first->Share({});
  auto one = (*syncs)->Open("/late-before-sync", OpenOptions::Write());
  auto other = (*ends)->Open("/late-before-end", OpenOptions::Write());
  for (auto* file : {&one, &other}) ASSERT_TRUE(*file && (*file)->Pwrite("written", 0) && (*file)->Flush());
  // Keep the client from learning that the chunkservers stop. Otherwise it would stop buffering writes, and Pwrite
  // itself would fail.
  relay.LoseAnswers();
  for (size_t i = 0; i < cluster_->chunkservers(); ++i) cluster_->StopChunk(i);
  EXPECT_TRUE(one->Pwrite("late", 7) && other->Pwrite("late", 7) && one->Close() && other->Close());
  relay.Heal();
  EXPECT_FALSE((*syncs)->SyncAll());
  EXPECT_FALSE((*ends)->Disconnect());
  for (size_t i = 0; i < cluster_->chunkservers(); ++i) cluster_->StartChunk(i);
  for (size_t i = 0; i < cluster_->chunkservers(); ++i) cluster_->WaitServing(i);
  EXPECT_TRUE(test::Eventually([&] { return (*syncs)->SyncAll().has_value(); }));
  const auto reader = Connect();
  for (const char* path : {"/late-before-sync", "/late-before-end"}) EXPECT_EQ(reader->Stat(path)->size, 11u) << path;
}

TEST_F(ApiCalls, AnEmptyTargetIsTheFirstErrorOfASymlink) {
  const auto fs = Connect();
  ASSERT_TRUE(fs->Open("/no-directory", OpenOptions::Write()));
  EXPECT_EQ(fs->Symlink("", "/no-directory/link").error().number, ENOENT);
}

TEST_F(ApiCalls, ACancelledLockRequestKeepsTheLockThatTheFileHad) {
  auto fs = Connect(), other = Connect();
  auto file = fs->Open("/upgraded", OpenOptions::ReadWrite()),
       rival = other->Open("/upgraded", OpenOptions::ReadWrite());
  // With a lock held by another client, the metaserver decides on lock requests, instead of this client deciding
  // locally.
  ASSERT_TRUE(rival->Lock(FileLock::kShared, 100, 1));
  ASSERT_TRUE(file->Lock(FileLock::kShared, 0, 1));
  cluster_->StopMeta();
  WatchCalls([](const Progress&) { return false; });
  const FsStatus upgraded = file->Lock(FileLock::kExclusive, 0, 1, false);
  WatchCalls(nullptr);
  cluster_->StartMeta();
  ASSERT_FALSE(upgraded);
  EXPECT_EQ(upgraded.error().number, ECANCELED);
  // The client still sends the cancelled request. Make further lock calls, so that it has been answered and the client
  // has reacted. The file must then still hold its shared lock on byte 0.
  for (uint64_t offset : {10, 20, 30}) ASSERT_TRUE(file->Lock(FileLock::kShared, offset, 1));
  EXPECT_FALSE(rival->Lock(FileLock::kExclusive, 0, 1, false));
}

TEST_F(ApiCalls, WhoWatchesMayGiveACallUp) {
  auto fs = Connect(), other = Connect();
  auto first = fs->Open("/watched", OpenOptions::ReadWrite()),
       second = other->Open("/watched", OpenOptions::ReadWrite());
  ASSERT_TRUE(first->Flock(FileLock::kExclusive));
  int asked = 0;
  const Watch last = [&](const Progress&) { return ++asked < 3; };
  WatchCalls([&](const Progress&) {
    EXPECT_TRUE(other->Stat("/watched")) << "as handlers of signals may do";
    WatchCalls(last);
    return ++asked < 3;
  });
  EXPECT_EQ(second->Flock(FileLock::kExclusive).error().number, ECANCELED);
  EXPECT_EQ(asked, 3);
  // Get an address that refuses connections: bind a port, so that nobody else gets it, but don't listen.
  const int nobody = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in here{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof here;
  ASSERT_EQ(bind(nobody, reinterpret_cast<sockaddr*>(&here), size), 0);
  ASSERT_EQ(getsockname(nobody, reinterpret_cast<sockaddr*>(&here), &size), 0);
  ConnectOptions nowhere;
  nowhere.meta = {"127.0.0.1:" + std::to_string(ntohs(here.sin_port))};
  nowhere.config_file = config_;
  const auto begin = std::chrono::steady_clock::now();
  EXPECT_EQ(FileSystem::Connect(nowhere).error().number, ECANCELED);
  TIMED(EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(10))) << "and not five minutes";
  close(nobody);
  WatchCalls(nullptr);
  ASSERT_TRUE(first->Flock(FileLock::kNone));
  EXPECT_TRUE(second->Flock(FileLock::kExclusive)) << "the one that was given up is not waiting any more";
  EXPECT_TRUE(second->Close());
}

TEST_F(ApiCalls, NobodyWaitsForAHostThatNobodyKnows) {
  ConnectOptions options;
  options.config_file = config_;
  options.meta = {"no..host"};  // not a valid host name, so no DNS query is made
  auto fs = FileSystem::Connect(options);
  ASSERT_FALSE(fs);
  EXPECT_EQ(fs.error().number, EINVAL) << "and not ETIMEDOUT after five minutes";
  EXPECT_EQ(fs.error().message, "no machine is known as 'no..host': check the name of the metaserver");
  options.meta.push_back(cluster_->meta_address().ToString());
  EXPECT_TRUE(FileSystem::Connect(options)) << "the other address is right";
}

TEST_F(ApiCalls, WatchersSeeHowFarACopyIs) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdir("/many"));
  for (int i = 0; i < 10; ++i) {
    auto file = fs->Open("/many/" + std::to_string(i), OpenOptions::Write());
    ASSERT_TRUE(file && file->Append(std::string(4 * kMiB, 'x')) && file->Close());
  }
  Progress last;
  WatchCalls([&](const Progress& done) {
    EXPECT_TRUE(done.files >= last.files && done.bytes >= last.bytes);
    last = done;
    return done.bytes < 10 * kMiB;
  });
  const FsStatus copied = fs->CopyTree("/many", "/more");
  WatchCalls(nullptr);
  if (!copied) {  // A fast machine may finish the copy before the callback cancels it, so success is allowed too.
    EXPECT_EQ(copied.error().number, ECANCELED);
    EXPECT_GE(last.bytes, 10 * kMiB);
  }
  EXPECT_TRUE(fs->RemoveTree("/many"));
}

// In a forked child, calls on the parent's FileSystem and File must fail at once instead of hanging, and destroying the
// FileSystem must be safe.
TEST_F(ApiCalls, InAChildNothingHangs) {
  auto fs = Connect();
  auto file = fs->Open("/forked", OpenOptions::ReadWrite());
  ASSERT_TRUE(file && file->Append("text"));
  const pid_t child = fork();
  if (child == 0) {
    alarm(30);
    char byte = 0;
    bool good = fs->Stat("/").error().number == ECANCELED && file->Pread(&byte, 1, 0).error().number == ECANCELED;
    good = good && file->PreadAsync(&byte, 1, 0).get().error().number == ECANCELED && !file->Fsync();
    good = good && !file->Close() && !fs->Disconnect() && !fs->Share({});
    fs.reset();
    _exit(good ? 0 : 1);
  }
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0) << status;
  EXPECT_EQ(*file->Size(), 4u);
}

}  // namespace
}  // namespace shoal
