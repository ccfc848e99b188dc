// The part of Leases that keeps a program from being overwritten while another client runs it.
//
// A client that holds a lease on a file (the right to cache it) executes the file without telling the metaserver, and
// reports that only when it answers a recall of the lease. So before a write, the metaserver suspends the other
// clients' leases, which makes them answer. It then asks again each client that has reported running the file, since
// the program may have ended.
#include <fmt/format.h>

#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

Status Leases::CheckNotRunning(View& view, SessionId session, InodeId id) {
  if (view.again()) return {};
  TRY(Change(view, session, {InodeChange{id, InodeChange::kAttributes}}));
  if (sessions_.OtherRunners(session, id).empty()) return {};
  return view.Require([this, session, id] { return AskRunners(session, id); });
}

Task<Status> Leases::AskRunners(SessionId writer, InodeId id) {
  std::vector<Wanted> wanted;
  for (const SessionId runner : sessions_.OtherRunners(writer, id)) {
    const LeaseMode held = table_.Held(runner, id);
    const bool suspends = held == LeaseMode::kShared && !table_.KeepsBelow(runner, id);
    // Recall does not contact a client whose lease is missing or suspended. So give this client an active shared lease
    // first, to make Recall ask it whether it still runs the file.
    if (suspends || held == LeaseMode::kNone) table_.Set(runner, id, LeaseMode::kShared);
    wanted.push_back({.session = runner, .inode = id, .small = suspends ? InodeChange::kAttributes : 0});
  }
  CO_TRY(co_await Recall(SessionId(), std::move(wanted)));
  const std::vector<SessionId> runners = sessions_.OtherRunners(writer, id);
  if (runners.empty() || !sessions_.Find(writer)) co_return Status();
  co_return Fail(ErrorCode::kTextBusy,
                 fmt::format("the file is a program that is running on {}: write a new file, and rename that",
                             sessions_.Find(runners.front())->host));
}

}  // namespace shoal::meta
