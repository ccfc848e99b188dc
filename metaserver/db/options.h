// The metaserver's startup options.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/limits.h"
#include "common/rpc/rpc.h"
#include "metaserver/db/state_files.h"

namespace shoal {

// The settings of one metaserver, with their defaults.
struct MetaServerOptions {
  std::string data_dir;                    // created when it does not exist
  Address listen{"127.0.0.1", kMetaPort};  // port 0 picks a free port
  ClusterKey key;
  std::string name = "metaserver";
  // The UUID for a new cluster; an existing one must match it. Empty: a random one is generated, and any is accepted.
  std::string cluster_uuid;
  uint32_t replicas = 3;                       // copies per chunk in a new file system; ignored for an existing one
  std::optional<uint32_t> root_uid, root_gid;  // owner of a new file system's root; default: this process's
  // The fewest replicas needed to write a chunk. Capped by the chunk's wanted copies and the number of known servers.
  uint32_t min_copies = 2;
  bool sync_always = false;  // answer a change only after it is synced to disk
  Duration sync_interval = 2s;
  // After a start, requests wait for earlier clients to reconnect and replay the changes lost in a power cut. The wait
  // ends when no client has returned for this long, plus twice their reconnection jitter. The second value applies once
  // changes are known to be missing.
  Duration hand_in_wait = 800ms;
  Duration hand_in_wait_missing = 5s;
  Duration session_timeout = kSessionTimeout;
  Duration heartbeat_interval = kHeartbeatInterval;
  Duration server_lease = kServerLease;
  Duration server_lease_margin = kServerLeaseMargin;
  Duration rereplication_grace = 600s;  // a chunkserver absent for this long has its chunks copied elsewhere
  // Bytes per second of each repair copy. 0: no limit. Unset: repairs use the disk time that clients leave.
  std::optional<uint64_t> copy_rate;
  Duration drop_delay = 5s;  // how long an order to delete a replica waits before it is sent
  // How long to keep replicas that no chunk record accounts for; 0: forever.
  Duration keep_unknown = std::chrono::hours(30 * 24);
  // The time between two searches for chunks that are not stored as their policy says (policy/sweeper.h).
  Duration policy_every = 600s;
  // A chunkserver's disk counts as hung if a read or write takes longer than this; 0: never.
  Duration disk_timeout = std::chrono::seconds(30);
  // How long a machine may be down before chunks are erasure-coded for fewer machines.
  Duration narrow_after = std::chrono::hours(24);
  size_t cache_bytes = 384u << 20;
  // The file system turns read-only when the disk of data_dir has less free space than this. Capped at an eighth of the
  // disk.
  uint64_t reserved_bytes = 512u << 20;
  // The directory for scheduled metadata backups (backup/backups.h). Empty: none are made.
  std::string backup_dir;
  Duration backup_every = std::chrono::hours(1);
  uint32_t backup_keep = 48;
  // Store each backup as a directory that shares tables with earlier ones (backup/table_backup.h), instead of as one
  // file.
  bool backup_incremental = false;
  // The time between metadata backups to chunkservers (backup/cluster_backups.h). 0: none are made, and the last is
  // deleted. Unset: the feature is not started at all.
  std::optional<Duration> cluster_backup_every;
  uint64_t scrub_rate = 0;  // bytes per second at which the database is reread to find damage; 0: never
  Duration scrub_every = std::chrono::hours(6);
  uint32_t network_loops = 0;  // threads for sockets and encryption; 0: the main event loop does that too
  int reader_threads = 2;
  // The most changing requests that one session may have in flight. With a 50 ms round trip, 64 would allow only 1,280
  // changes a second.
  uint32_t slots = 256;
  // These settings decide whether an empty data_dir gets a new file system (server/guard.h).
  bool guarded = false;    // first look for traces of an earlier file system or a running cluster
  bool may_create = true;  // if false, a database without a file system is an error
  // A directory outside data_dir, for a file that says which cluster this metaserver serves. Empty: no such file.
  std::string mark_dir;
  std::vector<Address> meta;  // addresses of the cluster's metaservers, from the key file and the configuration
  // Settings for a cluster with standby metaservers (standby/node.h).
  std::vector<Address> join;         // with an empty data_dir: become a standby of the metaservers at these addresses
  std::string member_name;           // this metaserver's name among the standbys; empty: the host name
  std::optional<Address> advertise;  // the address at which others reach this metaserver; port 0: its listening port
  std::string etcd_dir;              // the local etcd's data directory; without it, standbys can't be used
  uint64_t standby_log_bytes = 128 << 20;
  // Lines "name = value" for the settings that all metaservers should agree on. Those at their defaults are left out.
  std::string shared_settings;
  // For tests.
  bool balance = true;  // if false, the balancer moves no replicas
  // After a metadata restore, the wait for chunkservers' reports of their replicas may outlast the grace period, until
  // they make no progress for this long.
  Duration inventories_stalled = 30s;
  meta::StateFiles files;
  // The size of LevelDB's memtable. It bounds how much log a start after a crash has to replay.
  size_t write_buffer_bytes = 16 << 20;
  uint32_t dentry_hash_bits = 55;
};

// Returns how many database scans may run at once for one kind of background work, such as checking chunkservers'
// replicas or deleting replicas. The limit leaves reader threads free for cache misses.
inline size_t BackgroundScansOf(const MetaServerOptions& options) {
  return static_cast<size_t>(std::max(options.reader_threads / 4, 1));
}

}  // namespace shoal
