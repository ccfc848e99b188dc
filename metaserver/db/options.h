// What a metaserver is told at its start.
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

// Plain values; the defaults are those of the design.
struct MetaServerOptions {
  std::string data_dir;                    // created when it does not exist
  Address listen{"127.0.0.1", kMetaPort};  // port 0 picks one
  ClusterKey key;
  std::string name = "metaserver";
  std::string cluster_uuid;                    // only for a new file system; empty: made up
  uint32_t replicas = 3;                       // of a new file system's root; later the stored number counts
  std::optional<uint32_t> root_uid, root_gid;  // of a new file system's root; default: this process's
  uint32_t min_copies = 2;                     // capped by the number of servers that the cluster knows
  bool sync_always = false;                    // every answer waits until its batch is durable
  Duration sync_interval = 2s;
  // After a start: until all sessions are back, so that they can hand in what a power cut took; and once that is known
  // to be missing.
  Duration hand_in_wait = 800ms;
  Duration hand_in_wait_missing = 5s;
  Duration session_timeout = kSessionTimeout;
  Duration heartbeat_interval = kHeartbeatInterval;
  Duration server_lease = kServerLease;
  Duration server_lease_margin = kServerLeaseMargin;
  Duration rereplication_grace = 600s;  // a server absent for this long is given up
  std::optional<uint64_t> copy_rate;    // bytes per second of each copy; 0: no limit; none: what clients leave
  Duration drop_delay = 5s;             // between an unlink's durability and the order to drop replicas
  Duration keep_unknown = std::chrono::hours(30 * 24);  // replicas that no record knows; 0: for ever
  Duration policy_every = 600s;                         // between two sweeps (policy/sweeper.h)
  Duration disk_timeout = std::chrono::seconds(30);     // a chunkserver's disk that takes longer hangs; 0: never
  Duration narrow_after = std::chrono::hours(24);       // a dead machine counts for the shapes of codes so long
  size_t cache_bytes = 384u << 20;
  uint64_t reserved_bytes = 512u << 20;  // less free space for data_dir than that: read-only (mode.h)
  // Backups of the metadata by itself (backup/backups.h). Empty: none.
  std::string backup_dir;
  Duration backup_every = std::chrono::hours(1);
  uint32_t backup_keep = 48;
  bool backup_incremental = false;  // directories that share tables (backup/table_backup.h), not files
  // Of those that chunkservers keep (backup/cluster_backups.h). 0: they are deleted; none: nobody is asked about them.
  std::optional<Duration> cluster_backup_every;
  uint64_t scrub_rate = 0;  // bytes per second of the database that are read again to find damage; 0: none
  Duration scrub_every = std::chrono::hours(6);
  uint32_t network_loops = 0;  // threads for sockets and encryption; 0: the namespace thread does that, too
  int reader_threads = 2;
  uint32_t slots = 256;  // per session: with 50 ms to the client, 64 would do 1,280 changes a second
  // Whether and how a new file system comes to be (origin/guard.h).
  bool guarded = false;       // false: an empty data_dir gets one, whatever was before
  bool may_create = true;     // false: a database without a file system is an error
  std::string mark_dir;       // outside data_dir: where it notes which cluster it serves; empty: nowhere
  std::vector<Address> meta;  // the cluster's metaservers, as far as key file and configurations name them
  // As one of several metaservers (standby/node.h).
  std::vector<Address> join;         // with an empty data_dir: become a standby of the metaservers there
  std::string member_name;           // empty: the machine's
  std::optional<Address> advertise;  // where the others find it; port 0: the one that it listens on
  std::string etcd_dir;              // empty: it can't be one
  uint64_t standby_log_bytes = 128 << 20;
  std::string shared_settings;  // lines "name = value": those that members should agree on, unless at their defaults
  // For tests.
  bool balance = true;                 // false: nothing is moved
  Duration inventories_stalled = 30s;  // after a restore: without progress for so long, they are not waited for
  meta::StateFiles files;
  size_t write_buffer_bytes = 16 << 20;  // replayed at a start after a crash: bounds the time that takes
  uint32_t dentry_hash_bits = 55;
};

// How many scans the inventories may have under way, and how many the deletions. The other reader threads are left to
// cold lookups.
inline size_t BackgroundScansOf(const MetaServerOptions& options) {
  return static_cast<size_t>(std::max(options.reader_threads / 4, 1));
}

}  // namespace shoal
