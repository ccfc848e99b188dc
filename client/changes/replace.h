// What restore, undo and mirror need to replace and remove live files without losing anything.
//
// On the loop; arguments outlive the tasks. Errors: the engine's.
#pragma once

#include <unordered_set>

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// Runs attempts that check a file, and then take a name from it on the condition that it is unchanged (Engine::Unlink).
// The caller's own work on the file's other names breaks that condition too. So attempts on one file take turns, and
// are repeated after kStale. Owner: one call.
class CheckedRemovals {
 public:
  explicit CheckedRemovals(EventLoop& loop) : loop_(loop), ended_(loop) {}
  // `file` is none if the name is free.
  Task<Status> Run(InodeId file, std::function<Task<Status>()> attempt);

 private:
  EventLoop& loop_;
  std::unordered_set<InodeId> busy_;
  WaitList ended_;
};

// Within a directory. It replaces only `present`, and only if that is unchanged; if that has no inode, nothing.
Task<Status> RenameOver(Shared& shared, InodeId directory, const std::string& name, const std::string& new_name,
                        const client::Attr& present);

// Whether the quotas over a directory have room for a new file once each of `old` has lost a name. A file is listed
// once for each such name. The quotas of the `exempt` directories don't count.
Task<Result<bool>> FitsInstead(Shared& shared, InodeId directory, uint64_t bytes, const std::vector<InodeId>& old,
                               const std::unordered_set<InodeId>& exempt);
// With these, such a file can be made beside the old one: see pb::Caller::overdraft.
client::Cred WithOverdraft(client::Cred cred);

}  // namespace shoal::api_internal
