/*
 * libshoal: the C interface of the Shoal distributed file system.
 *
 *   shoal_fs *fs = shoal_connect(NULL);
 *   shoal_file *file = shoal_open(fs, "/logs/today", O_WRONLY | O_CREAT | O_APPEND, 0644);
 *   shoal_append(file, "hello\n", 6);
 *   shoal_fsync(file);
 *   shoal_close(file);
 *   shoal_disconnect(fs);
 *
 * Compile with `pkg-config --cflags --libs shoal`.
 *
 * Functions behave like the POSIX calls of the same names. On failure they return -1 or NULL and set errno;
 * shoal_error() gives details. While no server answers, they retry (each change is applied exactly once) until the
 * option "timeout" expires, then fail with ETIMEDOUT. Paths are byte strings, relative to the option "root". Symbolic
 * links are followed as in POSIX.
 *
 * Any thread may call any function. Several threads may use one shoal_fs or shoal_file at once, except to close it; a
 * shoal_options, shoal_dir or shoal_feed is for one thread at a time. After fork(), connections, files, directories and
 * feeds belong to the parent. In the child, operations on them fail at once with ENOTCONN, so the child must leave them
 * alone and connect again.
 *
 * Writes are buffered in this process, and sent after about a second. They can be lost if the process dies before
 * shoal_flush, _fsync, _fdatasync or _close has returned (but see the option "flush_on_close"). They survive a power
 * cut of the whole cluster after _fsync, _fdatasync or _sync.
 */
