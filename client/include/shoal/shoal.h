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
 * Functions do what the POSIX calls of their names do. They fail with -1 or NULL and errno; shoal_error() says more.
 * While no server answers, they wait and repeat themselves (each change is done exactly once) up to the option
 * "timeout", then fail with ETIMEDOUT. Paths are bytes, from the option "root" on; links are followed as in POSIX.
 *
 * Any thread may call any function, several at once also with the same object, but for those that end it.
 * After fork() the objects belong to the parent. In the child every call with them fails at once with ENOTCONN: it
 * connects anew, and leaves them alone.
 *
 * Written bytes are gathered in this process for at most a second. They are lost with it until shoal_flush, _fsync,
 * _fdatasync or _close (but see the option "flush_on_close") has returned, and survive a power cut of the whole cluster
 * after _fsync, _fdatasync or _sync.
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

/* Of the last call of this thread that failed, until the next one does: a line for people ("" if none has). */
const char* shoal_error(void);
/* Shoal's finer name for it: "NOT_FOUND", "NOT_ENOUGH_SERVERS", "CORRUPT" ... */
const char* shoal_error_name(void);
/* Whether the same call may succeed later, unchanged. */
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
 *   write_memory  bytes that are gathered at most (half as much again while a file is stuck); default 64 MiB
 *   read_ahead    bytes that are fetched ahead for each sequential reader; default 4 MiB, 0: none
 *   cache         a directory of this machine that keeps what is read; one connection at a time can use it
 *   cache_size    bytes that the cache may take there; at least 16 MiB
 *   uid, gid      on whose behalf files are used; default: this process's effective ids and groups
 *   groups        supplementary groups: numbers and commas
 *   flush_on_close  default 1. With 0 shoal_close does not wait for the chunkservers, as on a mount: for many small
 *                 files. Their bytes are lost with this process until shoal_sync or shoal_disconnect has returned,
 *                 which also report the first error of such files
 *   atime         default 0. With 1 reading or copying a file updates its access time, as relatime does on a mount
 */
int shoal_options_set(shoal_options* options, const char* name, const char* value);
void shoal_options_free(shoal_options* options);

/*
 * NULL as options: the configured cluster. Waits for a metaserver up to "timeout"; EINVAL at once if nobody knows a
 * host of that name.
 */
shoal_fs* shoal_connect(const shoal_options* options);
/*
 * Writes out everything, ends the session, and frees `fs`, also when it fails. Files that are still open can then only
 * be closed.
 */
int shoal_disconnect(shoal_fs* fs);
/* The name of the cluster, which no other has. It lives as long as `fs`. */
const char* shoal_cluster(const shoal_fs* fs);

/*
 * Another root or identity on the same connection and in the same session: of the options, "root" (a path of `fs`),
 * "uid", "gid", "groups", "flush_on_close" and "atime" count, others give EINVAL; what is not set is as with `fs`. It
 * is ended by shoal_disconnect as any other, before or after `fs`: the connection ends with the last of them.
 */
shoal_fs* shoal_share(shoal_fs* fs, const shoal_options* options);

/* ---- calls that take long ---- */

/* What the call under way has done so far; what it does not count is 0. Only the library makes these. */
struct shoal_progress {
  uint64_t files; /* copied or removed: files, directories and links */
  uint64_t bytes; /* copied */
  uint64_t reserved[6];
};
/*
 * While a call of this thread takes longer than a tenth of a second, `watch` is called on this thread, about ten times
 * a second. If it does not return 0, the call is given up at once with ECANCELED; what it was doing may still be done.
 * It may call this library, though not end what the call uses, and nobody watches its own calls: they wait as long as
 * they do for anybody. NULL: nobody watches.
 */
typedef int (*shoal_watch)(void* argument, const struct shoal_progress* progress);
void shoal_watch_calls(shoal_watch watch, void* argument);

/* ---- files ---- */

/*
 * Of open(2)'s flags: O_RDONLY, O_WRONLY or O_RDWR, and with one of the latter two O_CREAT, O_EXCL, O_TRUNC, O_APPEND;
 * O_CLOEXEC changes nothing, others give EINVAL. A new file has exactly the permissions of `mode`.
 */
