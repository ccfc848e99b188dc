// Permission checks on the inodes in a request, for clients that use a restricted client key (common/rpc/client_key.h).
// Whether the key allows the request's method at all has been checked earlier (common/rpc/methods.cc).
#pragma once

#include "metaserver/txn/call.h"

namespace shoal::meta {

class Leases;
class Sessions;

// Applies a client key's rights to `caller`. If the key names a user, the caller becomes that user; if it squashes
// root, root's ids are replaced. Also sets the key's other limits, such as read-only and its root directory.
void Squash(const pb::ClientRights& rights, pb::Caller* caller);

// Checks that a caller whose key squashes (remaps) user ids may reach the inodes that the request names by number. The
// caller needs search permission on all directories above one name of each inode, as in a kernel's path lookup. For
// requests that need an open file, the caller must also be allowed to open it. Call at the start of the operation.
//
// Follow-up requests are exempt: the session may use a file that it has opened (except for squashed root's own access
// by path), and release its own locks. Under a key that squashes only root, it may also sync what it has written; the
// caller in `call` is then changed to the file's owner.
//
// A change that the client has confirmed under an exclusive lease needs no path to that inode either. As with a working
// directory on a local disk, the path was checked when the client got there.
Status CheckReach(const Sessions& sessions, Leases& leases, View& view, pb::Method method, Call& call);
// Checks that `caller` may search all directories above one name of inode `id`, in the live tree or snapshot that
// `view` reads. In the live tree, an inode that the session was permitted to open always passes, and if
// Sessions::ClaimsAsAnyUser is true, any non-root user's search permission is enough.
Status CheckWay(const Sessions& sessions, View& view, const pb::Caller& caller, InodeId id);
// Checks whether a session may reclaim a lock on `inode` after a lost connection or a metaserver restart. The inode
// must be under the key's root directory. If the key names a user, that user must be allowed to reach and open it.
Status CheckLock(const Sessions& sessions, View& view, SessionId session, InodeId inode);

}  // namespace shoal::meta
