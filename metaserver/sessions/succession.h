// Hands a session over from a mount's old process to its replacement (docs/internals/mount-handover.md).
#pragma once

#include "metaserver/txn/session_table.h"

namespace shoal::meta {

class LockOps;
class Sessions;

// Hands `session` over to the mount's new process. Releases the opens and locks that `request` does not list; the
// listed ones stay held throughout. The caller must resume the session before its coroutine next suspends. Namespace
// thread.
void PassToSuccessor(Sessions& sessions, LockOps& locks, Session& session, const pb::OpenSessionRequest& request,
                     pb::OpenSessionResponse& response);

}  // namespace shoal::meta