shoal_file* shoal_open(shoal_fs* fs, const char* path, int flags, mode_t mode);
/* Writes out what was written, and frees `file`, also when it fails. */
int shoal_close(shoal_file* file);

/* Fewer bytes than `size` only at the end of the file. */
ssize_t shoal_pread(shoal_file* file, void* buffer, size_t size, off_t offset);
/* All of them, or -1. With O_APPEND they go to the end instead, and up to 16 MiB stay in one piece. */
ssize_t shoal_pwrite(shoal_file* file, const void* buffer, size_t size, off_t offset);
/*
 * Puts a record of up to 16 MiB at the end, whoever else appends anywhere, and gives the offset at which it begins.
 * Then others see it, and it survives the death of any process. A record is part of the file as a whole, once, or not
 * at all, whatever process or server dies meanwhile; a power cut of the whole cluster may take what no shoal_fsync has
 * covered. After an error it is not there; only after ETIMEDOUT and ECANCELED it may be. Each call waits for the
 * servers. Many small pieces of which the last may be lost, as of a log, are faster with shoal_pwrite and O_APPEND.
 */
off_t shoal_append(shoal_file* file, const void* buffer, size_t size);

/*
 * The same without waiting: `done` gets the result, or -1 and an errno. It runs on a thread of the library and must
 * wait for nothing, least of all for this library. The buffer stays as it is until then. 0: it was begun.
 */
typedef void (*shoal_done)(void* argument, ssize_t result, int error);
int shoal_pread_async(shoal_file* file, void* buffer, size_t size, off_t offset, shoal_done done, void* argument);
int shoal_pwrite_async(shoal_file* file, const void* buffer, size_t size, off_t offset, shoal_done done,
                       void* argument);
int shoal_fsync_async(shoal_file* file, shoal_done done, void* argument); /* the result is 0 */

/* Everything written is at the servers, and others see it. */
int shoal_flush(shoal_file* file);
int shoal_fsync(shoal_file* file);
int shoal_fdatasync(shoal_file* file);
int shoal_ftruncate(shoal_file* file, off_t size);
/* `mode` as in fallocate(2): 0, FALLOC_FL_KEEP_SIZE, _PUNCH_HOLE | _KEEP_SIZE, _ZERO_RANGE, or that | _KEEP_SIZE. */
int shoal_fallocate(shoal_file* file, int mode, off_t offset, off_t size);
/* Where data, or a hole, begins at or after `offset`; ENXIO as with lseek(2)'s SEEK_DATA and SEEK_HOLE. */
off_t shoal_seek_data(shoal_file* file, off_t offset);
off_t shoal_seek_hole(shoal_file* file, off_t offset);
/* Copies between files of one `fs`, or within one; the bytes pass from server to server. Fewer only at the end. */
ssize_t shoal_copy_range(shoal_file* from, off_t from_offset, shoal_file* to, off_t to_offset, size_t size);

/*
 * Locks a range of the file for this shoal_file, against all others and against fcntl(2)'s locks of mounts. `type`:
 * F_RDLCK, F_WRLCK, F_UNLCK; `size` 0: to the end, wherever that will be. If somebody else has a lock there, it waits,
 * or fails with EAGAIN if `wait` is 0. shoal_close gives the locks up.
 */
int shoal_lock(shoal_file* file, int type, off_t offset, off_t size, int wait);
/* flock(2): LOCK_SH, LOCK_EX, LOCK_UN, each also | LOCK_NB. */
int shoal_flock(shoal_file* file, int operation);

/* ---- attributes ---- */

