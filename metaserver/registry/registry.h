// The chunkservers as the metaserver sees them now: who is connected, whose lease runs, who is dead.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/clock.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/cluster/states.h"
#include "common/rpc/rpc.h"
#include "metaserver/placement/part_placement.h"
#include "metaserver/registry/disk_sums.h"

namespace shoal {

// What operators have said of a server, or done to it, as recorded in the store. A plain value.
struct ServerMarks {
  bool draining = false;                 // it is being emptied, and gets nothing new
  std::set<std::string> draining_disks;  // the same for some of its data directories
  int64_t maintenance_ns = 0;            // until then (wall clock) nothing is copied because it is away
  std::string rack;                      // counts instead of the rack that its configuration names
  std::string storage_class;             // likewise
  int64_t disks_changed_ns = 0;          // as in ServerRecord
};

// What the registry knows of one server. Lives in the registry, on the namespace thread.
struct ServerEntry {
  // As recorded in the store.
  ServerId id;
  std::string uuid, name, address, host, rack;
  std::string storage_class;  // empty: none
  ServerMarks marks;
  int64_t joined_ns = 0, registered_ns = 0;  // wall clock: its first registration, and its last
  // As it said of itself last.
  std::string version;
  std::string machine;         // servers on one machine may share file systems
  std::string domain;          // what must not fail at once with it: its machine, or `host` as an operator has set it
  bool loopback = false;       // its address is good on its own machine only
  bool copies_shared = false;  // as in RegisterRequest
  bool takes_batches = false;  // likewise
  bool tells_reserve = false;  // its disk reports have fs_reserved_bytes
  bool knows_parts = false;    // likewise, and recorded: shapes must not change while it is away
  uint64_t start_id = 0;
  int64_t restarted_ns = 0;  // wall clock: it came as another process than before; 0: not as far as is known
  std::vector<DiskState> disks;
  uint32_t load = 0;
  uint64_t unsynced_bytes = 0;  // acknowledged and not yet on its disks
  // What clients asked of it since its start: reads and writes, and how long they waited for the answers in all.
  uint64_t client_calls = 0, client_wait_ns = 0;
  std::vector<std::pair<ChunkId, InstanceId>> leaving;  // replicas that should lie on another of its disks
  // What follows from its disks and marks. The registry keeps it current.
  std::set<uint64_t> shared_file_systems;  // other servers of its machine have directories there
  DiskSums sums;
  // What follows from its connection and heartbeats.
  std::shared_ptr<Connection> connection;  // null when there is none
  bool registered_here = false;            // since this metaserver started
  BootTime last_heartbeat{0};
  uint64_t heartbeats = 0;    // since it registered, or its marks changed
  BootTime lease_end{0};      // it may serve until then
  bool ended = false;         // its process is known to be gone
  bool held = false;          // it gets no lease yet: it may still have replicas that were left out while it was away
  bool suspended = false;     // it gets no lease, as it is impaired or a disk hangs
  BootTime dead_since{0};     // 0: not dead
  BootTime failed_since{0};   // all its directories have; 0: some work
  bool gone_handled = false;  // its chunks are being copied elsewhere
  bool drained_dead = false;  // an operator began its drain while it was dead, so it gets no grace period
  bool want_inventory = true;
  bool inventory_open = false;  // begun and not yet ended: asked for again until it is
  uint64_t promised = 0;        // bytes placed there since its last report (an estimate)
  uint64_t latest = 0;          // see PlacementCandidate
  BootTime frees_until{0};      // it has replicas that go when room is short (held_drops.h), or has just dropped some
  std::string twin_host;        // from which another process has come with a copy of its directories
  BootTime twin_seen{0};        // when that last happened
  // What follows from probes (ProbeWatch).
  Impairment impairment = Impairment::kNone;
  BootTime probation_end{0};    // not 0: the impairment has passed, and counts until then
  bool confirmed = true;        // since it returned it has reported its replicas, and others reach it
  BootTime needed_until{0};     // some chunk can't be used without it
  BootTime obstructs_until{0};  // another can't be written before it is suspended, which comes first
  BootTime late_at{0};          // a transfer that involved it took long, or failed

