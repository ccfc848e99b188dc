#include "metaserver/chunks/load_watch.h"

#include <algorithm>

#include "metaserver/db/options.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

void LoadWatch::Tick() {
  scheduler_.SetCopyRate(options_.copy_rate);
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now - looked_ < 1s) return;
  looked_ = now;
  ClientWork meta{.at = now.time_since_epoch()};
  for (pb::Method method : {pb::LOOKUP, pb::GET_ATTR, pb::OPEN, pb::CREATE, pb::GET_EXTENTS, pb::COMMIT_WRITE}) {
    const Histogram& latency = *driver_.method_stats(method).latency;
    meta.calls += latency.count();
    meta.ns += latency.sum_ns();
  }
  scheduler_.ObserveClients(meta);
  // Clear the disk counts of the last report first, since some of those servers may be dead or removed by now.
  for (const ServerId id : std::exchange(known_, {})) scheduler_.SetDisks(id, 0);
  const auto works = [](const DiskState& disk) { return !disk.failed && !disk.hung; };
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (!servers_.IsLive(id.value)) continue;
    known_.push_back(id);
    scheduler_.SetDisks(id, static_cast<size_t>(std::ranges::count_if(entry.disks, works)));
    scheduler_.ObserveClients(id, {entry.client_calls, entry.client_wait_ns, entry.last_heartbeat});
  }
}

}  // namespace shoal::meta
