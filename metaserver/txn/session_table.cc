#include "metaserver/txn/session_table.h"

#include <algorithm>

namespace shoal::meta {

std::unexpected<Error> NoSession() { return Fail(ErrorCode::kSessionEnded, "the session has ended: mount again"); }

Session* SessionTable::Find(SessionId id) const {
  auto it = sessions_.find(id);
  return it == sessions_.end() ? nullptr : it->second.get();
}

// Refuses requests of a client process that a newer one has replaced. The error is a retryable one, so that a refused
// asynchronous request keeps its place in the session's request order, and the new process can send it again.
Status SessionTable::CheckGeneration(const pb::Caller& caller) const {
  const Session* session = Find(SessionId(caller.session()));
  if (!session || caller.generation() >= session->generation) return {};
  return Fail(ErrorCode::kUnavailable, "another process has taken over the session");
}

Session* SessionTable::Add(std::unique_ptr<Session> session) {
  const SessionId id = session->id;
  return (sessions_[id] = std::move(session)).get();
}

std::unique_ptr<Session> SessionTable::Take(SessionId id) {
  auto node = sessions_.extract(id);
  return node ? std::move(node.mapped()) : nullptr;
}

bool SessionTable::IsOpenElsewhere(const Session& session, InodeId inode) const {
  const auto all = open_counts_.find(inode);
  const auto own = session.opens.find(inode);
  return all != open_counts_.end() && (own == session.opens.end() || all->second > own->second);
}

void SessionTable::AddUse(SessionId id, InodeId inode, FileUse use, uint32_t open_id) {
  const Session* session = Find(id);
  if (session && session->opens.contains(inode)) users_.Add(inode, use, id, open_id);
}

void SessionTable::AddOpen(SessionId id, InodeId inode, uint32_t access) {
  Session* session = Find(id);
  if (!session) return;
  if (access) session->permitted[inode] |= access;
  ++session->opens[inode];
  ++open_counts_[inode];
}

bool SessionTable::RemoveOpens(Session& session, InodeId inode, uint32_t count) {
  auto open = session.opens.find(inode);
  if (open == session.opens.end()) return false;
  count = std::min(count, open->second);
  if ((open->second -= count) == 0) {
    session.opens.erase(open);
    session.permitted.erase(inode);
    users_.Closed(inode, session.id);
  }
  auto total = open_counts_.find(inode);
  CHECK(total != open_counts_.end() && total->second >= count);
  if ((total->second -= count) > 0) return false;
  open_counts_.erase(total);
  return true;
}

}  // namespace shoal::meta
