// FileUsers: which clients may be writing a file, or executing it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <tuple>

#include "common/base/ids.h"

namespace shoal::meta {

// The two uses of a file that exclude each other (ETXTBSY).
enum class FileUse : uint8_t { kWriting, kExecuting };

// Clients report closes late, and without saying which of their opens has ended. So an entry means only that the client
// may still use the file; Leases asks it before refusing anybody (sessions/leases_running.cc). Kept in memory only:
// clients report their uses again when they reconnect. Owner: SessionTable; namespace thread.
class FileUsers {
 public:
  struct User {
    SessionId session;
    uint32_t open_id = 0;  // OpenRequest.open_id of the last open that had one
    uint64_t serial = 0;   // differs after each call of Add
  };

  void Add(InodeId file, FileUse use, SessionId session, uint32_t open_id) {
    User& user = users_[{file, use, session}];
    user = {session, open_id ? open_id : user.open_id, ++serial_};
  }
  // Returns some user of the file other than `session`, if there is one.
  std::optional<User> Other(InodeId file, FileUse use, SessionId session) const {
    auto at = users_.lower_bound({file, use, SessionId()});
    if (at != users_.end() && at->first == Key{file, use, session}) ++at;
    if (at == users_.end() || at->first != Key{file, use, at->second.session}) return std::nullopt;
    return at->second;
  }
  // Removes `user`, which Other has returned, unless it has opened the file again since.
  void Remove(InodeId file, FileUse use, const User& user) {
    const auto at = users_.find({file, use, user.session});
    if (at != users_.end() && at->second.serial == user.serial) users_.erase(at);
  }
  // Call when the session has closed the file for the last time.
  void Closed(InodeId file, SessionId session) {
    for (const FileUse use : {FileUse::kWriting, FileUse::kExecuting}) users_.erase({file, use, session});
  }

 private:
  using Key = std::tuple<InodeId, FileUse, SessionId>;

  std::map<Key, User> users_;
  uint64_t serial_ = 0;
};

}  // namespace shoal::meta
