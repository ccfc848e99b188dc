#include "metaserver/survey/crash_watch.h"

#include <utility>

#include "common/proto/events.pb.h"

namespace shoal::meta {

std::vector<std::string> CrashWatch::Find(const Journal& journal, int64_t now_ns) {
  // If the clock was set back, forget the crashes. Otherwise a warning would last until the clock had caught up.
  if (std::exchange(looked_ns_, now_ns) > now_ns) loops_.clear();
  for (const Journal::EventPtr& event : journal.After(std::exchange(seen_, journal.last()))) {
    if (event->time_ns() <= now_ns) Take(*event);
  }
  std::vector<std::string> found;
  for (const auto& [what, loop] : loops_) {
    if (loop.Holds(BootTime(now_ns))) found.push_back("again and again, " + what);
  }
  return found;
}

void CrashWatch::Take(const pb::Event& event) {
  const auto is = [&](EventKind kind) { return event.kind() == InfoOf(kind).name; };
  const BootTime time(event.time_ns());
  std::erase_if(loops_, [time](const auto& loop) { return loop.second.HasEnded(time); });
  if (is(EventKind::kStarted) || is(EventKind::kTookOver)) {
    const char* what = is(EventKind::kStarted) ? "the metaserver crashes" : "the primary metaserver fails";
    loops_[what].Restarted(std::exchange(serving_, true), time, time);
  } else if (is(EventKind::kStandbyLost)) {
    loops_[event.text()].Restarted(true, time, time);
  } else if (is(EventKind::kStopped)) {
    serving_ = false;
    loops_.clear();
  } else if (is(EventKind::kStandbyChanged) && event.has_by()) {
    loops_.clear();
  }
}

}  // namespace shoal::meta
