// Runs random operations on two mounts in turn, and the same operations on a local directory. All results must match.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cstring>
#include <set>

#include "common/cluster/acl.h"
#include "tests/cluster/support/side.h"
#include "tests/cluster/support/two_mounts.h"

namespace shoal::test {
namespace {

class Turns : public ::testing::TestWithParam<KernelMode> {};
INSTANTIATE_TEST_SUITE_P(, Turns, testing::Values(kCachedNames, kNoExpiry, kNoNames),
                         testing::PrintToStringParamName());

TEST_P(Turns, TwoMountsAreLikeOneLocalDirectory) {
  umask(022);
  TwoMounts mounts(GetParam());
  TempDir local;
  // This directory and its parent have mode 0700. Open them up, so that other users can reach the mounts.
  const std::string& above = mounts.cluster().dir();
  for (const std::string& closed : {above + "/..", above}) ASSERT_EQ(chmod(closed.c_str(), 0711), 0);
  Side ours({mounts.a(""), mounts.b("")}), theirs({local.path()});
  ExpectAlike(&ours, &theirs, 10'000, above);
}

// Performs random operations on ACLs and extended attributes, as several users. It stays on one mount for a while and
// often starts a new directory, because only in such a directory does a mount complete operations without waiting for
// the metaserver.
class AclSide : public Side {
 public:
  using Side::Side;

 protected:
  std::string DoWhat(Random& random) override;

 private:
  static unsigned User(Random& random) { return 1001 + static_cast<unsigned>(random() % 3); }
  static std::string Acl(Random& random);
  static std::string Value(const std::string& path, const std::string& name);
  std::string Describe(const std::string& path);
  std::string Place(Random& random);
  std::string Act(Random& random);

  size_t used_ = 0;  // selects the mount in use, modulo the number of mounts
  int top_ = 0;      // the number that names the current top-level directory
};

std::string AclSide::Acl(Random& random) {
  const auto bits = [&] { return static_cast<uint16_t>(random() % 2 ? 7 : random() % 8); };
  std::vector<AclEntry> entries = {{AclEntry::kOwner, bits()}};
  if (random() % 4) entries.push_back({AclEntry::kUser, bits(), User(random)});
  entries.push_back({AclEntry::kOwningGroup, bits()});
  if (random() % 2) entries.push_back({AclEntry::kGroup, bits(), User(random)});
  if (entries.size() > 2 || random() % 4 == 0) entries.push_back({AclEntry::kMask, bits()});
  entries.push_back({AclEntry::kOther, bits()});
  return AclValue(entries);
}

std::string AclSide::Value(const std::string& path, const std::string& name) {
  char value[4096];
  const ssize_t size = getxattr(path.c_str(), name.c_str(), value, sizeof value);
  if (size < 0) return strerror(errno);
  return fmt::format("{}:{:x}", size, std::hash<std::string_view>()({value, static_cast<size_t>(size)}));
}

std::string AclSide::Describe(const std::string& path) {
  char names[1000];
  const ssize_t size = listxattr(path.c_str(), names, sizeof names);
  if (size < 0) return strerror(errno);
  std::set<std::string> all;
  for (const char* at = names; at < names + size; at += strlen(at) + 1) all.insert(at + ("=" + Value(path, at)));
  return fmt::format("{} {}", Look(path), fmt::join(all, " "));
}

std::string AclSide::Place(Random& random) {
  static const char* names[] = {"a", "a", "b", "d", "d", "d/a"};
  const std::string name = fmt::format("{}/{}", top_, names[random() % std::size(names)]);
  with_ += " " + name;
  const std::string path = roots_[used_ % roots_.size()] + "/" + name;
  struct stat st {};
  // Refreshes the kernel's cached owner and mode, which the other mount may have changed.
  (void)lstat(path.c_str(), &st);
  return path;
}

std::string AclSide::DoWhat(Random& random) {
  if (random() % 25 == 0) ++used_;
  with_ += fmt::format(" on mount {}", used_ % 2);
  if (top_ == 0 || random() % 60 == 0) {
    const As root(0);
    const std::string top = fmt::format("{}/{}", roots_[used_ % roots_.size()], ++top_), acl = Acl(random);
    std::string text = "new directory " + InWords(mkdir(top.c_str(), 0777));
    text += InWords(chown(top.c_str(), 0, User(random)));
    text += InWords(chmod(top.c_str(), random() % 3 ? 0777 : 02777));
    const std::string name(kDefaultAcl);
    if (random() % 4) text += InWords(setxattr(top.c_str(), name.c_str(), acl.data(), acl.size(), 0));
    return text;
  }
  const unsigned user = random() % 5 == 0 ? 0 : random() % 2 ? 1001 : User(random);
  with_ += fmt::format(" as {}", user);
  const As as(user);
  return Act(random);
}

std::string AclSide::Act(Random& random) {
  static const char* names[] = {"user.a", "user.b", "user.large", "trusted.t", "security.s"};
  const std::string path = Place(random), other = Place(random), acl = Acl(random);
  const char* at = path.c_str();
  const char* acl_name = (random() % 2 ? kAccessAcl : kDefaultAcl).data();
  const std::string name = names[random() % std::size(names)];
  const std::string value(name == "user.large" ? 2500 : random() % 3, static_cast<char>('a' + random() % 2));
  const auto mode = static_cast<mode_t>(random() % 4 ? 0600 | random() % 01000 : random() % 010000);
  const uint64_t number = random();
  switch (random() % 18) {
    case 0: return "mkdir " + InWords(mkdir(at, mode | 0100));
    case 1:
    case 2:
    case 3: {
      const int fd = open(at, static_cast<int>(number % 3) | (number % 4 ? O_CREAT : 0), mode);
      if (fd < 0) return std::string("open ") + strerror(errno);
      const std::string text = "open, write " + InWords(number % 5 ? 0 : write(fd, "bytes", 5));
      return text + " close " + InWords(close(fd));
    }
    case 4: return fmt::format("chmod {:o} ", mode) + InWords(chmod(at, mode));
    case 5: {
      const unsigned group = User(random), owner = number % 2 ? User(random) : static_cast<uid_t>(-1);
      return "chown " + InWords(chown(at, owner, group));
    }
    case 6:
    case 7: return fmt::format("set {} ", acl_name) + InWords(setxattr(at, acl_name, acl.data(), acl.size(), 0));
    case 8: return fmt::format("remove {} ", acl_name) + InWords(removexattr(at, acl_name));
    case 9:
    case 10:
      return "set " + name + " " +
             InWords(setxattr(at, name.c_str(), value.data(), value.size(), static_cast<int>(number % 3)));
    case 11: return "remove " + name + " " + InWords(removexattr(at, name.c_str()));
    case 12: return "get " + name + " " + Value(path, name);
    case 13:
      return number % 2 ? "rename " + InWords(rename(at, other.c_str())) : "link " + InWords(link(at, other.c_str()));
    case 14: return "remove " + InWords(number % 2 ? unlink(at) : rmdir(at));
    default: return "look " + Describe(path);
  }
}

TEST(AclTurns, SeveralUsersOnTwoMountsAreLikeOneLocalDirectory) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can act as several users";
  umask(022);
  TwoMounts mounts(kCachedNames);
  TempDir local;
  const std::string& above = mounts.cluster().dir();
  for (const std::string& closed : {above + "/..", above}) ASSERT_EQ(chmod(closed.c_str(), 0711), 0);
  AclSide ours({mounts.a(""), mounts.b("")}), theirs({local.path()});
  ExpectAlike(&ours, &theirs, 4000, above);
}

}  // namespace
}  // namespace shoal::test
