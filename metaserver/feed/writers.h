// FeedWriters: records the first write to a file, and its close.
#pragma once

#include <compare>
#include <map>
#include <set>

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

class HandIn;

// A user's first write to a file in a feed is recorded as MODIFIED, and stored as a writer (KeyKind::kFeedWriter). When
// the session closes the file or ends, the writer is deleted and recorded as CLOSED. So each MODIFIED gets its CLOSED,
// also after a restart. Owner: FeedService; namespace thread.
class FeedWriters final : RecordWatcher {
 public:
  FeedWriters(Background& background, const Namespace& ns, const HandIn& hand_in)
      : background_(background), ns_(ns), hand_in_(hand_in) {}
  void Register(Applier& applier);
  Task<Status> Load();
  void Tick();
  // Part of every operation that has called View::MarkWritten.
  Status RecordWrite(View& view) const;
  // For LoadKind. `actor`: null when the record is deleted.
  void Follow(const Key& key, const pb::FeedActor* actor);

 private:
  struct Open {
    SessionId session;
    InodeId file;
    auto operator<=>(const Open&) const = default;
  };

  void Changed(const RecordChange& change) override;
  void Gone(SessionId session);
  void CloseSoon(Open open);
  void StartClosing();
  Task<void> CloseAll();
  Task<Status> Close(std::span<const Open> opens);
  Status RecordClose(View& view, Open open) const;

  Background& background_;
  const Namespace& ns_;
  const HandIn& hand_in_;
  std::map<Open, std::map<uint32_t, pb::FeedActor>> writers_;  // by user
  std::vector<Open> unsure_;                                   // their session may not have the file open
  std::set<Open> closed_;                                      // not recorded yet
  std::vector<Open> failed_;                                   // tried again at `retry_`
  SteadyTime retry_{};
  bool closing_ = false;
};

}  // namespace shoal::meta
