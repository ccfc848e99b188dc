// CrashWatch: notices metaservers that fail again and again, although all of them run whenever somebody asks.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "metaserver/events/journal.h"
#include "metaserver/registry/impairment.h"

namespace shoal::meta {

// Goes by the events, since these outlive a primary. The count starts afresh when a warning has ended, the primary has
// stopped cleanly, or an operator has changed the standbys. Namespace thread; owner: TopOps.
class CrashWatch {
 public:
  // One sentence for each crash loop. `now_ns`: the wall clock.
  std::vector<std::string> Find(const Journal& journal, int64_t now_ns);

 private:
  void Take(const pb::Event& event);

  uint64_t seen_ = 0;                       // number of the last event
  int64_t looked_ns_ = 0;                   // the last `now_ns`
  bool serving_ = false;                    // a primary has started, and has not stopped cleanly
  std::map<std::string, CrashLoop> loops_;  // by what happens; their times are those of the wall clock
};

}  // namespace shoal::meta
