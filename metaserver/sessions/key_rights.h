// What a client with a key of its own (common/rpc/client_key.h) may do. The table in common/rpc/methods.cc has said
// already that the method is for it.
#pragma once

#include "metaserver/txn/call.h"

namespace shoal::meta {

class Sessions;

// The caller becomes the user that the key names, if it names one, and gets the key's other limits.
void Squash(const pb::ClientRights& rights, pb::Caller* caller);

// At the beginning of an operation for a user that a key names: whether he may come to the inodes that the request
// names by their numbers, that is, search all directories above one of their names. (A kernel that looks paths up does
// so by itself.) And whether he may open what only those who have it open may ask for.
//
// What a client does by itself is allowed by its cause, whoever the caller is: an open allows the use of that file, a
// lock its own release, and under a key that squashes only root, a write allows its sync. The last changes the caller.
Status CheckReach(const Sessions& sessions, View& view, pb::Method method, Call& call);
// The first of these for one inode, in the tree that the view reads.
Status CheckWay(const Sessions& sessions, View& view, const pb::Caller& caller, InodeId id);
// The same, and the key's root, for a lock that a client says to have had before the connection or the metaserver was
// lost.
Status CheckLock(const Sessions& sessions, View& view, SessionId session, InodeId inode);

}  // namespace shoal::meta
