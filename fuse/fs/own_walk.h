// OwnWalk: lets a thread of the mount walk a path through users' private directories.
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

// The kernel takes such a thread for the user who runs the mount, and a key may give root no rights. So the walk acts
// as the user on whose behalf it is made, or else as the owner of a directory on the way (StandInsFor).
//
// Owner: who walks, one path at a time; on the mount's loop, except for Run. Errors: those of the engine.
class OwnWalk {
 public:
  explicit OwnWalk(client::Engine& engine) : engine_(engine) {}

  void Begin(client::Cred user);
  // Runs `calls` on the calling thread, which IsWalker meanwhile.
  void Run(const std::function<void()>& calls);
  bool IsWalker(uint32_t thread) const { return thread != 0 && thread == walker_; }
  // As whom that thread's other requests are made.
  const client::Cred& user() const { return stand_in_ ? *stand_in_ : user_; }

  // Engine::Lookup and Engine::ReadDir, as the first who may.
  Task<Result<client::Attr>> Lookup(InodeId parent, std::string name);
  Task<Result<client::DirPage>> List(InodeId directory, uint64_t cookie);

 private:
  template <typename T, typename Ask>
  Task<Result<T>> AsWhoMay(InodeId directory, Ask ask);

  client::Engine& engine_;
  client::Cred user_;
  std::optional<client::Cred> stand_in_;  // the last who was allowed what the user was not
  client::Attr found_;                    // by the last Lookup
  std::atomic<uint32_t> walker_ = 0;
};

}  // namespace shoal::fuse