  const std::string& Domain() const { return domain.empty() ? host : domain; }
  void Sum() { sums = SumDisks(disks, marks.draining_disks, shared_file_systems); }
  SpaceSum space() const { return sums.space; }
  SpaceSum kept_space() const { return sums.kept_space; }
  bool IsEmptied() const;  // it is being drained, or all its directories that work are
  bool HasFailedDisk() const { return std::ranges::any_of(disks, &DiskState::failed); }
  uint64_t best_disk() const { return sums.best_disk; }
  uint64_t replicas() const { return sums.replicas; }
  uint64_t suspects() const { return sums.suspects; }  // of them: may be old copies; which ones is not known here
  // `wanted_class`: what the chunk wants; empty: any.
  PlacementCandidate AsCandidate(std::string_view wanted_class) const;
};

// A server that gets new disks joins as a new one, in place of the old. A shared name alone does not show that, as many
// machines may come to be called localhost.
bool IsSameSeat(const ServerEntry& one, const ServerEntry& other);

// As in SpaceShare.
inline std::string PoolOf(const ServerEntry& entry, const FileSystemSum& shared) {
  return entry.machine + "#" + std::to_string(shared.file_system);
}

// A chunkserver reports its damaged replicas before its inventory, and the inventory shows the missing ones.
inline bool HasReported(const ServerEntry& entry) { return !entry.want_inventory && !entry.inventory_open; }

// The set of all chunkservers, rebuilt after a restart from the store (as suspects) and their registrations. Lives on
// the namespace thread; time is handed in. Owner: Chunkservers. Nothing here is durable.
class ServerRegistry {
 public:
  explicit ServerRegistry(Duration lease = kServerLease, Duration margin = kServerLeaseMargin)
      : lease_(lease), margin_(margin) {}
  ServerRegistry(const ServerRegistry&) = delete;
  // A server that the store knows, when the metaserver starts at `now`: it may still hold a lease from before.
  void AddKnown(ServerEntry entry, BootTime now);
  // It registered on `connection`: live from now. Another start_id than before means that the process we knew is gone
  // (returned as true: what it had not synced may be lost with its machine, what it had in work is over).
  bool Register(ServerEntry entry, std::shared_ptr<Connection> connection, BootTime now);
  // Follows Register if it gets no lease. Its absence goes on from where it was `before`, and so does its grace period.
  void KeepSuspended(const ServerEntry& before, BootTime now);
  // Somebody has come back after the start, so those that have not registered yet may be queued behind it.
  void AwaitLonger(BootTime now);
  // A heartbeat that arrived at `now`. False: not registered on this connection, it has to register again.
  bool Heartbeat(ServerId id, const Connection* connection, std::vector<DiskState> disks, uint32_t load, BootTime now);
  // In place of Heartbeat: its lease is not renewed, so it dies as a silent server does. The next Heartbeat ends that.
  void Suspend(ServerId id, std::vector<DiskState> disks, BootTime now);
  // A suspended server says that it has stopped serving: the rest of its lease need not be awaited.
  void EndLease(ServerId id, BootTime now);
  // Held: connected, but without a lease, until it is released on the connection that it has now.
  void Hold(ServerId id);
  void Release(ServerId id, const Connection* connection);
  // Its connection ended. Ignored when it has a newer one. `clean`: because its process did.
  void Disconnected(ServerId id, const Connection* connection, bool clean, BootTime now);
  // Its marks, rack or class were changed in its entry.
  void Relabelled(ServerEntry& entry);

  ServerEntry* Find(ServerId id);
  const ServerEntry* Find(ServerId id) const;
  const ServerEntry* FindByUuid(const std::string& uuid) const;
  // By name, or by number. Null: there is none. A server that got new disks is a new one, with the name of a dead one:
  // that is found by its number only.
  ServerEntry* FindNamed(const std::string& name, BootTime now);
  // Dead ones too, but not those that another has replaced (IsSameSeat); looks no further than `enough`.
  size_t CountSeats(size_t enough) const;
  // It is none of the cluster any more, and may not come back.
  void Remove(ServerId id, const std::string& uuid);
  const std::map<std::string, ServerId>& removed() const { return removed_; }  // by uuid
  ServerState State(const ServerEntry& entry, BootTime now) const;
  ServerState State(ServerId id, BootTime now) const;  // an unknown one is dead
  bool IsLive(ServerId id, BootTime now) const { return State(id, now) == ServerState::kLive; }
  // When a suspect will be dead at the latest.
  BootTime DeadAt(const ServerEntry& entry) const;

  // Notes deaths by lapsed leases; true if any server died since the last call.
  bool Tick(BootTime now);
  // How long ago a dead server died, 0 for others.
  Duration DeadFor(const ServerEntry& entry, BootTime now) const;

  // Live, and neither drained nor impaired.
  bool TakesNew(const ServerEntry& entry, BootTime now) const;
  std::vector<PlacementCandidate> Candidates(BootTime now, std::string_view storage_class = {}) const;
  // `wall_ns`: the wall clock. A server counts for `patience` after it or its last disk died, and in maintenance.
  PartSites Sites(BootTime now, int64_t wall_ns, Duration patience) const;
  // A new replica will be there.
  void Promise(ServerId id, uint64_t bytes);
  // The space of all live servers: what is free, or with `total` what there is. One share for all that a server has to
  // itself, and one for each file system that it shares.
  std::vector<SpaceShare> Shares(bool total, BootTime now) const;
  // The same as plain sums; a file system that servers share counts once.
  SpaceSum Space(BootTime now) const;
  std::vector<const ServerEntry*> Live(BootTime now) const;
  size_t live_count(BootTime now) const;
  // Every known server has registered since this metaserver started.
  bool all_registered() const { return unregistered_.empty(); }
  // Some have not, and do not count as dead yet.
  bool AwaitsSome(BootTime now) const;
  // Rises when a server joins or leaves, or changes its state, labels or set of disks; not with free space, nor when
  // a lease runs out.
  uint64_t changes() const { return changes_; }
  const std::map<ServerId, ServerEntry>& all() const { return servers_; }
  std::map<ServerId, ServerEntry>& all() { return servers_; }

  // Called after each change of a server's state, on the namespace thread.
  void OnChange(std::function<void(ServerId)> callback) { on_change_ = std::move(callback); }

 private:
  void Changed(ServerId id) {
    ++changes_;
    if (on_change_) on_change_(id);
  }
  // In place of the entry with its id, if there is one.
  void Put(ServerEntry entry);
  void SetDisks(ServerEntry& entry, std::vector<DiskState> disks);
  // Enters the server among the users of its file systems, or takes it out.
  void UseFileSystems(ServerEntry& entry, bool uses);

  const Duration lease_, margin_;
  std::map<ServerId, ServerEntry> servers_;
  std::unordered_map<ServerId, ServerEntry*> by_id_;  // the same: each request looks some up
  std::map<std::string, ServerId> by_uuid_, removed_;
  std::set<ServerId> unregistered_;
  std::map<std::pair<std::string, uint64_t>, std::vector<ServerId>> users_;  // by machine and file system
  uint64_t changes_ = 0;
  uint64_t promises_ = 0;  // so far
  std::function<void(ServerId)> on_change_;
};

}  // namespace shoal
