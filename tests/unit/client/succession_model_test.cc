// Runs random file operations on a client, and compares the results with a model. The client crashes between
// operations, and also while it recovers from its journal. $SHOAL_STEPS sets the number of steps (default 800).
#include "tests/support/seed.h"
#include "tests/unit/client/successors.h"

namespace shoal::client {
namespace {

class CrashingEngines : public testing::Test {
 protected:
  struct File {
    uint64_t handle = 0;
    uint64_t base = 0;  // the file offset at which `bytes` begin
    std::string bytes;
    bool locked = false;

    void Put(size_t at, const std::string& more) {
      bytes.resize(std::max(bytes.size(), at + more.size()));
      bytes.replace(at, more.size(), more);
    }
  };

  size_t Below(size_t limit) { return random() % limit; }
  std::string AnyName() { return std::to_string(Below(5)); }

  void Write(File& file) {
    constexpr size_t kLongest[] = {100, 10'000, 200'000, kMaxIo};
    std::string bytes(1 + Below(kLongest[Below(4)]), static_cast<char>(1 + Below(255)));
    for (size_t at = 0; at < bytes.size(); at += 509) bytes[at] = static_cast<char>(random());
    const bool append = !file.bytes.empty() && file.bytes.size() < 3 * kMaxIo && Below(3) == 0;
    const size_t at = append ? file.bytes.size() : Below(kLongest[Below(4)]);
    ASSERT_EQ(mount.Write(file.handle, append ? 0 : file.base + at, bytes, {.append = append}).value(), file.base + at);
    file.Put(at, bytes);
  }
  void Truncate(File& file) {
    file.bytes.resize(Below(file.bytes.size() + 5000));
    ASSERT_TRUE(mount.Run(mount->SetAttr(root, mount[file.handle].inode(), {.size = file.base + file.bytes.size()})));
  }
  // Such a truncation often takes only buffered bytes, and so needs no request.
  void WriteAndTrim(File& file) {
    const size_t before = file.bytes.size();
    Write(file);
    if (Below(2) == 0 && file.bytes.size() > before) file.bytes.resize(before + Below(file.bytes.size() - before));
    Handle& handle = mount[file.handle];
    ASSERT_TRUE(mount.Run(mount->SetAttr(root, handle.inode(), {.size = file.base + file.bytes.size()}, &handle)));
  }
  void Punch(File& file) {
    if (file.bytes.empty()) return;
    const size_t at = Below(file.bytes.size()), length = 1 + Below(file.bytes.size() - at);
    ASSERT_TRUE(mount.Run(
        mount->Fallocate(mount[file.handle], FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, file.base + at, length)));
    file.Put(at, std::string(length, '\0'));
  }
  void CopyTo(File& to) {
    const auto found = files.find(AnyName());
    if (found == files.end() || &found->second == &to) return;
    const File& from = found->second;
    ASSERT_TRUE(
        mount.Run(mount->CopyRange(mount[from.handle], from.base, mount[to.handle], to.base, from.bytes.size())));
    to.Put(0, from.bytes);
  }
  void ToggleLock(File& file) {
    Handle& handle = mount[file.handle];
    file.locked = !file.locked;
    if (file.locked) ASSERT_TRUE(mount.Run(mount->SetLock(root, handle, 1, false, {.exclusive = true}, 0)));
    else ASSERT_TRUE(mount.Run(mount->Unlock(root, handle.inode(), 1, false, {})));
  }
  void Reopen(File& file) {
    if (file.locked) ToggleLock(file);
    const InodeId inode = mount[file.handle].inode();
    ASSERT_TRUE(mount.Close(file.handle));
    if (Below(3) == 0) Restart();
    file.handle = mount.Open(inode);
  }
  void Rename(const std::string& name) {
    const std::string to = AnyName();
    if (to == name) return;
    ASSERT_TRUE(mount.Run(mount->Rename(root, directory, name, directory, to, 0)));
    if (Below(3) == 0) Restart();
    if (files.contains(to)) {
      Compare(files[to]);
      if (files[to].locked) ToggleLock(files[to]);
      ASSERT_TRUE(mount.Close(files[to].handle));
    }
    files[to] = std::move(files.extract(name).mapped());
  }
  void Restart() {
    if (Below(5) == 0) mount.Freeze();
    else mount.Crash();
    while (Below(3) == 0) mount.SucceedAndCrash(Below(10'000) * 1us);
    ASSERT_TRUE(mount.Succeed());
    if (Below(4) == 0) Restart();
  }
  void Compare(const File& file) { ASSERT_TRUE(mount.Read(file.handle, file.base) == file.bytes); }
  void CompareAsRival(const std::string& name, const File& file) {
    const InodeId inode = rival.Run(rival.engine().Lookup(root, directory, name)).value().inode;
    HandlePtr handle = rival.Open(inode, O_RDONLY);
    EXPECT_TRUE(rival.Read(*handle, file.base, 16 << 20) == file.bytes);
    EXPECT_EQ(rival.Run(rival.engine().GetLock(root, inode, 1, {})).value().has_value(), file.locked);
    rival.Close(std::move(handle));
  }

  void Step() {
    const std::string name = AnyName();
    File& file = files[name];
    if (file.handle == 0) file = {mount.Create(name, directory), Below(2) * (kChunkSize - 16 * kBlockSize), {}};
    switch (Below(24)) {
      case 0: return Truncate(file);
      case 1: return Punch(file);
      case 2: return CopyTo(file);
      case 3: return Reopen(file);
      case 4: return Rename(name);
      case 5: return Compare(file);
      case 6: return CompareAsRival(name, file);
      case 7: ASSERT_TRUE(mount.Run(mount->Fsync(mount[file.handle], Below(2) == 0))); return;
      case 8:
      case 9: return ToggleLock(file);
      case 10:
      case 11: return Restart();
      case 12:
      case 13:
      case 14: return WriteAndTrim(file);
      default: return Write(file);
    }
  }

  const Cred root{};
  std::mt19937_64 random{test::TestSeed()};
  test::InProcessCluster cluster;
  test::Successors mount{cluster.meta_address()};
  test::Client rival{cluster};
  const InodeId directory = mount.Run(mount->Mkdir(root, kRootInode, "directory", 0755)).value().inode;
  std::map<std::string, File> files;
};

TEST_F(CrashingEngines, LoseNothingThatWasAcknowledged) {
  const char* given = std::getenv("SHOAL_STEPS");
  const int steps = given ? std::atoi(given) : 800;
  for (int step = 0; step < steps && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Step();
  }
  for (const auto& [name, file] : files) CompareAsRival(name, file);
}

}  // namespace
}  // namespace shoal::client
