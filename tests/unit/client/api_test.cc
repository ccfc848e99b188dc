// The public API against real servers in this process.
#include <cerrno>
#include <thread>

#include "tests/unit/client/api_fixture.h"

namespace shoal {
namespace {

TEST_F(ApiTest, PathsAndLinks) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdirs("/a/b/c"));
  ASSERT_TRUE(fs->Mkdirs("/a/b/c"));
  auto again = fs->Mkdir("/a");
  ASSERT_FALSE(again);
  EXPECT_EQ(again.error().number, EEXIST);
  auto file = fs->Open("/a/b/c/f", OpenOptions::Write());
  ASSERT_TRUE(file) << file.error().message;
  ASSERT_TRUE(file->Pwrite("hello", 0));
  EXPECT_EQ(*file->Size(), 5u);
  ASSERT_TRUE(file->Close());
  EXPECT_FALSE(file->is_open());
  EXPECT_EQ(file->Pwrite("x", 0).error().number, EBADF);
  ASSERT_TRUE(fs->Symlink("b/c/f", "/a/link"));
  ASSERT_TRUE(fs->Symlink("/a/b", "/a/absolute"));
  EXPECT_EQ(*fs->Readlink("/a/link"), "b/c/f");
  EXPECT_EQ(fs->Stat("/a/link")->size, 5u);
  EXPECT_EQ(fs->Lstat("/a/link")->type, FileType::kSymlink);
  EXPECT_EQ(fs->Stat("/a/absolute/c/../c/./f")->size, 5u);
  EXPECT_EQ(fs->Stat("/../../a/b/c/f")->size, 5u);
  ASSERT_TRUE(fs->Symlink("loop", "/a/loop"));
  EXPECT_EQ(fs->Stat("/a/loop").error().number, ELOOP);
  EXPECT_EQ(fs->Stat("/a/b/c/f/g").error().number, ENOTDIR);
  EXPECT_FALSE(*fs->Exists("/nothing"));
  ASSERT_TRUE(fs->Link("/a/b/c/f", "/a/hard"));
  EXPECT_EQ(fs->Stat("/a/hard")->links, 2u);
  auto refused = fs->Rename("/a/hard", "/a/b/c/f", false);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().number, EEXIST);
  ASSERT_TRUE(fs->Rename("/a/hard", "/a/moved"));
  auto entries = fs->List("/a");
  ASSERT_TRUE(entries);
  EXPECT_EQ(entries->size(), 5u);
  EXPECT_EQ(fs->Remove("/a/b").error().number, ENOTEMPTY);
  ASSERT_TRUE(fs->Remove("/a/moved"));
  auto through_link = fs->Open("/a/link", OpenOptions::Append());
  ASSERT_TRUE(through_link) << through_link.error().message;
  ASSERT_TRUE(through_link->Append(" world"));
  ASSERT_TRUE(through_link->Close());
  EXPECT_EQ(fs->Stat("/a/b/c/f")->size, 11u);
  ConnectOptions below;
  below.root = "/a/b";
  auto sub = Connect(below);
  EXPECT_EQ(sub->Stat("c/f")->size, 11u);
  EXPECT_EQ(sub->Stat("../../c/f")->size, 11u);
}

// Who reads a file by its path asks the metaserver at most once, and the next time not at all.
TEST_F(ApiTest, QuestionsOfAReader) {
  auto writer = Connect(), reader = Connect();
  const auto questions = [] {
    uint64_t all = 0;
    for (const char* method : {"LOOKUP", "GET_ATTR", "OPEN", "GET_EXTENTS", "ACQUIRE_LEASE"})
      all += cluster_->meta().metrics().counter("shoal_metaserver_calls_total", "", Label("method", method)).value();
    return all;
  };
  const auto read = [&](const std::string& path) {
    const uint64_t before = questions();
    auto file = reader->Open(path);
    EXPECT_TRUE(file) << file.error().message;
    char text[10];
    EXPECT_EQ(file->Pread(text, sizeof text, 0), 5u);
    EXPECT_TRUE(file->Close());
    return questions() - before;
  };
  ASSERT_TRUE(writer->Mkdirs("/deep/er"));
  // Where the writer has just given up leases, there are none for some milliseconds.
  uint64_t first = 100, again = 100;
  for (int i = 0; i < 50; ++i) {
    const std::string path = "/deep/er/" + std::to_string(i);
    auto file = writer->Open(path, OpenOptions::Write());
    ASSERT_TRUE(file && file->Pwrite("hello", 0) && file->Close());
  }
  for (int i = 0; i < 50; ++i) {
    const std::string path = "/deep/er/" + std::to_string(i);
    first = std::min(first, read(path));
    again = std::min(again, read(path));
  }
  EXPECT_EQ(first, 0u) << "a listing has brought the later files";
  EXPECT_EQ(again, 0u);
  // It is true all the same.
  ASSERT_TRUE(writer->Rename("/deep/er/1", "/deep/er/3"));
  ASSERT_TRUE(writer->Remove("/deep/er/2"));
  EXPECT_EQ(reader->Stat("/deep/er/3")->inode, writer->Stat("/deep/er/3")->inode);
  EXPECT_FALSE(*reader->Exists("/deep/er/1"));
  EXPECT_FALSE(*reader->Exists("/deep/er/2"));
}

