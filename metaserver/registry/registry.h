// The metaserver's current view of the chunkservers: which are connected, hold a lease or are dead.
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

// The operator's settings for a server, and the time of its last disk change, as recorded in the database.
struct ServerMarks {
  bool draining = false;                 // the server is being emptied, and gets no new replicas
  std::set<std::string> draining_disks;  // paths of the data directories that are being emptied
  // Until this wall-clock time, the server's absence does not cause its chunks to be copied elsewhere.
  int64_t maintenance_ns = 0;
  std::string rack;           // if not empty, overrides the rack in the server's configuration
  std::string storage_class;  // if not empty, overrides the class in the server's configuration
  // When the server last came back without a data directory, or with an older copy of one.
  int64_t disks_changed_ns = 0;
};

// The state of one chunkserver. Owned by the registry; namespace thread only.
struct ServerEntry {
  // Fields recorded in the database.
  ServerId id;
  std::string uuid, name, address, host, rack;
  std::string storage_class;  // empty if the server has no class
  ServerMarks marks;
  int64_t joined_ns = 0, registered_ns = 0;  // wall-clock times of the first and the latest registration
  // Fields from the server's latest registration or heartbeat.
  std::string version;
  std::string machine;    // the machine's id; servers on one machine may share file systems
  std::string domain;     // the failure domain: the machine, or `host` if an operator has set that
  bool loopback = false;  // the server's address is reachable only from its own machine
  uint64_t start_id = 0;
  int64_t restarted_ns = 0;  // wall-clock time at which it last registered as a new process; 0: never seen
  int64_t crashed_ns = 0;    // as in RegisterRequest
  std::vector<DiskState> disks;
  uint32_t load = 0;
  uint64_t unsynced_bytes = 0;  // bytes of writes acknowledged but not yet synced to disk
  // The number of client reads and writes since the server started, and the total time that they waited for answers.
  uint64_t client_calls = 0, client_wait_ns = 0;
  std::vector<std::pair<ChunkId, InstanceId>> leaving;  // replicas that should move to another disk of this server
  // Fields derived from the server's disks and drain settings. The registry keeps them current.
  std::set<uint64_t> shared_file_systems;  // file systems that other servers on the machine use too
  DiskSums sums;
  // Fields derived from the server's connection and heartbeats.
  std::shared_ptr<Connection> connection;  // null when there is none
  bool registered_here = false;            // the server has registered since this metaserver started
  BootTime last_heartbeat{0};
  uint64_t heartbeats = 0;  // heartbeats since registration or the last change of the operator's settings
  BootTime lease_end{0};    // the server may serve until this time
  bool ended = false;       // the server's process is known to have exited
  // The server gets no lease (permission to serve) yet, because it may have outdated replicas, or the metadata was just
  // restored.
  bool held = false;
  // The server's lease is not renewed, because others can't use the server or one of its disks hangs.
  bool suspended = false;
  BootTime dead_since{0};     // when the server died; 0 if it is not known to be dead
  BootTime failed_since{0};   // since when all its data directories have been failed; 0 if some work
  bool gone_handled = false;  // the server was given up, and its chunks are being copied elsewhere
  bool drained_dead = false;  // a drain began while the server was dead, so copying starts at once
  bool want_inventory = true;
  // A comparison of the server's replicas with the records has begun but not ended. Heartbeat replies ask for it until
  // it ends.
  bool inventory_open = false;
  uint64_t promised = 0;  // estimated bytes of new replicas placed here since the last heartbeat
  uint64_t latest = 0;    // rises with each new replica placed here; among equal servers the lowest wins
  // Until this time the server may still gain free space: it has replicas whose deletion waits for a metadata backup
  // (held_drops.h), or has just deleted some.
  BootTime frees_until{0};
  // The host from which a second process tried to register with a copy of this server's directories.
  std::string twin_host;
  BootTime twin_seen{0};  // when a process from `twin_host` last tried to register
  // Fields about whether the server is too slow or unreachable (impaired). ProbeWatch tests that.
  Impairment impairment = Impairment::kNone;
  BootTime probation_end{0};  // if not 0, the impairment has cleared, but still counts until this time
  bool confirmed = true;      // since it registered, the server has reported its replicas and probes reach it
  // Until this time some chunk can't be used without this server, so it should keep serving even if impaired.
  BootTime needed_until{0};
  // Until this time some chunk can't be written unless this server is suspended. Overrides `needed_until`.
  BootTime obstructs_until{0};
  BootTime late_at{0};  // when a transfer to or from this server was last slow or failed

