// InodeReverter: makes single live inodes like those of a snapshot, or like the originals of a move or clone.
#pragma once

#include "client/api/inode_diff.h"

namespace shoal::api_internal {

// `then` is the model. Owner: one call; `shared`, `work` and arguments outlive it or the task. On
// the loop. Errors: the engine's.
class InodeReverter {
 public:
  InodeReverter(Shared& shared, Work& work) : shared_(shared), engine_(*shared.engine), work_(work) {}

  // kBusy if the live inode is another one, or has other content or attributes by now.
  Task<Status> CheckUnchanged(const client::Attr& then, const client::Attr& now);
  // Without its attributes.
  Task<Result<InodeId>> MakeDirectory(const client::Attr& then, InodeId parent, const std::string& name);
  // Of any other type, and whole. After an error the name is not there.
  Task<Result<InodeId>> MakeFile(const client::Cred& maker, const client::Attr& then, InodeId parent,
                                 const std::string& name);
  // All but the flags, which would forbid further work. SetFlags sets them at the end.
  Task<Status> SetAttributes(const client::Attr& then, InodeId live, bool with_times = true);
  Task<Status> SetFlags();
  Task<Status> SetMode(InodeId live, uint32_t mode);
  Task<void> SetCopies(const client::Attr& then, const client::Attr& made);

 private:
  Task<Status> CloneAndClose(const client::Attr& then, client::Opened target);
  Task<Status> SetXattrs(const client::Attr& then, const client::Attr& now);

  Shared& shared_;
  client::Engine& engine_;
  Work& work_;
  std::vector<std::pair<InodeId, std::string>> flags_;
};

}  // namespace shoal::api_internal