/* What stat(2) tells. Times are nanoseconds since 1970. */
struct shoal_stat {
  uint64_t inode;
  uint64_t size;      /* bytes */
  uint64_t allocated; /* bytes of data that are stored, not counting copies */
  int64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
  uint32_t mode; /* as st_mode: type and permissions */
  uint32_t nlink;
  uint32_t uid, gid;
  uint32_t copies; /* how often each chunk is stored */
  uint32_t reserved0;
  uint64_t reserved[6];
};
int shoal_stat(shoal_fs* fs, const char* path, struct shoal_stat* into);
int shoal_lstat(shoal_fs* fs, const char* path, struct shoal_stat* into);
int shoal_fstat(shoal_file* file, struct shoal_stat* into);

int shoal_truncate(shoal_fs* fs, const char* path, off_t size);
int shoal_chmod(shoal_fs* fs, const char* path, mode_t mode);
int shoal_chown(shoal_fs* fs, const char* path, uid_t uid, gid_t gid); /* -1: stays */
/* Two times, of access and modification, as utimensat(2) has them: NULL, UTIME_NOW, UTIME_OMIT. */
int shoal_utimens(shoal_fs* fs, const char* path, const struct timespec* times);

ssize_t shoal_getxattr(shoal_fs* fs, const char* path, const char* name, void* value, size_t size);
int shoal_setxattr(shoal_fs* fs, const char* path, const char* name, const void* value, size_t size);
ssize_t shoal_listxattr(shoal_fs* fs, const char* path, char* list, size_t size);
int shoal_removexattr(shoal_fs* fs, const char* path, const char* name);
/* `flags`: 0, XATTR_CREATE (EEXIST if it exists) or XATTR_REPLACE (ENODATA if it does not). */
int shoal_setxattr_flags(shoal_fs* fs, const char* path, const char* name, const void* value, size_t size, int flags);

/*
 * The POSIX ACL as text, an entry a line: "user::rw-", "user:1000:r--", "group::r--", "group:100:r--", "mask::r--",
 * "other::---". Ids are numbers. `is_default`: what a directory gives to what is made in it; "" if there is none.
 * Gives the length, without the NUL that ends it; ERANGE if it does not fit; `size` 0: only the length.
 */
ssize_t shoal_getacl(shoal_fs* fs, const char* path, int is_default, char* text, size_t size);
/* Entries may be separated by commas, too. "" takes the default ACL away, or leaves only the permissions. */
int shoal_setacl(shoal_fs* fs, const char* path, int is_default, const char* text);

/* How often each chunk is stored: of a file, or of what is made in a directory from now on. It is copied meanwhile. */
int shoal_set_copies(shoal_fs* fs, const char* path, unsigned copies);

/*
 * Where a part of a file is, for schedulers that bring work to data. The servers come in no order; those that are away
 * are left out, so there may be none, as in a hole. Only the library makes these.
 */
struct shoal_location {
  uint64_t offset;
  uint64_t size;
  const char* const* hosts;     /* names of their machines, and NULL */
  const char* const* addresses; /* "HOST:PORT" of the same servers, and NULL */
  const char* const* racks;     /* "" where none is known, and NULL */
  uint64_t reserved[3];
};
/* Of `size` bytes from `offset` on, as far as the file goes. Ranges follow each other without a gap. */
shoal_locations* shoal_locate(shoal_fs* fs, const char* path, off_t offset, off_t size);
/* The ranges by number, from 0 on; NULL: there are no more. It lives as long as `locations`. */
const struct shoal_location* shoal_location_at(const shoal_locations* locations, size_t number);
void shoal_locations_free(shoal_locations* locations);

/* ---- names ---- */

int shoal_mkdir(shoal_fs* fs, const char* path, mode_t mode);
/* With all that is missing above it; no error if it exists. */
int shoal_mkdirs(shoal_fs* fs, const char* path, mode_t mode);
int shoal_remove(shoal_fs* fs, const char* path); /* a file, a link, or an empty directory */
int shoal_unlink(shoal_fs* fs, const char* path); /* EISDIR for a directory */
int shoal_rmdir(shoal_fs* fs, const char* path);  /* ENOTDIR for anything else, ENOTEMPTY */
/*
 * Whatever it is, with all that is below it; the servers do it by themselves. What can't be removed stays, the rest
 * goes, and the first error is given.
 */
