// The part of Leases that grants path leases on contended directories.
#include "metaserver/sessions/leases.h"

namespace shoal::meta {

Contention* Leases::FindContention(InodeId directory) {
  auto& [inode, contention] = contentions_[directory.value % contentions_.size()];
  return inode == directory ? &contention : nullptr;
}

Contention Leases::ContentionOf(InodeId directory) {
  const Contention* found = FindContention(directory);
  return found ? *found : Contention();
}

void Leases::SetContention(InodeId directory, Contention contention) {
  contentions_[directory.value % contentions_.size()] = {directory, contention};
}

bool Leases::TellPath(View& view, SessionId session, InodeId directory) {
  if (view.again() || view.snapshot() || !IsContended(directory)) return false;
  if (!Takes(session) || asked_.contains({session, directory}) || Closed(directory, session)) return false;
  const uint64_t mark = MarkOf(session, kForNames);
  // Under any other lease, even a suspended one, the client may have names cached.
  if (table_.Held(session, directory) != LeaseMode::kNone) return table_.SuspendedFor(session, directory) == mark;
  if (table_.Holders(directory).size() >= kMostSuspended) return false;
  if (!ConflictsOf(session, directory, LeaseMode::kShared, 0).empty()) return false;
  Grant(session, directory, LeaseMode::kShared);
  table_.Suspend(session, directory, mark);
  return true;
}

}  // namespace shoal::meta
