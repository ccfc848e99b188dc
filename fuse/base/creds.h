// The credentials of the processes that use a mount, and those that the mount uses on their behalf.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"
#include "fuse/proc/reader.h"

namespace shoal::fuse {

using CredPtr = std::shared_ptr<const client::Cred>;

// Caches the credentials of the threads that use a mount. FUSE supplies only uid, gid and thread, so the process,
// groups and capabilities are read from /proc. They are cached for a second, and read again if a request is denied. For
// a thread that may have capabilities they are read for each check of permissions, since it can enable or disable them
// at any moment. A thread that can't be read in time gets neither groups nor capabilities. Owner: MountFs; runs on the
// mount's event loop.
class CredCache {
 public:
  using Clock = std::chrono::steady_clock;
  using Source = std::function<client::Cred(uint32_t uid, uint32_t gid, uint32_t thread)>;
  static constexpr auto kTimeToLive = std::chrono::seconds(1);
  static constexpr size_t kMaxEntries = 4096;
  // Who has sent a request, as far as FUSE tells. `thread` is 0 for a caller in another pid namespace.
  struct Sender {
    uint32_t uid = 0, gid = 0, thread = 0;
  };
  // What a request needs to know of its caller.
  enum class Need { kNothing, kProcess, kRights };

  explicit CredCache(ProcessReader& reader);
  CredCache(ProcessReader& reader, Source source);  // for tests

  // Returns the caller's credentials, or null if they must be read first. Never null for Need::kNothing.
  CredPtr Find(Sender sender, Need need, Clock::time_point now);
  Task<CredPtr> Read(Sender sender);
  // Reads the credentials of a thread again after its request was denied, since it may have changed its groups or run
  // another program. Returns null if they have not changed or can't be read.
  Task<CredPtr> Renew(client::Cred refused);
  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    CredPtr cred;
    Clock::time_point read_at;
  };
  CredPtr Keep(uint32_t thread, client::Cred cred, Clock::time_point now);
  void Shrink(Clock::time_point now);

  ProcessReader& reader_;
  Source source_;
  std::unordered_map<uint32_t, Entry> entries_;  // by thread
};

// Returns the credentials that the mount tries, in order, when it accesses an inode on behalf of `user`: that user, the
// inode's owner, and root. Several are needed because the user may have lost some rights, and the client's key may give
// root none.
std::vector<client::Cred> StandInsFor(const client::Cred& user, uint32_t owner, uint32_t group);
// Returns a user other than root who should have the given access to the inode: its owner, or if that is root, a user
// whom the mode or ACL admits. Returns nullopt if none is found.
std::optional<client::Cred> AnyUserWhoMay(const client::Attr& attr, uint32_t access);

}  // namespace shoal::fuse