int shoal_remove_tree(shoal_fs* fs, const char* path);
/*
 * A file, a link, or a directory with all that is below it, with modes, times, links, holes, attributes, ACLs and, for
 * root, owners. The bytes pass from server to server. An existing file is replaced when the copy is whole; a directory
 * must not exist. What can't be copied is left out, and the first error is given.
 */
int shoal_copy_tree(shoal_fs* fs, const char* from, const char* to);
int shoal_rename(shoal_fs* fs, const char* from, const char* to);
int shoal_rename_noreplace(shoal_fs* fs, const char* from, const char* to); /* EEXIST if `to` exists */
/*
 * Renames; or, where a quota forbids that (EXDEV), copies, and removes the source once the copy is whole and durable.
 * If the copy fails, or the source changes during it (EBUSY), nothing is moved. What changes later, or can't be
 * removed, stays at the source beside its copy, and the call fails too.
 */
int shoal_move(shoal_fs* fs, const char* from, const char* to, int replace);
int shoal_link(shoal_fs* fs, const char* existing, const char* path);
int shoal_symlink(shoal_fs* fs, const char* target, const char* path);
ssize_t shoal_readlink(shoal_fs* fs, const char* path, char* buffer, size_t size);

/* One name of a directory. Only the library makes these. */
struct shoal_dirent {
  const char* name;
  struct shoal_stat stat;
};
/* It is read part by part: however many names it has, that takes no more memory. */
shoal_dir* shoal_opendir(shoal_fs* fs, const char* path);
/*
 * The next name, but never "." and ".."; it lives until the next call. NULL: the end, or an error, which sets errno (so
 * set that to 0 before).
 */
const struct shoal_dirent* shoal_readdir(shoal_dir* dir);
int shoal_closedir(shoal_dir* dir);

/* ---- trash, quotas, clones, snapshots and change feeds ---- */

/*
 * Changing a directory's settings or snapshots needs the cluster's key or one that manages, and is for its owner or the
 * superuser (EACCES, EPERM). Such a change survives a power cut when the call returns. EOPNOTSUPP: a server is too old.
 *
 * Structs with `reserved` are the program's, which sets that to 0 in those that it passes in. Only the library makes
 * the others, and later versions may add fields at their ends.
 *
 * A callback `each` runs on the calling thread, and returns 0 to go on. What it gets lives until it returns.
 */

/* Frees a struct that a function of this section has returned, unless it is const, with its texts. NULL is fine. */
void shoal_free(void* result);

/*
 * Whether names that are removed below a directory are kept, and how long; -1: as before, at first seven days. What is
 * in the trash stays until it expires, also when the trash is turned off.
 */
int shoal_set_trash(shoal_fs* fs, const char* directory, int on, int64_t keep_seconds);
/* The setting that holds for a path. */
struct shoal_trash {
  const char* directory; /* that has the setting, from the root of the cluster; "" if none has */
  int64_t keep_seconds;
  uint64_t names, bytes; /* in its trash */
  int on;
};
struct shoal_trash* shoal_get_trash(shoal_fs* fs, const char* path);

/* One removed name. */
struct shoal_trash_entry {
  const char* path; /* relative to the directory that is listed */
  struct shoal_stat stat;
  int64_t removed_ns, expires_ns;
  uint32_t removed_by;
  int replaced;          /* by a rename */
  int directory_removed; /* its directory is in the trash, too */
};
typedef int (*shoal_each_trash_entry)(void* argument, const struct shoal_trash_entry* entry);
/* Every name in the trash below a directory. */
int shoal_list_trash(shoal_fs* fs, const char* directory, shoal_each_trash_entry each, void* argument);
/* Deletes those for good. Gives how many names; EACCES if some had to stay. */
int64_t shoal_empty_trash(shoal_fs* fs, const char* directory);

