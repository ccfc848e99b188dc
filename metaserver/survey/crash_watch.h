// CrashWatch: detects metaservers in a crash loop, which a status check would miss because they restart quickly.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "metaserver/events/journal.h"
#include "metaserver/registry/impairment.h"

namespace shoal::meta {

// Detects crash loops from the event log, which survives a change of primary. The count of crashes is reset when a
// warning has expired, the primary has stopped cleanly, an operator has changed the standbys, or the clock was set
// back. Namespace thread; owner: TopOps.
class CrashWatch {
 public:
  // Returns one warning sentence for each current crash loop. `now_ns` is the wall-clock time.
  std::vector<std::string> Find(const Journal& journal, int64_t now_ns);

 private:
  void Take(const pb::Event& event);

  uint64_t seen_ = 0;      // number of the last event that Find has read
  int64_t looked_ns_ = 0;  // `now_ns` of the previous call of Find
  bool serving_ = false;   // a primary has started, and has not stopped cleanly
  // Crash history by description of the failure, such as "the metaserver crashes". Its times are wall-clock times.
  std::map<std::string, CrashLoop> loops_;
};

}  // namespace shoal::meta