  const std::string& Domain() const { return domain.empty() ? host : domain; }
  void Sum() { sums = SumDisks(disks, marks.draining_disks, shared_file_systems); }
  SpaceSum space() const { return sums.space; }
  SpaceSum kept_space() const { return sums.kept_space; }
  bool IsEmptied() const;  // returns whether the server, or each of its working directories, is being drained
  bool HasFailedDisk() const { return std::ranges::any_of(disks, &DiskState::failed); }
  uint64_t best_disk() const { return sums.best_disk; }
  uint64_t replicas() const { return sums.replicas; }
  uint64_t suspects() const { return sums.suspects; }  // how many of its replicas may be old copies
  // Returns the server's facts for replica placement. `wanted_class` is the chunk's storage class; empty means any.
  PlacementCandidate AsCandidate(std::string_view wanted_class) const;
};

// Returns whether two entries stand for one server before and after it got new disks, which gives it a new id. The
// names must match, and either the addresses, or the hosts if the two never registered in overlapping periods. A name
// alone is not enough, since many machines may be called localhost.
bool IsSameSeat(const ServerEntry& one, const ServerEntry& other);

// Returns a cluster-wide name for a file system that several servers share, for SpaceShare::pool.
inline std::string PoolOf(const ServerEntry& entry, const FileSystemSum& shared) {
  return entry.machine + "#" + std::to_string(shared.file_system);
}

// Returns whether the server's replicas have been compared with the records. Its bad replicas are then known: it
// reports damaged ones before the comparison, which finds the missing ones.
inline bool HasReported(const ServerEntry& entry) { return !entry.want_inventory && !entry.inventory_open; }

// The set of all chunkservers, in memory only. After a restart it is rebuilt from the database and from registrations.
// Callers pass in the current time. Owner: Chunkservers; namespace thread.
class ServerRegistry {
 public:
  explicit ServerRegistry(Duration lease = kServerLease, Duration margin = kServerLeaseMargin)
      : lease_(lease), margin_(margin) {}
  ServerRegistry(const ServerRegistry&) = delete;
  // Adds a server from the database when the metaserver starts at `now`. Assumes that it still holds a full lease from
  // the previous metaserver, so it does not count as dead yet.
  void AddKnown(ServerEntry entry, BootTime now);
  // Records that a server has registered on `connection`, and starts its lease. Returns true if its start_id has
  // changed, that is, it has restarted: its unsynced writes may be lost, and its work in progress has ended.
  bool Register(ServerEntry entry, std::shared_ptr<Connection> connection, BootTime now);
  // Call after Register if the server is refused a lease. Restores its lease end and time of death from `before`, so
  // that registering does not restart the grace period before its chunks are copied elsewhere.
  void KeepSuspended(const ServerEntry& before, BootTime now);
  // Extends the wait for the servers that have not registered since the metaserver's start. Call when another server or
  // a client has reconnected, since they may be queued behind it.
  void AwaitLonger(BootTime now);
  // Renews the server's lease and stores its report. Returns false if it has not registered on this connection.
  bool Heartbeat(ServerId id, const Connection* connection, std::vector<DiskState> disks, uint32_t load, BootTime now);
  // Handles a heartbeat without renewing the lease, so that the server dies as if it were silent. The next call of
  // Heartbeat ends the suspension.
  void Suspend(ServerId id, std::vector<DiskState> disks, BootTime now);
  // Ends a suspended server's lease early. Call when the server confirms that it has stopped serving.
  void EndLease(ServerId id, BootTime now);
  // Hold keeps a connected server from getting a lease. Release ends that, unless `connection` is no longer the
  // server's current one.
  void Hold(ServerId id);
  void Release(ServerId id, const Connection* connection);
  // Records that `connection` has ended, unless the server has a newer one. `clean` means that its process has exited,
  // so it counts as dead at once.
  void Disconnected(ServerId id, const Connection* connection, bool clean, BootTime now);
  // Updates derived state. Call after changing the entry's drain or maintenance settings, rack or class.
  void Relabelled(ServerEntry& entry);