/* What is 0 or NULL is not given. */
struct shoal_undelete_options {
  const char* to; /* another path for it */
  /* Only what was removed between these. Without the first: the last run of removals with no pause of five seconds. */
  int64_t since_ns, before_ns;
  uint64_t reserved[5];
};
/* What shoal_undelete has done. */
struct shoal_undeleted {
  uint64_t names, bytes; /* that are back */
  uint64_t earlier;      /* names that stay in the trash, because they were removed before those */
  uint64_t taken;        /* names that stay, because another file has them */
  uint64_t reserved[4];
};
/*
 * Brings back what was last removed at this path, with what was removed below it at the same time and the removed
 * directories above it. For an existing directory: what was last removed below it. Nothing is replaced. ENOENT: the
 * trash has nothing there. EEXIST: other files have all the names. `options` and `into` may be NULL.
 */
int shoal_undelete(shoal_fs* fs, const char* path, const struct shoal_undelete_options* options,
                   struct shoal_undeleted* into);

#define SHOAL_UNLIMITED UINT64_MAX       /* as a limit: usage is only counted */
#define SHOAL_UNCHANGED (UINT64_MAX - 1) /* when a limit is set: it stays */
/*
 * Limits what is below a directory, and returns when the usage is counted. Beyond a limit, calls fail with EDQUOT.
 * Renaming a directory into or out of a quota gives EXDEV, as does bringing a hard link in from outside.
 */
int shoal_set_quota(shoal_fs* fs, const char* directory, uint64_t max_bytes, uint64_t max_files);
int shoal_remove_quota(shoal_fs* fs, const char* directory); /* fine if it has none */
/* A quota and its usage, without the directory itself, trash and snapshots. */
struct shoal_quota {
  const char* directory; /* from the root of the cluster */
  uint64_t inode;        /* of that */
  uint64_t max_bytes, max_files;
  uint64_t bytes; /* the sizes of the regular files */
  uint64_t files; /* of all types */
  uint64_t directories;
  int64_t full_in_seconds; /* at the recent rate; -1: the usage is not growing */
};
/* The nearest quota over a path. ENODATA: there is none. EBUSY: its usage is still being counted. */
struct shoal_quota* shoal_get_quota(shoal_fs* fs, const char* path);

/*
 * As shoal_copy_tree, but the copy shares the data until either is written, and `to` must not exist. Each file is of
 * one instant; for a whole tree of one instant, clone a snapshot. The clone survives a power cut when this returns.
 */
int shoal_clone(shoal_fs* fs, const char* from, const char* to);

/* A state of a directory, readable as .snapshots/NAME in it and in each directory below. */
struct shoal_snapshot {
  const char* name;
  int64_t created_ns;
  uint64_t bytes; /* of data that was replaced or removed before the next snapshot, not counting copies */
  int inherited;  /* it was taken of a directory above */
  int scheduled;
};
/* Of the directory as it is now, over all clients. `name` NULL: one is made of the time. */
struct shoal_snapshot* shoal_create_snapshot(shoal_fs* fs, const char* directory, const char* name);
/* These two take the directory of which the snapshot was taken. */
int shoal_delete_snapshot(shoal_fs* fs, const char* directory, const char* name);
int shoal_rename_snapshot(shoal_fs* fs, const char* directory, const char* name, const char* new_name);
typedef int (*shoal_each_snapshot)(void* argument, const struct shoal_snapshot* snapshot);
/* Those that contain the directory, the oldest first. */
int shoal_list_snapshots(shoal_fs* fs, const char* directory, shoal_each_snapshot each, void* argument);

/* How often the servers take a snapshot, and how long they keep each. */
struct shoal_schedule {
  int64_t every_seconds; /* 0: never */
  int64_t keep_seconds;
  uint64_t reserved[6];
};
int shoal_set_snapshot_schedule(shoal_fs* fs, const char* directory, const struct shoal_schedule* schedule);
int shoal_get_snapshot_schedule(shoal_fs* fs, const char* directory, struct shoal_schedule* into); /* its own */

