// What differential tests do: random operations on Shoal, the same on a local directory, and every result the same.
#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/fsuid.h>
#include <sys/stat.h>

#include <array>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace shoal::test {

using Random = std::mt19937_64;

// The file system sees another user as long as this lives. Owner: one operation.
class As {
 public:
  explicit As(unsigned user) { Set(user); }
  ~As() { Set(0); }

 private:
  static void Set(unsigned user) {
    setfsgid(user);
    setfsuid(user);
  }
};

// What a system call has returned: the number, or the error in words.
std::string InWords(ssize_t result);

// One file system that the operations are done on: through one of its mounts each time. Files and directories stay open
// in slots, opened through one mount and used after changes through another. Each operation gives its result in words.
// Owner: a test.
class Side {
 public:
  explicit Side(std::vector<std::string> roots) : roots_(std::move(roots)) {
    for (const std::string& root : roots_) EXPECT_EQ(chmod(root.c_str(), 0777), 0) << root;
  }
  virtual ~Side();
  Side(const Side&) = delete;
  Side& operator=(const Side&) = delete;
  std::string Do(size_t mount, uint64_t dice);
  // The last operation was refused a lock, on a file where a descriptor that took one has been closed.
  bool may_have_met_closed_lock() const { return may_have_met_closed_lock_; }

 protected:
  static constexpr size_t kSlots = 4;

  // One operation. The same numbers must give the same one on both sides.
  virtual std::string DoWhat(Random& random);
  std::string Path(Random& random);  // of one of a few names
  size_t Slot(Random& random);
  std::string Look(int directory, const char* name);  // or "": at itself
  std::string Look(const std::string& path) { return Look(AT_FDCWD, path.c_str()); }

  std::vector<std::string> roots_;
  size_t mount_ = 0;
  unsigned user_ = 0;
  std::string with_;  // names and slots of the operation under way
  std::array<int, kSlots> files_{-1, -1, -1, -1}, directories_{-1, -1, -1, -1};
  std::array<unsigned, kSlots> users_{};  // who opened the file, and uses it

 private:
  struct Times {
    int64_t changed, modified;
  };
  std::string Names(Random& random);
  std::string MoreNames(Random& random);
  std::string Attributes(Random& random);
  std::string Data(Random& random);
  std::string Ranges(Random& random);
  std::string Beneath(Random& random);
  static std::string Change(int directory, Random& random);
  std::string Open(Random& random);
  std::string Temporary(Random& random);
  std::string Locked(size_t slot, int result);  // of the call that has just returned
  static std::string Seek(int fd, off_t offset, int whence);
  static std::string Mapped(int fd, uint64_t number);
  static std::string Copy(int from, int to, uint64_t number);
  static std::string List(int fd);

  std::array<size_t, kSlots> through_{};                 // the mount through which the file was opened
  std::map<std::pair<uint64_t, int64_t>, Times> times_;  // by number and birth, when last looked at

  std::array<ino_t, kSlots> inodes_{};
  std::array<bool, kSlots> used_locks_{};
  std::set<ino_t> closed_with_locks_;
  bool may_have_met_closed_lock_ = false;
};

// Does SHOAL_STEPS operations (or `steps`) on both, as SHOAL_SEED says (or by chance: it is printed). Fails the test at
// the first whose results differ, and writes what was done before into `directory`/history.
void ExpectAlike(Side* ours, Side* theirs, int steps, const std::string& directory);

}  // namespace shoal::test