TEST_F(ApiTest, AttributesAndSpace) {
  auto fs = Connect();
  auto file = fs->Open("/attr", OpenOptions::ReadWrite());
  ASSERT_TRUE(file);
  ASSERT_TRUE(fs->Chmod("/attr", 0600));
  EXPECT_EQ(fs->Stat("/attr")->mode, 0600u);
  FileTime when{std::chrono::nanoseconds(1234567890123456789)};
  ASSERT_TRUE(file->Pwrite("data", 0));
  ASSERT_TRUE(fs->Utimens("/attr", std::nullopt, when));
  ASSERT_TRUE(file->Close());
  EXPECT_EQ(fs->Stat("/attr")->modified, when);  // not changed by what was written before
  ASSERT_TRUE(fs->SetXattr("/attr", "user.k", "v"));
  EXPECT_EQ(*fs->GetXattr("/attr", "user.k"), "v");
  EXPECT_EQ(fs->ListXattr("/attr")->size(), 1u);
  ASSERT_TRUE(fs->RemoveXattr("/attr", "user.k"));
  EXPECT_EQ(fs->GetXattr("/attr", "user.k").error().number, ENODATA);
  ASSERT_TRUE(fs->Truncate("/attr", 2));
  EXPECT_EQ(fs->Stat("/attr")->size, 2u);
  EXPECT_GT(fs->Statfs()->free_bytes, 0u);
  ASSERT_TRUE(fs->SyncAll());
  EXPECT_FALSE(fs->cluster_uuid().empty());
}

TEST_F(ApiTest, ReadAheadAndAsync) {
  auto fs = Connect();
  std::string data(20 << 20, 0);
  for (size_t i = 0; i < data.size(); ++i) data[i] = static_cast<char>(i * 7 + i / 1000);
  auto file = fs->Open("/big", OpenOptions::ReadWrite());
  ASSERT_TRUE(file);
  std::vector<std::future<FsResult<size_t>>> writes;
  for (size_t at = 0; at < data.size(); at += 1 << 20)
    writes.push_back(file->PwriteAsync(data.data() + at, 1 << 20, at));
  for (auto& write : writes) ASSERT_TRUE(write.get());
  ASSERT_TRUE(file->FsyncAsync().get());
  std::string got(data.size() + 100, 1);
  size_t at = 0;
  for (;;) {  // a sequential reader with odd sizes
    auto n = file->Pread(got.data() + at, 77'777, at);
    ASSERT_TRUE(n) << n.error().message;
    if (*n == 0) break;
    at += *n;
    if (at > (10 << 20) && at < (10 << 20) + 77'777) {
      ASSERT_TRUE(file->Pwrite("changed", at));  // what was fetched ahead is old now
      data.replace(at, 7, "changed");
    }
  }
  EXPECT_EQ(at, data.size());
  got.resize(at);
  EXPECT_TRUE(got == data);
  std::promise<FsResult<size_t>> called;
  std::string part(10, 0);
  file->PreadAsync(part.data(), part.size(), 5, [&](FsResult<size_t> n) { called.set_value(n); });
  EXPECT_EQ(*called.get_future().get(), 10u);
  EXPECT_EQ(part, data.substr(5, 10));
  std::ranges::fill(got, 0);
  auto whole = file->PreadAsync(got.data(), got.size(), 0);
  ASSERT_TRUE(file->Close());
  EXPECT_EQ(whole.get().value_or(0), data.size());
  EXPECT_TRUE(got == data);
}

TEST_F(ApiTest, CloseWaitsForCallsUnderWay) {
  ConnectOptions options;
  options.write_memory = 4 << 20;
  auto fs = Connect(options);
  auto file = fs->Open("/closed", OpenOptions::ReadWrite());
  ASSERT_TRUE(file);
  const std::string data(20 << 20, 'x');
  auto written = file->PwriteAsync(data.data(), data.size(), 0);
  auto synced = file->FsyncAsync();
  ASSERT_TRUE(file->Close());
  const FsResult<size_t> size = written.get();
  ASSERT_TRUE(size) << size.error().message;
  EXPECT_TRUE(synced.get());
  EXPECT_EQ(fs->Stat("/closed")->size, data.size());
}

TEST_F(ApiTest, AsynchronousWritesKeepTheirOrderAndPrecedeASync) {
  ConnectOptions options;
  options.write_memory = 4 << 20;
  auto fs = Connect(options);
  auto file = fs->Open("/ordered", OpenOptions::ReadWrite());
  ASSERT_TRUE(file);
  const std::string data(20 << 20, 'x');
  auto first = file->PwriteAsync(data.data(), data.size(), 0), second = file->PwriteAsync("y", 1, data.size() - 1);
  EXPECT_TRUE(file->FsyncAsync().get());
  EXPECT_EQ(first.wait_for(0s), std::future_status::ready);
  EXPECT_TRUE(first.get() && second.get());
  char last = 0;
  ASSERT_TRUE(file->Pread(&last, 1, data.size() - 1));
  EXPECT_EQ(last, 'y');
}

TEST_F(ApiTest, ThreadsAppend) {
  auto fs = Connect();
  auto file = fs->Open("/log", OpenOptions::Append());
  ASSERT_TRUE(file);
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&, t] {
      for (int i = 0; i < 100; ++i) ASSERT_TRUE(file->Append(std::string(9, static_cast<char>('a' + t)) + "\n"));
    });
  }
  for (auto& thread : threads) thread.join();
  ASSERT_TRUE(file->Close());
  auto reader = fs->Open("/log");
  std::string all(5000, 0);
  ASSERT_EQ(*reader->Pread(all.data(), all.size(), 0), 4000u);
  for (size_t i = 0; i < 4000; i += 10) {
    EXPECT_EQ(all[i + 9], '\n');
    EXPECT_EQ(all.substr(i, 9), std::string(9, all[i]));
  }
}

