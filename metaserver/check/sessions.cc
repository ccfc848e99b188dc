// Slots belong to sessions; sessions have numbers that were given.
#include "metaserver/check/invariants.h"

namespace shoal::meta {

Status CheckSessions(CheckRun& run) {
  TRY(ForEach<pb::SlotRecord>(run, KeyKind::kSlot, [&](const Key& key, const auto&) -> Status {
    TRY_ASSIGN(auto session, run.Get<pb::SessionRecord>(SessionKey(SessionId(key.number(0)))));
    if (!session || session->lapsed()) run.Deletable("slots", key, "its session has ended");
    return {};
  }));
  return ForEach<pb::SessionRecord>(run, KeyKind::kSession, [&](const Key& key, const auto&) {
    if (!IdWasGiven(run, key.number(0), run.ids.session()))
      run.Problem("ids", key, "its number was never allocated, and may be used again", kNext);
    return Status();
  });
}

}  // namespace shoal::meta