  ServerEntry* Find(ServerId id);
  const ServerEntry* Find(ServerId id) const;
  const ServerEntry* FindByUuid(const std::string& uuid) const;
  // Returns the server with that name or number, or null. A server that got new disks shares its name with its dead
  // predecessor; the name then finds the one that is not dead, or else the newest.
  ServerEntry* FindNamed(const std::string& name, BootTime now);
  // Counts the servers, dead ones included, but stops at `enough`. A server and its successor with new disks count
  // once.
  size_t CountSeats(size_t enough) const;
  // Removes the server from the cluster, and remembers its uuid so that it can't register again.
  void Remove(ServerId id, const std::string& uuid);
  const std::map<std::string, ServerId>& removed() const { return removed_; }  // by uuid
  ServerState State(const ServerEntry& entry, BootTime now) const;
  ServerState State(ServerId id, BootTime now) const;  // an unknown id counts as dead
  bool IsLive(ServerId id, BootTime now) const { return State(id, now) == ServerState::kLive; }
  // Returns when the server will count as dead, unless its lease is renewed first.
  BootTime DeadAt(const ServerEntry& entry) const;

  // Records the deaths of servers whose leases have expired. Returns true if it found any.
  bool Tick(BootTime now);
  // Returns how long the server has been dead, or 0 if it is not recorded as dead.
  Duration DeadFor(const ServerEntry& entry, BootTime now) const;

  // Returns whether the server may get new replicas: it is live, not being drained, and not too slow or unreachable.
  bool TakesNew(const ServerEntry& entry, BootTime now) const;
  std::vector<PlacementCandidate> Candidates(BootTime now, std::string_view storage_class = {}) const;
  // Returns each server's location, for placing erasure-coded parts. A server still counts as usable for `patience`
  // after it or its last disk has died, and during maintenance. `wall_ns` is the wall-clock time.
  PartSites Sites(BootTime now, int64_t wall_ns, Duration patience) const;
  // Reserves `bytes` for a new replica on the server until its next heartbeat, and moves it back in the round-robin
  // order.
  void Promise(ServerId id, uint64_t bytes);
  // Returns the live servers' room for new replicas; with `total`, plus what they already store. Each server has one
  // share for its own file systems, and one for each file system that it shares with other servers.
  std::vector<SpaceShare> Shares(bool total, BootTime now) const;
  // Returns the total space of the live servers. A file system that several of them share counts once.
  SpaceSum Space(BootTime now) const;
  std::vector<const ServerEntry*> Live(BootTime now) const;
  size_t live_count(BootTime now) const;
  // Returns whether every known server has registered since this metaserver started.
  bool all_registered() const { return unregistered_.empty(); }
  // Returns whether some known servers have not registered since this metaserver started, and don't count as dead yet.
  bool AwaitsSome(BootTime now) const;
  // Returns a counter that rises when a server joins or leaves, or its state, labels or set of disks changes. It
  // ignores free space, and an expired lease shows only when Tick records the death.
  uint64_t changes() const { return changes_; }
  const std::map<ServerId, ServerEntry>& all() const { return servers_; }
  std::map<ServerId, ServerEntry>& all() { return servers_; }

  // Sets a callback that runs on the namespace thread when a server registers, disconnects, dies, is suspended or
  // removed, or may serve again.
  void OnChange(std::function<void(ServerId)> callback) { on_change_ = std::move(callback); }

 private:
  void Changed(ServerId id) {
    ++changes_;
    if (on_change_) on_change_(id);
  }
  // Inserts the entry, replacing any with the same id.
  void Put(ServerEntry entry);
  void SetDisks(ServerEntry& entry, std::vector<DiskState> disks);
  // Adds the server to the users of its file systems, or removes it if `uses` is false.
  void UseFileSystems(ServerEntry& entry, bool uses);

  const Duration lease_, margin_;
  std::map<ServerId, ServerEntry> servers_;
  std::unordered_map<ServerId, ServerEntry*> by_id_;  // a hash index of `servers_`, since lookups are frequent
  std::map<std::string, ServerId> by_uuid_, removed_;
  std::set<ServerId> unregistered_;
  // The servers that use each file system, keyed by machine and file system id.
  std::map<std::pair<std::string, uint64_t>, std::vector<ServerId>> users_;
  uint64_t changes_ = 0;
  uint64_t promises_ = 0;  // the number of new replicas placed so far
  std::function<void(ServerId)> on_change_;
};

}  // namespace shoal