TEST_F(ApiTest, ClientsAppendToOneFile) {
  constexpr int kClients = 3, kLines = 60;
  std::vector<std::thread> threads;
  for (int t = 0; t < kClients; ++t) {
    threads.emplace_back([&, t] {
      auto fs = Connect();
      auto file = fs->Open("/shared", OpenOptions::Append());
      ASSERT_TRUE(file) << file.error().message;
      for (int i = 0; i < kLines; ++i) ASSERT_TRUE(file->Append(std::string(9, static_cast<char>('a' + t)) + "\n"));
      ASSERT_TRUE(file->Close());
    });
  }
  for (auto& thread : threads) thread.join();
  auto reader = Connect()->Open("/shared");
  std::string all(4000, 0);
  all.resize(*reader->Pread(all.data(), all.size(), 0));
  ASSERT_EQ(all.size(), kClients * kLines * 10u);
  for (size_t i = 0; i < all.size(); i += 10) EXPECT_EQ(all.substr(i, 10), std::string(9, all[i]) + "\n");
}

TEST_F(ApiTest, EveryClientGetsItsTurnToAppend) {
  constexpr size_t kClients = 4;
  std::array<std::atomic<int>, kClients> counts{};
  {
    std::vector<std::jthread> threads;
    for (std::atomic<int>& count : counts) {
      threads.emplace_back([&count](const std::stop_token& stop) {
        auto fs = Connect();
        auto file = fs->Open("/turns", OpenOptions::Append());
        while (!stop.stop_requested() && file && file->Append("x")) ++count;
      });
    }
    EXPECT_TRUE(test::Eventually([&] { return std::ranges::all_of(counts, [](int count) { return count >= 10; }); }));
  }
}

TEST_F(ApiTest, AFileThatIsOpenForWritingOnly) {
  auto fs = Connect();
  auto file = fs->Open("/secret", OpenOptions::Write());
  ASSERT_TRUE(file);
  ASSERT_TRUE(file->Pwrite("data", 0));
  char byte;
  EXPECT_EQ(file->Pread(&byte, 1, 0).error().number, EBADF);
}

TEST_F(ApiTest, PermissionsOfAUser) {
  auto fs = Connect();
  ASSERT_TRUE(fs->Mkdir("/private", 0700));
  ConnectOptions as_user;
  as_user.uid = 12345;
  as_user.gid = 12345;
  as_user.groups.emplace();
  auto user = Connect(as_user);
  EXPECT_EQ(user->List("/private").error().number, EACCES);
  EXPECT_EQ(user->Open("/private/f", OpenOptions::Write()).error().number, EACCES);
}

TEST_F(ApiTest, DisconnectEndsOpenFiles) {
  auto fs = Connect();
  auto file = fs->Open("/last", OpenOptions::Write());
  ASSERT_TRUE(file->Append("kept"));
  ASSERT_TRUE(fs->Disconnect());
  EXPECT_FALSE(file->Append("lost"));
  (void)file->Close();
  fs.reset();
  EXPECT_EQ(Connect()->Stat("/last")->size, 4u);
}

TEST_F(ApiTest, ClearErrors) {
  ConnectOptions nowhere;
  nowhere.meta = {"127.0.0.1:1"};
  nowhere.config_file = config_;
  nowhere.timeout = std::chrono::milliseconds(100);
  auto fs = FileSystem::Connect(nowhere);
  ASSERT_FALSE(fs);
  EXPECT_EQ(fs.error().number, ETIMEDOUT);
  EXPECT_NE(fs.error().message.find("127.0.0.1:1"), std::string::npos);
  ConnectOptions no_file;
  no_file.config_file = "/nonexistent/shoal.conf";
  EXPECT_EQ(FileSystem::Connect(no_file).error().number, ENOENT);
}

}  // namespace
}  // namespace shoal
