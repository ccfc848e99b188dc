#include "metaserver/survey/heal_watch.h"

#include <algorithm>
#include <cmath>

#include "common/proto/events.pb.h"
#include "metaserver/db/options.h"
#include "metaserver/placement/copysets.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/scheduler/scheduler.h"

namespace shoal::meta {
namespace {

constexpr double kRememberedSeconds = 3600;  // the speeds are averaged over about this much repair time

}  // namespace

void HealWatch::Tick() {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now - looked_ < 1s) return;
  const double seconds = std::chrono::duration<double>(now - std::exchange(looked_, now)).count();
  const Amount made{counters_.replicated_bytes.value(),
                    counters_.replicated_chunks.value() + counters_.rebuilt_parts.value()};
  Amount done = made;
  done -= std::exchange(made_, made);
  // Measure only while further repairs are queued, because only then is the speed limited by the hardware.
  const bool busy =
      scheduler_.waiting(TransferKind::kCopyReplica) + scheduler_.waiting(TransferKind::kRebuildPart) > 0 ||
      (scheduler_.repairs().has_sorted() && !scheduler_.WhyHeld(TransferKind::kRepair));
  if (!std::exchange(was_busy_, busy) || !busy) return;
  if (done.chunks > 0) were_small_ = done.IsSmall();
  if (were_small_) return small_speed_.Add(static_cast<double>(done.chunks), seconds, kRememberedSeconds);
  // Compute the speed per disk from only the servers that ran a repair in the last minute, since a few new servers may
  // get all the work.
  size_t disks = 0;
  for (const auto& [id, entry] : servers_.registry().all()) {
    const SteadyTime ran = std::max(scheduler_.LastRun(TransferKind::kCopyReplica, id),
                                    scheduler_.LastRun(TransferKind::kRebuildPart, id));
    if (ran != SteadyTime{} && now - ran < 1min) disks += scheduler_.DisksOf(id);
  }
  if (disks > 0) disk_speed_.Add(2 * done.work() / static_cast<double>(disks), seconds, kRememberedSeconds);
}

void HealWatch::Fill(pb::Overview* out) const {
  const ServerEntry* largest = nullptr;
  Healing healing{.disk_rate = disk_speed_.value(),
                  .copy_rate = options_.copy_rate.value_or(0),
                  .small_rate = small_speed_.value()};
  uint64_t free = 0;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (!servers_.IsLive(id.value)) continue;
    const SpaceSum space = entry.space();
    const Amount held{space.used, entry.replicas()};
    ++healing.servers;
    healing.disks += scheduler_.DisksOf(id);
    free += entry.kept_space().free;
    if (held.chunks == 0 || held.work() <= healing.lost.work()) continue;
    largest = &entry;
    healing.lost = held;
  }
  if (!largest) return;
  pb::HealEstimate& heal = *out->mutable_heal();
  heal.set_server(largest->name);
  heal.set_bytes(healing.lost.bytes);
  heal.set_replicas(healing.lost.chunks);
  if (default_copies_ == 1) return heal.set_obstacle("files have one copy");
  if (--healing.servers < default_copies_) return heal.set_obstacle("too few other servers");
  if (free - largest->kept_space().free < healing.lost.bytes) return heal.set_obstacle("the others lack the room");
  healing.disks -= scheduler_.DisksOf(largest->id);
  // Placement keeps a chunk's replicas on servers that are neighbours in a ring (Copysets). So only the lost server's
  // neighbours would take part in the repair.
  if (const size_t rings = Copysets::RingsFor(healing.servers + 1)) {
    const size_t neighbours = std::min<size_t>(healing.servers, 2 * rings * (default_copies_ - 1));
    healing.disks = healing.disks * neighbours / healing.servers;
    healing.servers = neighbours;
  }
  heal.set_seconds(static_cast<uint64_t>(std::ceil(std::min(healing.Seconds(), 1e12))));
  heal.set_measured(healing.disk_rate || healing.GoesBySmallRate());
  if (healing.GoesBySmallRate()) heal.set_replicas_per_second(static_cast<uint64_t>(std::ceil(*healing.small_rate)));
  heal.set_disk_bytes_per_second(static_cast<uint64_t>(healing.DiskRate()));
  heal.set_disks(healing.disks);
  if (healing.IsBoundByCopyRate()) heal.set_copy_rate(healing.copy_rate);
}

}  // namespace shoal::meta
