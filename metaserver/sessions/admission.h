// What a client with a key of its own (common/rpc/client_key.h) may do. The table in common/rpc/methods.cc has said
// already that the method is for it.
#pragma once

#include "metaserver/txn/call.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

// Before a request is executed: its key counts, and it speaks of a session that was opened with that key. From then on
// its caller is the user that the key names. Errors: kAccessDenied, kSessionEnded.
Status Admit(MetaContext& context, const pb::ClientRights& rights, pb::Method method, Call& call);
// The same for a request that a session hands in (hand_in.h).
Status AdmitAgain(MetaContext& context, SessionId session, pb::Method method, const pb::Recipe& recipe, Call& call);

// At the beginning of an operation for a user that a key names: whether he may come to the inodes that the request
// names by their numbers, that is, search all directories above one of their names. (A kernel that looks paths up does
// so by itself.) And whether he may open what only those who have it open may ask for.
Status CheckReach(View& view, pb::Method method, const Call& call);
// The same for a lock that such a user's client says to have had before the connection or the metaserver was lost.
Status CheckLock(View& view, SessionId session, InodeId inode);

}  // namespace shoal::meta
