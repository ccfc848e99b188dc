// OwnWalk: lets one of the mount's own threads resolve a path through users' private directories.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/base/attr.h"
#include "client/engine.h"
#include "common/base/event_loop.h"

namespace shoal::fuse {

// Chooses the credentials for a path walk by one of the mount's own threads. The kernel attributes that thread's
// requests to the user who runs the mount, who may lack access: the mount's key may give even root no rights. So the
// walk acts as the user on whose behalf it is made, or, if that is denied, as the directory's owner or as root.
//
// Owned by the caller, which walks one path at a time. Used on the mount's event loop, except for Run. Returns the
// engine's errors.
class OwnWalk {
 public:
  explicit OwnWalk(client::Engine& engine) : engine_(engine) {}

  void Begin(client::Cred user);
  // Runs `calls` on the calling thread. Meanwhile, IsWalker returns true for that thread's id.
  void Run(const std::function<void()>& calls);
  bool IsWalker(uint32_t thread) const { return thread != 0 && thread == walker_; }
  // Returns the credentials for the walking thread's requests other than Lookup and List.
  const client::Cred& user() const { return stand_in_ ? *stand_in_ : user_; }

  // Call Engine::Lookup and Engine::ReadDir as the user who was passed to Begin. If access is denied, they retry with
  // other credentials, such as the directory owner's.
  Task<Result<client::Attr>> Lookup(InodeId parent, std::string name);
  Task<Result<client::DirPage>> List(InodeId directory, uint64_t cookie);

 private:
  template <typename T, typename Ask>
  Task<Result<T>> AsWhoMay(InodeId directory, Ask ask);

  client::Engine& engine_;
  client::Cred user_;
  std::optional<client::Cred> stand_in_;  // the last credentials that worked where user_ was denied
  client::Attr found_;                    // the result of the last successful Lookup
  std::atomic<uint32_t> walker_ = 0;
};

}  // namespace shoal::fuse
