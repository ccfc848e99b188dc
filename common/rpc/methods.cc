#include "common/rpc/methods.h"

namespace shoal {

// The switch has no default case, so -Werror=switch fails the build until a new method is listed here.
uint32_t TraitsOf(pb::Method method) {
  switch (method) {
    case pb::METHOD_NONE: return 0;
    case pb::HELLO: return 0;
    case pb::PROVE: return kForClients | kForMonitors;
    case pb::PING: return kForClients | kForMonitors;

    case pb::OPEN_SESSION: return kForClients | kDuringHandIn;
    case pb::KEEP_ALIVE: return kForClients | kDuringHandIn;
    case pb::CLOSE_SESSION: return kForClients;
    case pb::HAND_IN: return kForClients | kDuringHandIn;

    case pb::LOOKUP: return kForClients | kReadsSnapshots;
    case pb::GET_ATTR: return kForClients | kReadsSnapshots;
    case pb::SET_ATTR:  // a read-only key may only report its reads
      return kForClients | kChanges | kHandedIn | kRepeatable | kMayDiscard;
    case pb::CREATE: return kForWriters | kChanges | kHandedIn | kOpens;
    case pb::MKDIR: return kForWriters | kChanges | kHandedIn;
    case pb::MKNOD: return kForWriters | kChanges | kHandedIn;
    case pb::SYMLINK: return kForWriters | kChanges | kHandedIn;
    case pb::READLINK: return kForClients | kReadsSnapshots;
    case pb::LINK: return kForWriters | kChanges | kHandedIn;
    case pb::UNLINK: return kForWriters | kChanges | kHandedIn | kFreesSpace;
    case pb::RMDIR: return kForWriters | kChanges | kHandedIn | kFreesSpace;
    case pb::RENAME: return kForWriters | kChanges | kHandedIn;
    case pb::READ_DIR: return kForClients | kReadsSnapshots;
    case pb::OPEN: return kForClients | kChanges | kHandedIn | kRepeatable | kMayDiscard | kOpens | kReadsSnapshots;
    case pb::RELEASE: return kForClients | kDuringHandIn;
    case pb::GET_XATTR: return kForClients | kReadsSnapshots;
    case pb::SET_XATTR: return kForWriters | kChanges | kHandedIn;
    case pb::LIST_XATTR: return kForClients | kReadsSnapshots;
    case pb::REMOVE_XATTR: return kForWriters | kChanges | kHandedIn;
    case pb::STAT_FS: return kForClients;
    case pb::GET_LOCK: return kForClients;
    case pb::SET_LOCK: return kForClients | kRepeatable;
    case pb::RETURN_LOCKS: return kForClients | kRepeatable;
    case pb::REMOVE_TREE: return kForWriters | kChanges | kFreesSpace | kRepeatable;

    case pb::GET_EXTENTS: return kForClients | kReadsSnapshots;
    case pb::GRANT_WRITE: return kForWriters | kHandedIn | kWritesOut;
    case pb::COMMIT_WRITE: return kForWriters | kHandedIn | kWritesOut;
    case pb::FSYNC: return kForClients | kRepeatable | kWritesOut;
    case pb::REPORT_REPLICA: return kForClients | kRepeatable | kWritesOut | kReadsSnapshots;
    case pb::FALLOCATE: return kForWriters | kChanges | kRepeatable | kMayDiscard;
    case pb::SYNC_ALL: return kForClients | kRepeatable;
    case pb::FIND_EXTENT: return kForClients | kReadsSnapshots;
    case pb::SET_AREA: return kForManagers | kChanges | kFreesSpace | kRepeatable;
    case pb::GET_AREAS: return kForClients;
    case pb::GET_CREDIT: return kForWriters;
    case pb::SET_OWNER_QUOTA: return kForManagers | kChanges | kFreesSpace | kRepeatable;
    case pb::LIST_OWNERS: return kForClients;
    case pb::LIST_TRASH: return kForClients;
    case pb::UNDELETE: return kForWriters | kChanges | kHandedIn;
    case pb::EMPTY_TRASH: return kForWriters | kChanges | kFreesSpace | kRepeatable;
    case pb::CLONE_RANGE: return kForWriters | kChanges | kRepeatable | kMayDiscard;
    // Not marked kChanges, so that snapshots can be taken while the file system is read-only.
    case pb::CREATE_SNAPSHOT: return kForManagers | kRepeatable;
    case pb::DELETE_SNAPSHOT: return kForManagers | kChanges | kFreesSpace | kRepeatable;
    case pb::RENAME_SNAPSHOT: return kForManagers | kChanges | kRepeatable;
    case pb::LIST_SNAPSHOTS: return kForClients;
    case pb::LIST_CHANGES: return kForClients;
    case pb::BLAME: return kForManagers;
    case pb::READ_FEED: return kForManagers;
    case pb::LEND_KEY: return kForClients;

    case pb::ACQUIRE_LEASE: return kForClients;
    case pb::DELAY_RECALL: return kForClients;

    case pb::LIST_CLIENTS: return kDuringHandIn | kForMonitors;
    case pb::LIST_LOCKS: return 0;
    case pb::EVICT: return 0;

    case pb::CLUSTER_STATUS: return kDuringHandIn | kForMonitors;
    case pb::LIST_SERVERS: return kDuringHandIn | kForMonitors;
    case pb::STAT_PATH: return kReadsSnapshots;
    case pb::SAFE_TO_STOP: return 0;
    case pb::CHANGE_SERVER: return 0;
    case pb::REBALANCE: return 0;
    case pb::SET_COPIES: return 0;
    case pb::CHECK_PLACEMENT: return 0;
    case pb::FSCK: return 0;
    case pb::SCRUB: return 0;
    case pb::EVENTS: return kDuringHandIn | kForMonitors;
    case pb::WHY: return 0;
    case pb::TOP: return kDuringHandIn | kForMonitors;
    case pb::SET_MODE: return 0;
    case pb::LIST_LEASES: return 0;
    case pb::CHECK_POLICY: return 0;
    case pb::POLICY: return 0;
    case pb::META_BACKUP_OPEN: return 0;
    case pb::META_BACKUP_READ: return 0;
    case pb::META_BACKUP_CLOSE: return 0;
    case pb::META_CHECK_START: return 0;
    case pb::META_CHECK_POLL: return 0;
    case pb::META_CHECK_STOP: return 0;
    case pb::META_UNKNOWN: return 0;
    case pb::BACK_UP_TO_CLUSTER: return 0;
    case pb::ADD_CLIENT_KEY: return 0;
    case pb::LIST_KEYS: return 0;
    case pb::REVOKE_CLIENT_KEY: return 0;

    case pb::WHO_LEADS: return kForClients | kForMonitors;
    case pb::STANDBY_STATUS: return 0;
    case pb::CHANGE_STANDBYS: return 0;
    case pb::JOIN_STANDBY: return 0;
    case pb::STANDBY_MESSAGE: return 0;
    case pb::ETCD_STREAM: return 0;

    case pb::REGISTER: return kDuringHandIn;
    case pb::HEARTBEAT: return kDuringHandIn;
    case pb::INVENTORY_READY: return 0;
    // kDuringHandIn lets this report reach its handler while clients replay changes that a power cut has lost. The
    // handler then refuses it, and the chunkserver sends it again later.
    case pb::REPORT_BAD_REPLICA: return kDuringHandIn;
    case pb::SCRUBBED: return 0;
    case pb::MARKS: return kDuringHandIn;

    case pb::COMPARE_REPLICAS: return kOrder;
    case pb::FREEZE_REPLICA: return kOrder;
    case pb::SET_VERSION: return kOrder;
    case pb::DROP_REPLICA: return kOrder;
    case pb::REPLICATE: return kOrder;
    case pb::SYNC_REPLICAS: return kOrder;
    case pb::BUILD: return kOrder;
    case pb::ORDERS: return kOrder;
    case pb::SCRUB_REPLICA: return kOrder;
    case pb::OFFER_BACKUP: return kOrder;
    case pb::WRITE_BACKUP: return kOrder;
    case pb::DROP_BACKUP: return kOrder;
    case pb::LIST_BACKUPS: return 0;
    case pb::READ_BACKUP: return 0;

    case pb::RECALL_LEASES: return 0;
    case pb::RECALL_CREDIT: return 0;
    case pb::PAUSE_WRITES: return 0;

    case pb::WRITE_CHUNK: return kForWriters;
    case pb::READ_CHUNK: return kForClients;
    case pb::SYNC_CHUNK: return kForClients;
    case pb::VERIFY_CHUNK: return kForClients;
    case pb::READ_TABLE: return kForClients;

    case pb::Method_INT_MIN_SENTINEL_DO_NOT_USE_:  // sentinels generated by protoc
    case pb::Method_INT_MAX_SENTINEL_DO_NOT_USE_: break;
  }
  return 0;
}

}  // namespace shoal
