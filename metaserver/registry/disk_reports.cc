#include "metaserver/registry/disk_reports.h"

#include <algorithm>
#include <utility>

#include "common/base/fault_point.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/impairment.h"
#include "metaserver/registry/room.h"

namespace shoal::meta {

std::vector<DiskState> DisksOf(const google::protobuf::RepeatedPtrField<pb::DiskReport>& reports, Duration timeout) {
  std::vector<DiskState> disks;
  disks.reserve(static_cast<size_t>(reports.size()));
  for (const pb::DiskReport& r : reports) {
    DiskState d;
    d.path = r.path();
    d.capacity = r.capacity_bytes();
    d.used = DiskUsage::Of(r).used();
    d.free = r.free_bytes();
    d.file_system = r.file_system();
    d.dataset = r.dataset();
    d.fs_capacity = r.fs_capacity_bytes();
    d.fs_free = r.fs_free_bytes();
    d.fs_reserved = r.fs_reserved_bytes();
    if (r.has_free_inodes()) d.free_inodes = r.free_inodes();
    d.out_of_descriptors = r.out_of_descriptors();
    d.hidden_limit = r.hidden_limit();
    d.replicas = r.replicas();
    d.suspects = r.suspects();
    d.failed = r.failed();
    d.reason = r.reason();
    d.stalled = std::cmp_greater_equal(r.stalled_ms(), kStalledDisk / 1ms);
    d.hung = timeout > Duration{0} && std::cmp_greater(r.stalled_ms(), timeout / 1ms);
    if (d.hung && !d.failed) d.reason = fmt::format("a read or write has waited for {} s", r.stalled_ms() / 1000);
    if (r.has_scrub()) d.scrub = r.scrub();
    disks.push_back(std::move(d));
  }
  return disks;
}

bool NoteDisks(Journal& journal, const ServerEntry& entry, const std::vector<DiskState>& disks) {
  const DiskState unknown;
  bool changed = false;
  for (const DiskState& now : disks) {
    if (!now.failed && !now.hung && entry.sums.all_well) continue;
    const auto found = std::ranges::find(entry.disks, now.path, &DiskState::path);
    const DiskState& before = found == entry.disks.end() ? unknown : *found;
    auto note = [&](EventKind kind, const std::string& what) {
      journal.Note({.kind = kind, .text = fmt::format("{}:{} {}", entry.name, now.path, what), .server = entry.id});
    };
    if (now.failed && !before.failed) note(EventKind::kDiskFailed, "has failed: " + now.reason);
    if (now.hung && !before.hung) note(EventKind::kDiskHung, "hangs: " + now.reason);
    if (!now.failed && !now.hung && (before.failed || before.hung)) note(EventKind::kDiskBack, "works again");
    changed |= now.failed != before.failed;
  }
  return changed;
}

bool MustSuspend(const Chunkservers& servers, ServerId server, const std::vector<DiskState>& disks) {
  SuspensionFacts facts{.impaired = servers.IsImpaired(server.value)};
  facts.disk_hangs = std::ranges::any_of(disks, &DiskState::hung);
  if (!facts.impaired && !facts.disk_hangs) return false;
  if (MUTATED("suspend:needed") && facts.disk_hangs && !servers.IsLive(server.value)) return true;
  uint32_t working = 0;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (id == server || servers.IsGone(id.value)) continue;
    working += servers.IsLive(id.value) && !servers.IsImpaired(id.value) && TakesWrites(entry);
    facts.other_awaited |= !servers.IsLive(id.value);
  }
  facts.enough_others = working >= servers.MinCopies(UINT32_MAX);
  const ServerEntry& own = *servers.registry().Find(server);
  facts.needed = BootNow() < own.needed_until && BootNow() >= own.obstructs_until;
  return ShallSuspend(facts);
}

}  // namespace shoal::meta
