// Support for differential tests, which do the same random operations on Shoal and on a local directory, and expect the
// same results.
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

// Makes the calling thread access files as `user` (by setfsuid and setfsgid) while this object lives, and as root
// afterwards. Meant to surround one operation.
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

// Formats the result of a system call: the number itself or, if it is negative, the message for errno.
std::string InWords(ssize_t result);

// One of the two file systems that a differential test compares. Each random operation goes through one of its mounts
// (`roots`), and returns its result as text. Files and directories stay open in numbered slots, so that a descriptor
// from one mount is used after changes through another. Owned by a test.
class Side {
 public:
  explicit Side(std::vector<std::string> roots) : roots_(std::move(roots)) {
    for (const std::string& root : roots_) EXPECT_EQ(chmod(root.c_str(), 0777), 0) << root;
  }
  virtual ~Side();
  Side(const Side&) = delete;
  Side& operator=(const Side&) = delete;
  std::string Do(size_t mount, uint64_t dice);
  // Returns whether the last operation failed to get a lock on a file on which an earlier descriptor took a lock and
  // was then closed. In Shoal, such a lock may briefly outlive its descriptor, so the caller should retry.
  bool may_have_met_closed_lock() const { return may_have_met_closed_lock_; }

 protected:
  static constexpr size_t kSlots = 4;

  // Does one random operation, and returns its result as text. Must choose the operation from `random` alone, so that
  // both compared file systems get the same one.
  virtual std::string DoWhat(Random& random);
  std::string Path(Random& random);  // returns a path from a small fixed set, in the current mount
  size_t Slot(Random& random);
  // Describes the attributes of `name`, or of the descriptor itself if `name` is "".
  std::string Look(int directory, const char* name);
  std::string Look(const std::string& path) { return Look(AT_FDCWD, path.c_str()); }

  std::vector<std::string> roots_;
  size_t mount_ = 0;
  unsigned user_ = 0;
  std::string with_;  // the names and slots that the current operation uses, for its description
  std::array<int, kSlots> files_{-1, -1, -1, -1}, directories_{-1, -1, -1, -1};
  // For each slot, the user who opened the file; reads and writes act as that user.
  std::array<unsigned, kSlots> users_{};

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
  // Formats a lock call's `result` and errno, and records its outcome for `slot`.
  std::string Locked(size_t slot, int result);
  static std::string Seek(int fd, off_t offset, int whence);
  static std::string Mapped(int fd, uint64_t number);
  static std::string Copy(int from, int to, uint64_t number);
  static std::string List(int fd);

  std::array<size_t, kSlots> through_{};  // the mount through which the file was opened
  // By inode number and birth time: the ctime and mtime at the last Look.
  std::map<std::pair<uint64_t, int64_t>, Times> times_;

  std::array<ino_t, kSlots> inodes_{};
  std::array<bool, kSlots> used_locks_{};
  std::set<ino_t> closed_with_locks_;
  bool may_have_met_closed_lock_ = false;
};

// Does the same `steps` random operations on both file systems; SHOAL_STEPS overrides the number. The seed is
// SHOAL_SEED or else random, and is printed. Fails the test at the first result that differs, and writes the operations
// up to that one into `directory`/history.
void ExpectAlike(Side* ours, Side* theirs, int steps, const std::string& directory);

}  // namespace shoal::test