#ifndef SHOAL_SHOAL_H
#define SHOAL_SHOAL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#ifdef __cplusplus
extern "C" {
#endif

struct timespec;

typedef struct shoal_options shoal_options;
typedef struct shoal_fs shoal_fs;     /* one client of one cluster */
typedef struct shoal_file shoal_file; /* an open file */
typedef struct shoal_dir shoal_dir;   /* a directory that is being listed */
typedef struct shoal_feed shoal_feed; /* a change feed that is being followed */
typedef struct shoal_locations shoal_locations;

/*
 * Returns a one-line message about this thread's last failed call, or "" if none has failed. The string is valid until
 * the thread's next failure.
 */
const char* shoal_error(void);
/*
 * Returns Shoal's name for this thread's last error, more specific than errno: "NOT_FOUND", "NOT_ENOUGH_SERVERS",
 * "CORRUPT" ...
 */
const char* shoal_error_name(void);
/* Returns whether this thread's last failed call may succeed if it is repeated later, unchanged. */
int shoal_error_is_retryable(void);

/* ---- connecting ---- */

shoal_options* shoal_options_new(void);
/*
 * Sets an option; EINVAL for an unknown name or a wrong value. What is not set comes from the environment
 * (SHOAL_CONFIG, SHOAL_META, SHOAL_KEY) or the configuration file, else it has a default.
 *
 *   config        configuration file with meta = and key =; default /etc/shoal/client.conf
 *   meta          HOST[:PORT][,HOST...] of the metaserver
 *   key           the key file; default SHOAL_KEY, ~/.config/shoal/client.key, /etc/shoal/cluster.key
 *   name          shown by `shoal status`
 *   root          paths begin at this directory
 *   timeout       seconds to wait for absent servers; default 300
 *   write_memory  limit on buffered writes, in bytes (50% more while a file's writes are stalled); default 64 MiB
 *   read_ahead    bytes that are fetched ahead for each sequential reader; default 4 MiB, 0: none
 *   cache         a local directory that caches the data that is read; one connection at a time can use it
 *   cache_size    bytes that the cache may take there; at least 16 MiB
 *   uid, gid      the identity used for file access; default: this process's effective ids and groups
 *   groups        supplementary group ids, separated by commas
 *   umask         for new files and directories, such as 022; default: the process's umask at the time of each call
 *   flush_on_close  default 1. With 0 shoal_close does not wait for the chunkservers, as on a mount: for many small
 *                 files. Their data can be lost if this process dies before shoal_sync or shoal_disconnect returns.
 *                 Those calls also report the first write error of such files
 *   atime         default 1: reading or copying a file updates its access time, as relatime does on a mount
 */
int shoal_options_set(shoal_options* options, const char* name, const char* value);
void shoal_options_free(shoal_options* options);

/*
 * Connects to a cluster; with NULL as `options`, to the configured one. Waits for a metaserver for up to the option
 * "timeout", but fails at once with EINVAL if the metaserver's host name is unknown.
 */
shoal_fs* shoal_connect(const shoal_options* options);
/*
 * Flushes all writes, ends the session, and frees `fs`, even if it fails. Files that are still open can then only be
 * closed.
 */
int shoal_disconnect(shoal_fs* fs);
/* Returns the cluster's unique id. The string is valid as long as `fs`. */
const char* shoal_cluster(const shoal_fs* fs);

/*
 * Returns a client with another root or identity that shares the connection and session of `fs`. Only the options
 * "root" (a path within `fs`), "uid", "gid", "groups", "umask", "flush_on_close" and "atime" are allowed; others give
 * EINVAL. Unset options are inherited from `fs`, except that another "uid" inherits no "groups". End the result with
 * shoal_disconnect, before or after `fs`: the connection closes with the last client that uses it.
 */
shoal_fs* shoal_share(shoal_fs* fs, const shoal_options* options);

/* ---- progress and cancellation of long calls ---- */

/* The progress of a running call. Fields that the call does not count are 0. Only the library allocates this struct. */
struct shoal_progress {
  uint64_t files; /* files, directories and links that were copied, removed, restored or listed */
  uint64_t bytes; /* copied */
  uint64_t reserved[6];
};
/*
 * Sets this thread's progress callback; NULL removes it. While a call of this thread takes longer than a tenth of a
 * second, `watch` is called on this thread about ten times a second. If `watch` returns nonzero, the call fails at once
 * with ECANCELED, though its operation may still take effect. `watch` may call this library, but must not close or free
 * objects that the watched call uses. Calls made by `watch` are not watched, and wait as long as any other call.
 */
typedef int (*shoal_watch)(void* argument, const struct shoal_progress* progress);
void shoal_watch_calls(shoal_watch watch, void* argument);

/* ---- files ---- */

/*
 * Opens a file. `flags` is O_RDONLY, O_WRONLY or O_RDWR; the last two may be combined with O_CREAT, O_EXCL, O_TRUNC and
 * O_APPEND, and all with O_NOFOLLOW. O_CLOEXEC is ignored, and other flags give EINVAL. The umask applies to `mode`.
 */
shoal_file* shoal_open(shoal_fs* fs, const char* path, int flags, mode_t mode);
/* Flushes the file's buffered writes (but see the option "flush_on_close"), and frees `file`, even if it fails. */
int shoal_close(shoal_file* file);

/* Returns the number of bytes read, which is less than `size` only at the end of the file. */
ssize_t shoal_pread(shoal_file* file, void* buffer, size_t size, off_t offset);
/*
 * Writes all `size` bytes, or returns -1. With O_APPEND the bytes go to the end of the file instead of to `offset`, and
 * a write of up to 16 MiB stays contiguous.
 */
ssize_t shoal_pwrite(shoal_file* file, const void* buffer, size_t size, off_t offset);
/*
 * Appends a record of up to 16 MiB atomically, even while other clients append, and returns the offset at which it
 * begins. On return, other clients see the record, and it survives the death of any process. A record is appended whole
 * and once, or not at all, whichever process or server dies meanwhile. A power cut of the whole cluster may lose
 * records that no shoal_fsync has covered. After an error the record is not in the file, except that after ETIMEDOUT or
 * ECANCELED it may be.
 *
 * Each call waits for the servers. For many small records of which the last may be lost, as in a log, shoal_pwrite with
 * O_APPEND is faster.
 */
off_t shoal_append(shoal_file* file, const void* buffer, size_t size);

/*
 * Asynchronous forms of shoal_pread, shoal_pwrite and shoal_fsync. They return 0 if the operation was started. `done`
 * then gets the result, or -1 and an errno value. It runs on a thread of the library (after shoal_disconnect, on the
 * caller's) and must not block, above all not on a call of this library. The caller must leave the buffer alone until
 * `done` is called.
 */
typedef void (*shoal_done)(void* argument, ssize_t result, int error);
int shoal_pread_async(shoal_file* file, void* buffer, size_t size, off_t offset, shoal_done done, void* argument);
int shoal_pwrite_async(shoal_file* file, const void* buffer, size_t size, off_t offset, shoal_done done,
                       void* argument);
int shoal_fsync_async(shoal_file* file, shoal_done done, void* argument); /* `done` gets 0 on success */

/* Returns once all that was written to the file has reached the servers, so that it outlives this process. */
int shoal_flush(shoal_file* file);
int shoal_fsync(shoal_file* file);
int shoal_fdatasync(shoal_file* file);
int shoal_ftruncate(shoal_file* file, off_t size);
/* `mode` as in fallocate(2): 0, FALLOC_FL_KEEP_SIZE, _PUNCH_HOLE | _KEEP_SIZE, _ZERO_RANGE, or that | _KEEP_SIZE. */
int shoal_fallocate(shoal_file* file, int mode, off_t offset, off_t size);
/*
 * Return the offset of the first data, or the first hole, at or after `offset`. They fail with ENXIO where lseek(2)'s
 * SEEK_DATA and SEEK_HOLE do.
 */
off_t shoal_seek_data(shoal_file* file, off_t offset);
off_t shoal_seek_hole(shoal_file* file, off_t offset);
/*
 * Copies a range between two files of one connection, or within one file. Where possible, the bytes go directly from
 * server to server. Returns the number copied, which is less than `size` only at the end of the source.
 */
ssize_t shoal_copy_range(shoal_file* from, off_t from_offset, shoal_file* to, off_t to_offset, size_t size);

/*
 * Locks a byte range. The lock belongs to this shoal_file, and conflicts with the locks of all other shoal_files and
 * with fcntl(2) locks on mounts. `type` is F_RDLCK, F_WRLCK or F_UNLCK. `size` 0 means up to the end of the file,
 * however far it grows. On a conflict the call waits, or fails with EAGAIN if `wait` is 0. shoal_close releases the
 * locks.
 */
int shoal_lock(shoal_file* file, int type, off_t offset, off_t size, int wait);
/* Works like flock(2). `operation` is LOCK_SH, LOCK_EX or LOCK_UN, optionally with LOCK_NB. */
int shoal_flock(shoal_file* file, int operation);

/* ---- attributes ---- */

/* A file's attributes, as from stat(2). Times are nanoseconds since 1970. */
struct shoal_stat {
  uint64_t inode;
  uint64_t size;      /* bytes */
  uint64_t allocated; /* bytes of stored data, counting only one replica */
  int64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
  uint32_t mode; /* as st_mode: type and permissions */
  uint32_t nlink;
  uint32_t uid, gid;
  uint32_t copies; /* number of replicas of each chunk */
  uint32_t reserved0;
  uint64_t reserved[6];
};
int shoal_stat(shoal_fs* fs, const char* path, struct shoal_stat* into);
int shoal_lstat(shoal_fs* fs, const char* path, struct shoal_stat* into);
int shoal_fstat(shoal_file* file, struct shoal_stat* into);

int shoal_truncate(shoal_fs* fs, const char* path, off_t size);
int shoal_chmod(shoal_fs* fs, const char* path, mode_t mode);
int shoal_chown(shoal_fs* fs, const char* path, uid_t uid, gid_t gid); /* -1 leaves that id unchanged */
/*
 * Sets the access and modification times from times[0] and times[1]. NULL, UTIME_NOW and UTIME_OMIT work as in
 * utimensat(2).
 */
int shoal_utimens(shoal_fs* fs, const char* path, const struct timespec* times);

ssize_t shoal_getxattr(shoal_fs* fs, const char* path, const char* name, void* value, size_t size);
int shoal_setxattr(shoal_fs* fs, const char* path, const char* name, const void* value, size_t size);
ssize_t shoal_listxattr(shoal_fs* fs, const char* path, char* list, size_t size);
int shoal_removexattr(shoal_fs* fs, const char* path, const char* name);
/* `flags`: 0, XATTR_CREATE (EEXIST if it exists) or XATTR_REPLACE (ENODATA if it does not). */
int shoal_setxattr_flags(shoal_fs* fs, const char* path, const char* name, const void* value, size_t size, int flags);

/*
 * Stores the POSIX ACL in `text`, one entry per line: "user::rw-", "user:1000:r--", "group::r--", "group:100:r--",
 * "mask::r--", "other::---". Ids are numeric. With `is_default`, stores a directory's default ACL, or "" if it has
 * none. Returns the length without the final NUL, or fails with ERANGE if the text does not fit. With `size` 0, only
 * returns the length.
 */
ssize_t shoal_getacl(shoal_fs* fs, const char* path, int is_default, char* text, size_t size);
/*
 * Sets an ACL from text in shoal_getacl's format; entries may also be separated by commas. "" removes the default ACL,
 * or reduces the access ACL to the permission bits.
 */
int shoal_setacl(shoal_fs* fs, const char* path, int is_default, const char* text);

/*
 * Sets the number of replicas of a file, or of the files that are created in a directory from now on. The servers make
 * the additional copies in the background.
 */
int shoal_set_copies(shoal_fs* fs, const char* path, unsigned copies);

/*
 * The servers that store one range of a file, for schedulers that move work to the data. The servers are in no
 * particular order. Unavailable servers are left out, so the lists may be empty, as they are for a hole. Only the
 * library allocates this struct.
 */
struct shoal_location {
  uint64_t offset;
  uint64_t size;
  const char* const* hosts;     /* the servers' machine names; NULL-terminated */
  const char* const* addresses; /* "HOST:PORT" of the same servers; NULL-terminated */
  const char* const* racks;     /* their racks, "" where unknown; NULL-terminated */
  uint64_t reserved[3];
};
/*
 * Returns the locations of `size` bytes from `offset` on, or up to the end of the file, as consecutive ranges without
 * gaps.
 */
shoal_locations* shoal_locate(shoal_fs* fs, const char* path, off_t offset, off_t size);
/*
 * Returns the range with index `number`, counted from 0, or NULL past the last one. It is valid as long as `locations`.
 */
const struct shoal_location* shoal_location_at(const shoal_locations* locations, size_t number);
void shoal_locations_free(shoal_locations* locations);

/* ---- names ---- */

int shoal_mkdir(shoal_fs* fs, const char* path, mode_t mode);
/* Creates a directory and any missing parents. It is no error if the directory exists. */
int shoal_mkdirs(shoal_fs* fs, const char* path, mode_t mode);
int shoal_remove(shoal_fs* fs, const char* path); /* a file, a link, or an empty directory */
int shoal_unlink(shoal_fs* fs, const char* path); /* EISDIR for a directory */
int shoal_rmdir(shoal_fs* fs, const char* path);  /* ENOTDIR if it is no directory; ENOTEMPTY if it has entries */
/*
 * Removes a file, a link or a whole directory tree. The servers do the work. If some entries can't be removed, the rest
 * are still removed, and the first error is returned.
 */
int shoal_remove_tree(shoal_fs* fs, const char* path);
/*
 * Copies a file, a link or a whole directory tree, keeping modes, times, links, holes, attributes, ACLs and, for root,
 * owners. Where possible, the bytes go directly from server to server. An existing file at `to` is replaced once the
 * copy is complete. A directory must not exist there, unless an interrupted call left it; that copy is then resumed.
 * Entries that can't be copied are skipped, and the first error is returned.
 */
int shoal_copy_tree(shoal_fs* fs, const char* from, const char* to);
int shoal_rename(shoal_fs* fs, const char* from, const char* to);
int shoal_rename_noreplace(shoal_fs* fs, const char* from, const char* to); /* EEXIST if `to` exists */
/*
 * Renames `from` to `to`. If that would cross a quota's boundary (EXDEV), copies instead, and removes the source once
 * the copy is complete and durable. If the copy fails, or the source changes during it (EBUSY), nothing is moved.
 * Entries that change after the copy, or can't be removed, stay at the source as well as in the copy, and the call
 * fails.
 */
int shoal_move(shoal_fs* fs, const char* from, const char* to, int replace);
int shoal_link(shoal_fs* fs, const char* existing, const char* path);
int shoal_symlink(shoal_fs* fs, const char* target, const char* path);
ssize_t shoal_readlink(shoal_fs* fs, const char* path, char* buffer, size_t size);

/* One directory entry. Only the library allocates this struct. */
struct shoal_dirent {
  const char* name;
  struct shoal_stat stat;
};
/* Opens a directory for listing. It is read in batches, so memory use does not grow with the number of entries. */
shoal_dir* shoal_opendir(shoal_fs* fs, const char* path);
/*
 * Returns the next entry, which is valid until the next call; "." and ".." are skipped. Returns NULL at the end and on
 * an error. Only an error sets errno, so set errno to 0 before the call.
 */
const struct shoal_dirent* shoal_readdir(shoal_dir* dir);
int shoal_closedir(shoal_dir* dir);

/* ---- trash, quotas, clones, snapshots and change feeds ---- */

/*
 * Changing a directory's settings or snapshots requires the cluster's key or a key with management rights, and the
 * caller must be the directory's owner or the superuser (else EACCES or EPERM). Such a change survives a power cut once
 * the call returns.
 *
 * In this section, the program allocates the structs that have a `reserved` field, and must zero that field in those
 * that it passes in. Only the library allocates the other structs, and later versions may add fields at their ends.
 *
 * A callback `each` runs on the calling thread, and returns 0 to continue. The struct that it gets is valid until it
 * returns.
 */

/*
 * Frees a struct, along with its strings, that a function of this section (trash, quotas, snapshots, restore, mirror,
 * change feeds) has returned. Don't pass results that are const. NULL is allowed.
 */
void shoal_free(void* result);

/*
 * Turns a directory's trash on or off. The trash keeps what is removed below the directory for `keep_seconds`; -1
 * leaves that time unchanged (initially seven days). Entries stay until they expire, even if the trash is turned off.
 */
int shoal_set_trash(shoal_fs* fs, const char* directory, int on, int64_t keep_seconds);
/* The trash setting that applies to a path. */
struct shoal_trash {
  const char* directory; /* the directory that has the setting, from the cluster's root; "" if there is none */
  int64_t keep_seconds;
  uint64_t names, bytes; /* how much that directory's trash holds */
  int on;
};
struct shoal_trash* shoal_get_trash(shoal_fs* fs, const char* path);

/* One removed name in the trash. */
struct shoal_trash_entry {
  const char* path; /* relative to the directory that is listed */
  struct shoal_stat stat;
  int64_t removed_ns, expires_ns;
  uint32_t removed_by;
  int replaced;          /* the name was replaced by a rename */
  int directory_removed; /* its directory is in the trash, too */
};
typedef int (*shoal_each_trash_entry)(void* argument, const struct shoal_trash_entry* entry);
/* Calls `each` for every name in the trash that was removed below `directory`. */
int shoal_list_trash(shoal_fs* fs, const char* directory, shoal_each_trash_entry each, void* argument);
/*
 * Permanently deletes the trash entries below `directory`. Returns their number, or fails with EACCES if some had to
 * stay.
 */
int64_t shoal_empty_trash(shoal_fs* fs, const char* directory);

/* Options of shoal_undelete. A field that is 0 or NULL counts as not set. */
struct shoal_undelete_options {
  const char* to; /* restore to this path instead of the original one */
  /*
   * Restore only what was removed between these times. Without `since_ns`, restores the latest removals, going back
   * until there is a gap of five seconds between two of them.
   */
  int64_t since_ns, before_ns;
  uint64_t reserved[5];
};
/* What shoal_undelete has done. */
struct shoal_undeleted {
  uint64_t names, bytes; /* how much was restored */
  uint64_t earlier;      /* names left in the trash because they were removed before the restored ones */
  uint64_t taken;        /* names left in the trash because another file now has that name */
  uint64_t reserved[4];
};
/*
 * Restores from the trash what was last removed at `path`, along with what was removed below it at the same time and
 * any removed directories above it. If `path` is an existing directory, restores what was last removed below it. Never
 * replaces a file. Programs' temporary files, such as journals, stay in the trash unless `path` names one. Fails with
 * ENOENT if there is nothing to restore, or EEXIST if all the names to restore are in use. `options` and `into` may be
 * NULL.
 */
int shoal_undelete(shoal_fs* fs, const char* path, const struct shoal_undelete_options* options,
                   struct shoal_undeleted* into);

#define SHOAL_UNLIMITED UINT64_MAX       /* no limit: usage is only counted */
#define SHOAL_UNCHANGED (UINT64_MAX - 1) /* for a setter: keep the current limit */
/*
 * Sets a quota on the tree below a directory, and returns once its usage has been counted. Calls that would exceed a
 * limit fail with EDQUOT. Renaming a directory into or out of a quota gives EXDEV, as does a hard link into it from
 * outside.
 */
int shoal_set_quota(shoal_fs* fs, const char* directory, uint64_t max_bytes, uint64_t max_files);
int shoal_remove_quota(shoal_fs* fs, const char* directory); /* succeeds if there is no quota, too */
/* A quota and its usage. The usage excludes the directory itself, the trash and snapshots. */
struct shoal_quota {
  const char* directory; /* from the root of the cluster */
  uint64_t inode;        /* the directory's inode number */
  uint64_t max_bytes, max_files;
  uint64_t bytes; /* total size of the regular files */
  uint64_t files; /* number of files of all types */
  uint64_t directories;
  int64_t full_in_seconds; /* time until the quota is full at the recent rate; -1 if the usage is not growing */
};
/*
 * Returns the nearest quota at or above `path`. Fails with ENODATA if there is none, or EBUSY while its usage is still
 * being counted.
 */
struct shoal_quota* shoal_get_quota(shoal_fs* fs, const char* path);

/*
 * Copies like shoal_copy_tree, but the copy shares its data with the source until either is written, and `to` must not
 * exist. Each file is cloned atomically, but a tree is not; for a consistent tree, clone a snapshot. The clone survives
 * a power cut once this returns.
 */
int shoal_clone(shoal_fs* fs, const char* from, const char* to);

/* A snapshot of a directory. It is readable as .snapshots/NAME in that directory and in each directory below. */
struct shoal_snapshot {
  const char* name;
  int64_t created_ns;
  uint64_t bytes; /* its data that was overwritten or removed before the next snapshot; replicas count once */
  int inherited;  /* the snapshot was taken of a directory above this one */
  int scheduled;
};
/*
 * Takes a snapshot of the directory as it is now, including the writes of all clients. If `name` is NULL, the snapshot
 * is named after the current time.
 */
struct shoal_snapshot* shoal_create_snapshot(shoal_fs* fs, const char* directory, const char* name);
/* To delete or rename a snapshot, `directory` must be the directory of which it was taken. */
int shoal_delete_snapshot(shoal_fs* fs, const char* directory, const char* name);
int shoal_rename_snapshot(shoal_fs* fs, const char* directory, const char* name, const char* new_name);
typedef int (*shoal_each_snapshot)(void* argument, const struct shoal_snapshot* snapshot);
/* Calls `each` for every snapshot that contains the directory, the oldest first. */
int shoal_list_snapshots(shoal_fs* fs, const char* directory, shoal_each_snapshot each, void* argument);

/* How often the servers take a snapshot, and how long they keep each. */
struct shoal_schedule {
  int64_t every_seconds; /* 0: never */
  int64_t keep_seconds;
  uint64_t reserved[6];
};
int shoal_set_snapshot_schedule(shoal_fs* fs, const char* directory, const struct shoal_schedule* schedule);
/* Gets the schedule that is set on `directory` itself, not one of a directory above. */
int shoal_get_snapshot_schedule(shoal_fs* fs, const char* directory, struct shoal_schedule* into);

enum {
  SHOAL_ADDED = 1,
  SHOAL_REMOVED = 2,
  SHOAL_MODIFIED = 3, /* content or attributes changed; a directory's entries and times don't count */
  SHOAL_CONFLICT = 4  /* only from shoal_undo */
};
/*
 * One difference between two states of a tree. A rename appears as a removal and an addition. The contents of an added
 * or removed directory are not listed.
 */
struct shoal_change {
  const char* path; /* relative to the compared path; "" for that path itself */
  int kind;         /* SHOAL_ADDED ... */
  uint32_t type;    /* S_IFREG, S_IFDIR ... */
};
typedef int (*shoal_each_change)(void* argument, const struct shoal_change* change);
/*
 * Calls `each` for every difference below `directory` between the snapshots `from` and `to`. NULL in place of a
 * snapshot's name means the live tree. A directory is reported before its contents.
 */
int shoal_diff_snapshots(shoal_fs* fs, const char* directory, const char* from, const char* to, shoal_each_change each,
                         void* argument);

#define SHOAL_DRY_RUN 1 /* a flag of shoal_restore and shoal_undo: nothing is changed */
/* What shoal_restore or shoal_undo has done, or would do in a dry run. */
struct shoal_reverted {
  const char* snapshot; /* name of the snapshot that was restored from */
  const char* backup;   /* snapshot taken beforehand; restore it to reverse the call. "" if nothing was changed */
  uint64_t changes, conflicts;
};
/*
 * Restores `path`, which need not exist, to its state in a snapshot; what was added below it since is removed. `each`,
 * unless NULL, is first called for every change that will be reverted. If it returns nonzero, the call fails with
 * ECANCELED and changes nothing. Fails with ENOENT if the snapshot lacks the path. What can't be restored stays as it
 * is, and the first error is returned (file_system.h lists the cases). The result survives a power cut once this
 * returns.
 */
struct shoal_reverted* shoal_restore(shoal_fs* fs, const char* path, const char* snapshot, int flags,
                                     shoal_each_change each, void* argument);
/*
 * Reverts what the user `uid` has changed below a directory since `since_ns`, using the last snapshot before that time.
 * Files that also hold older work, or that of others, are left alone and reported as conflicts. Fails with ENOENT if no
 * snapshot is old enough. Otherwise works like shoal_restore.
 */
struct shoal_reverted* shoal_undo(shoal_fs* fs, const char* directory, uid_t uid, int64_t since_ns, int flags,
                                  shoal_each_change each, void* argument);

/* The result of one call of shoal_mirror. */
struct shoal_mirrored {
  const char* snapshot; /* name of the snapshot that both clusters now have */
  int64_t created_ns;   /* when the source's snapshot was taken */
  uint64_t files;       /* files created, changed or removed in the target */
  uint64_t bytes;       /* bytes sent */
};
/*
 * Makes `target` in the cluster `other` equal to a new snapshot of `directory`, verifies it, and takes a snapshot
 * there. Sends only what has changed since the last call, and resumes a call that was interrupted. The first time,
 * `target` must be empty or missing (else ENOTEMPTY).
 */
struct shoal_mirrored* shoal_mirror(shoal_fs* fs, const char* directory, shoal_fs* other, const char* target);

/*
 * Turns the recording of changes below a directory on or off; turning it off deletes the records. Records expire after
 * `keep_seconds`, and the oldest expire sooner if all together exceed `max_bytes`. Pass -1 and SHOAL_UNCHANGED to keep
 * the current limits, which are initially seven days and 1 GiB.
 */
int shoal_set_change_feed(shoal_fs* fs, const char* directory, int on, int64_t keep_seconds, uint64_t max_bytes);
/* The settings and the size of a directory's change feed. */
struct shoal_change_feed {
  const char* directory; /* from the root of the cluster */
  int64_t keep_seconds;
  uint64_t max_bytes;
  uint64_t records, bytes;   /* how much the feed holds now */
  int64_t complete_since_ns; /* earlier changes have expired, or were not recorded */
};
/* Returns the nearest change feed at or above `path`, which need not exist. Fails with ENODATA if there is none. */
struct shoal_change_feed* shoal_get_change_feed(shoal_fs* fs, const char* path);

/*
 * Options of shoal_follow_changes. A field that is 0 or NULL counts as not set. With neither `cursor` nor `since_ns`,
 * only the changes from now on are delivered.
 */
struct shoal_follow_options {
  const char* cursor; /* resume at this cursor, from an earlier event or position for the same path */
  int64_t since_ns;   /* without a cursor: start with the changes from this time on; 1 gives all that are kept */
  int only_uid;       /* if nonzero, deliver only the changes made by `uid` */
  uint32_t uid;
  uint64_t reserved[5];
};
/*
 * Starts following the changes at and below `path`. Requires the same rights as turning its feed on. `options` may be
 * NULL. Fails with ENODATA if no feed is on there, EINVAL if the cursor is malformed, or ESTALE if changes are missing
 * (see shoal_next_change). Only one thread at a time may use the result. After shoal_disconnect the result delivers no
 * more changes, but must still be closed.
 */
shoal_feed* shoal_follow_changes(shoal_fs* fs, const char* path, const struct shoal_follow_options* options);
int shoal_close_feed(shoal_feed* feed);

/* The kinds of events. Later versions may add kinds: if an event's kind is unknown to you, rescan its path. */
enum {
  SHOAL_EVENT_CREATED = 1,   /* a new file, directory or other inode, which is empty */
  SHOAL_EVENT_LINKED = 2,    /* another name for an inode that already has content: link(2), or an undelete */
  SHOAL_EVENT_REMOVED = 3,   /* a name was removed, or replaced by the rename that is the next event */
  SHOAL_EVENT_RENAMED = 4,   /* moved from `old_path` to `path`, with everything below it */
  SHOAL_EVENT_EXCHANGED = 5, /* `path` and `old_path` have changed places; `inode` is at `path` now */
  SHOAL_EVENT_MOVED_IN = 6,  /* moved in from outside, replacing any old entry; its contents get no events */
  SHOAL_EVENT_MOVED_OUT = 7,
  SHOAL_EVENT_MODIFIED = 8,    /* a client has begun to change the content; more writes may follow without an event */
  SHOAL_EVENT_CLOSED = 9,      /* the client has finished changing the content */
  SHOAL_EVENT_ATTRIBUTES = 10, /* mode, owner, times, ACLs, flags or extended attributes */
  SHOAL_EVENT_HIDDEN = 11,     /* one or more changes in directories that the reader may not list */
  SHOAL_EVENT_ABANDONED = 12   /* in the place of CLOSED: the client has died or was cut off */
};
/* One change from a feed. An event of the kind SHOAL_EVENT_HIDDEN has only its kind, time and cursor. */
struct shoal_event {
  int kind;              /* SHOAL_EVENT_CREATED ... */
  uint32_t type;         /* S_IFREG, S_IFDIR ...; 0 for a hidden event */
  const char* kind_name; /* "created", "moved-in" ... */
  int64_t time_ns;
  const char* path;     /* path at the time, relative to the followed path ("" for that itself); NULL if unknown */
  const char* old_path; /* the path before a rename or exchange; otherwise NULL */
  uint64_t inode;
  const char* cursor; /* the feed position just after this change */
  const char* key;    /* name of the key that the changing client used; "" for the cluster's key */
  const char* host;   /* host of the client that made the change */
  uint32_t uid;       /* who made the change; (uint32_t)-1: not known */
};
/*
 * Returns 1 and sets `*event` to the next change, which is valid until the next call of this function. Returns 0 if all
 * changes made before this call have been delivered, and no other arrives within `wait_ms`; -1 waits for ever. Unless
 * the call returns 1, `*event` is NULL. A call that is cancelled (shoal_watch_calls) consumes no change.
 *
 * No change is skipped silently: the call fails with ESTALE if some changes have expired, the feed was turned off, its
 * directory was removed, or the metadata was restored from a backup. The program must then follow again without a
 * cursor, and after that rescan the tree.
 */
int shoal_next_change(shoal_feed* feed, int64_t wait_ms, const struct shoal_event** event);
/* A reader's position in a change feed. */
struct shoal_feed_position {
  const char* cursor; /* the position after the last change from shoal_next_change; short, plain ASCII */
  uint64_t pending;   /* changes already fetched but not yet delivered; when 0, it is a good time to save the cursor */
  int64_t complete_since_ns; /* earlier changes had expired, or were not recorded, when the feed was opened */
};
/* Returns the reader's position in the feed. The result is valid until the next call of this function. */
const struct shoal_feed_position* shoal_tell_feed(shoal_feed* feed);

/* ---- the whole file system ---- */

/* The cluster's space in bytes of file data, assuming `copies` replicas of each byte, as new files get. */
struct shoal_statfs {
  uint64_t capacity_bytes;
  uint64_t free_bytes;
  uint64_t files;
  uint32_t copies;
  uint32_t reserved0;
  uint64_t reserved[4];
};
int shoal_statfs(shoal_fs* fs, struct shoal_statfs* into);
/* Works like shoal_statfs, but limits the figures to what the quotas at and above `path` allow. */
int shoal_statfs_at(shoal_fs* fs, const char* path, struct shoal_statfs* into);
/*
 * Makes durable against a power cut all that this client has written, and all that the cluster has acknowledged to any
 * client.
 */
int shoal_sync(shoal_fs* fs);

#ifdef __cplusplus
}
#endif

#endif
