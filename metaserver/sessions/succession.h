// A session passes from one process of a mount to the next (docs/internals/mount-handover.md).
#pragma once

#include "metaserver/txn/session_table.h"

namespace shoal::meta {

class LockOps;
class Sessions;

// Takes away the opens and locks that the successor does not tell; the others are never let go. The caller resumes the
// session before it suspends. Namespace thread.
void PassToSuccessor(Sessions& sessions, LockOps& locks, Session& session, const pb::OpenSessionRequest& request,
                     pb::OpenSessionResponse& response);

}  // namespace shoal::meta