enum {
  SHOAL_ADDED = 1,
  SHOAL_REMOVED = 2,
  SHOAL_MODIFIED = 3, /* content or attributes; of a directory, not its names or times */
  SHOAL_CONFLICT = 4  /* only from shoal_undo */
};
/* One difference. A rename is a removal and an addition. What is below an added or removed directory is not listed. */
struct shoal_change {
  const char* path; /* relative; "": the top itself */
  int kind;         /* SHOAL_ADDED ... */
  uint32_t type;    /* S_IFREG, S_IFDIR ... */
};
typedef int (*shoal_each_change)(void* argument, const struct shoal_change* change);
/* What differs below a directory; a directory comes before what is in it. NULL as a name means the live tree. */
int shoal_diff_snapshots(shoal_fs* fs, const char* directory, const char* from, const char* to, shoal_each_change each,
                         void* argument);

#define SHOAL_DRY_RUN 1 /* a flag of shoal_restore and shoal_undo: nothing is changed */
/* What they have done, or would do. */
struct shoal_reverted {
  const char* snapshot; /* that was used */
  const char* backup;   /* a snapshot taken first: restoring it reverses this. "" if nothing was changed */
  uint64_t changes, conflicts;
};
/*
 * Makes a path, which need not exist, what it was in a snapshot: what was added below it is removed. `each`, unless
 * NULL, first hears of every change that will be reverted; if it stops the call, that fails with ECANCELED, and nothing
 * is changed. ENOENT: the snapshot lacks the path. What can't be restored stays, and the first error is given
 * (file_system.h has the cases). The result survives a power cut when this returns.
 */
struct shoal_reverted* shoal_restore(shoal_fs* fs, const char* path, const char* snapshot, int flags,
                                     shoal_each_change each, void* argument);
/*
 * The same for what one user has changed below a directory since a time, from the last snapshot before that time. What
 * others have changed too stays, and is a conflict. ENOENT: no snapshot is old enough.
 */
struct shoal_reverted* shoal_undo(shoal_fs* fs, const char* directory, uid_t uid, int64_t since_ns, int flags,
                                  shoal_each_change each, void* argument);

/* One round of mirroring. */
struct shoal_mirrored {
  const char* snapshot; /* that both sides have now */
  int64_t created_ns;   /* of the source's */
  uint64_t files;       /* made, changed or removed */
  uint64_t bytes;       /* sent */
};
/*
 * Makes a directory of another cluster equal to a new snapshot of `directory`, verifies it, and takes a snapshot there.
 * It sends what has changed since the last round, and resumes one that was interrupted. At the first round the target
 * must be empty or missing (ENOTEMPTY).
 */
struct shoal_mirrored* shoal_mirror(shoal_fs* fs, const char* directory, shoal_fs* other, const char* target);

/*
 * Whether the changes below a directory are recorded. Records expire after `keep_seconds`, and the oldest when all take
 * more than `max_bytes`; -1 and SHOAL_UNCHANGED: as before, at first seven days and 1 GiB. Turning it off deletes them.
 */
int shoal_set_change_feed(shoal_fs* fs, const char* directory, int on, int64_t keep_seconds, uint64_t max_bytes);
/* A directory's feed. */
struct shoal_change_feed {
  const char* directory; /* from the root of the cluster */
  int64_t keep_seconds;
  uint64_t max_bytes;
  uint64_t records, bytes;   /* that it has now */
  int64_t complete_since_ns; /* earlier changes have expired, or were not recorded */
};
/* The nearest feed over a path, which need not exist. ENODATA: there is none. */
struct shoal_change_feed* shoal_get_change_feed(shoal_fs* fs, const char* path);

/* What is 0 or NULL is not given. With neither `cursor` nor `since_ns`: the changes from now on. */
struct shoal_follow_options {
  const char* cursor; /* of an event or a position, for the same path */
  int64_t since_ns;   /* without a cursor: the first change that is kept from this time on; 1: all that are kept */
  int only_uid;       /* only the changes of `uid` */
  uint32_t uid;
  uint64_t reserved[5];
};
/*
 * Follows the changes at and below a path, which takes the same rights as turning its feed on. `options` may be NULL.
 * ENODATA: no feed is on there. EINVAL: the text is no cursor. ESTALE: as in shoal_next_change. One thread at a time
 * may use the result. After shoal_disconnect it gets no further changes, and must still be closed.
 */
