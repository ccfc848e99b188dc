// Helpers with which restore, undo and mirror replace and remove live files without losing concurrent changes.
//
// Call them on the event loop. Arguments must outlive the returned tasks, which return the engine's errors.
#pragma once

#include <unordered_set>

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Runs attempts that check a file and then remove or replace one of its names, on condition that the file is still
// unchanged (Engine::Unlink). The caller's own work on the file's other hard links also counts as a change, so attempts
// on one file are serialized, and retried after kStale. Each API call has its own instance.
class CheckedRemovals {
 public:
  explicit CheckedRemovals(EventLoop& loop) : loop_(loop), ended_(loop) {}
  // Runs `attempt` on `file`, retrying after kStale. If `file` is zero, as for an unused name, just runs it once.
  Task<Status> Run(InodeId file, std::function<Task<Status>()> attempt);

 private:
  EventLoop& loop_;
  std::unordered_set<InodeId> busy_;
  WaitList ended_;
};

// Renames `name` to `new_name` within `directory`. Replaces only the file `present`, and only if that is unchanged. If
// `present` has no inode, `new_name` must not exist.
Task<Status> RenameOver(Shared& shared, InodeId directory, const std::string& name, const std::string& new_name,
                        const client::Attr& present);

// Returns whether the quotas over `directory` have room for a new file of `bytes` once each file in `old` has lost a
// name. List a file once for each name that it loses. Ignores the quotas of the `exempt` directories.
Task<Result<bool>> FitsInstead(Shared& shared, InodeId directory, uint64_t bytes, const std::vector<InodeId>& old,
                               const std::unordered_set<InodeId>& exempt);
// Returns credentials with which a new file may exceed a quota until it has replaced an old one. See
// pb::Caller::overdraft.
client::Cred WithOverdraft(client::Cred cred);

}  // namespace shoal::api_internal