shoal_feed* shoal_follow_changes(shoal_fs* fs, const char* path, const struct shoal_follow_options* options);
int shoal_close_feed(shoal_feed* feed);

/* Later versions may add kinds: rescan the path for one that you don't know. */
enum {
  SHOAL_EVENT_CREATED = 1,   /* a new file, directory or other inode, which is empty */
  SHOAL_EVENT_LINKED = 2,    /* a further name for one that has content already: link(2), or an undelete */
  SHOAL_EVENT_REMOVED = 3,   /* a name; also one that the next change, a rename, has replaced */
  SHOAL_EVENT_RENAMED = 4,   /* from `old_path`, with all below it */
  SHOAL_EVENT_EXCHANGED = 5, /* `path` and `old_path` have changed places; `inode` is at `path` now */
  SHOAL_EVENT_MOVED_IN = 6,  /* from outside, in the place of what had the name; what is below it gets no events */
  SHOAL_EVENT_MOVED_OUT = 7,
  SHOAL_EVENT_MODIFIED = 8,    /* a client has begun to change the content; more writes may follow without an event */
  SHOAL_EVENT_CLOSED = 9,      /* it has finished, or died */
  SHOAL_EVENT_ATTRIBUTES = 10, /* mode, owner, times, ACLs, flags or extended attributes */
  SHOAL_EVENT_HIDDEN = 11      /* one or more changes in directories that the reader may not list */
};
/* One change. A hidden one has only its kind, time and cursor. */
struct shoal_event {
  int kind;              /* SHOAL_EVENT_CREATED ... */
  uint32_t type;         /* S_IFREG, S_IFDIR ...; 0: hidden */
  const char* kind_name; /* "created", "moved-in" ... */
  int64_t time_ns;
  const char* path;     /* as it was then, relative to what is followed; "": that itself; NULL: not known */
  const char* old_path; /* NULL, unless it was renamed or exchanged */
  uint64_t inode;
  const char* cursor; /* the place behind this change */
  const char* key;    /* the name of the client's key; "": the cluster's key */
  const char* host;   /* the client's */
  uint32_t uid;       /* who made the change; (uint32_t)-1: not known */
};
/*
 * Gives 1, and in `*event` the next change, which lives until the next call of this function. Gives 0 if all changes
 * that were made before this call have been given, and no other has come within `wait_ms`; -1 waits without end. Unless
 * it gives 1, `*event` is NULL. A call that was given up (shoal_watch_calls) has taken no change.
 *
 * No change is left out silently: ESTALE if some have expired, if the feed was turned off, its directory removed, or
 * the metadata restored. The program must then follow anew without a cursor, and after that rescan.
 */
int shoal_next_change(shoal_feed* feed, int64_t wait_ms, const struct shoal_event** event);
/* Where the reader of a feed is. */
struct shoal_feed_position {
  const char* cursor; /* the place behind what shoal_next_change has given; short, and plain ASCII */
  uint64_t pending;   /* changes that it can give without asking the cluster; at 0 is a good time to save the cursor */
  int64_t complete_since_ns; /* earlier changes had expired, or were not recorded, when the feed was opened */
};
/* It lives until the next call of this function. */
const struct shoal_feed_position* shoal_tell_feed(shoal_feed* feed);

/* ---- the whole ---- */

/* Space as a writer has it, at the number of copies that new files get. */
struct shoal_statfs {
  uint64_t capacity_bytes;
  uint64_t free_bytes;
  uint64_t files;
  uint32_t copies;
  uint32_t reserved0;
  uint64_t reserved[4];
};
int shoal_statfs(shoal_fs* fs, struct shoal_statfs* into);
/* The same, as far as the quotas over a path allow. */
int shoal_statfs_at(shoal_fs* fs, const char* path, struct shoal_statfs* into);
/* All that was written here, and all that the cluster has acknowledged to anyone, survives a power cut. */
int shoal_sync(shoal_fs* fs);

#ifdef __cplusplus
}
#endif

#endif
