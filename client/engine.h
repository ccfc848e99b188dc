// Engine: libshoal's core. The inode-level client of one cluster, used by the FUSE mount and by the public API.
#pragma once

#include <fcntl.h>

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"
#include "client/base/options.h"
#include "client/journal/journaled.h"
#include "client/state/lookups.h"
#include "common/base/buffer.h"
#include "common/base/event_loop.h"
#include "common/base/limits.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/cluster/posix_rules.h"
#include "common/proto/areas.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::pb {
class ClusterStatusResponse;
class FsckRequest;
class FsckResponse;
class GetExtentsResponse;
class RemoveTreeRequest;
class RemoveTreeResponse;
class ScrubRequest;
class ScrubResponse;
class ListServersResponse;
class SetCopiesRequest;
class SetCopiesResponse;
class SetModeRequest;
class SetModeResponse;
class StatPathResponse;
}  // namespace shoal::pb

namespace shoal::client {

class AccessTimes;
class Caches;
class EngineImpl;
class LockFence;
struct CacheReport;
struct CacheRequest;
struct InodeState;
struct ReadAhead;

// An open file: made by Open and Create, given back by Release. Belongs to the caller, lives on the engine's loop; must
// not be destroyed otherwise.
class Handle {
 public:
  InodeId inode() const { return inode_; }
  int flags() const { return flags_; }  // open(2)'s
  bool writes() const { return (flags_ & O_ACCMODE) != O_RDONLY; }
  bool executes() const { return (flags_ & kOpenToExecute) != 0; }
  const Cred& cred() const { return cred_; }  // of the opener: data is written on its behalf
  const std::shared_ptr<InodeState>& state() const { return state_; }
  uint64_t number() const { return number_; }  // among the file's handles (LockUsers)
  uint64_t id() const { return id_; }  // with a journal: never 0, never used again, and the same in all successors
  // Reports the write errors since the open once more: the predecessor may have died before it passed one on.
  void RepeatErrors() { errors_seen_ = errors_at_open_; }

 private:
  friend class OpenFiles;  // makes it
  friend class Engine;
  friend class AccessTimes;
  Handle() = default;
  InodeId inode_;
  int flags_ = 0;
  Cred cred_;
  std::shared_ptr<InodeState> state_;
  uint64_t number_ = 0;
  uint64_t id_ = 0;
  uint64_t errors_at_open_ = 0;
  int64_t read_noted_ns_ = 0;
  Journaled<uint64_t> errors_seen_;  // how many of the inode's write errors this handle has reported
  std::shared_ptr<ReadAhead> read_ahead_;

 public:
  ~Handle();
};
using HandlePtr = std::unique_ptr<Handle>;

// What Create and Open give. A plain value.
struct Opened {
  Attr attr;
  HandlePtr handle;
  bool created = false;
};

// What Succeed gives. A plain value.
struct Inheritance {
  struct Lock {
    InodeId inode;
    uint64_t owner = 0;
    bool flock = false;
  };
  std::unordered_map<uint64_t, HandlePtr> handles;  // by id
  std::vector<std::pair<InodeId, bool>> cached;     // what the Caches may have, and whether it is a directory
  std::vector<Lock> locks;                          // who held any
  bool planned = false;                             // the predecessor froze
};

// The client of one cluster: one session, its connections, the data on its way to the chunkservers.
//
// Owner: the mount or the FileSystem of the public API. Thread: everything is called on the one loop given to it
// (other threads use RunOn), and nothing blocks it. Every reference, pointer and string_view given to a task must live
// until that task ends; names are single components of at most 255 bytes, without NUL and '/'.
//
// Errors: what the metaserver answered, as codes of common/base/result.h. While no metaserver answers, an operation
// waits and is repeated (mutating ones with the same slot and sequence, so they are done once) until options.timeout,
// then fails with kTimeout.
//
// Durability: namespace operations, when they return, survive the death of any one process, and power loss after Fsync
// of the file or of the directory (FsyncDir), SyncAll, or two seconds. Under exclusive leases they return while the
// metaserver is being told (early.cc): they are lost when this process and the metaserver both die before it has
// executed them (some ms). Written bytes are gathered here for up to options.gather_age and are lost with this process
// until Flush, Fsync, Release or SyncAll has returned; power loss they survive after Fsync or SyncAll. An error of
// writing out that nobody waited for stays on the inode, and each handle that was open reports it once, by Flush, Fsync
// or Release. While servers are away, written bytes are kept and retried without limit; a call that waits for them
// fails after options.timeout.
class Engine {
 public:
  // `loop` and `metrics` outlive the engine.
  Engine(EventLoop& loop, ClientOptions options, Metrics& metrics);
  ~Engine();  // Stop must have been called if Start succeeded
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  // Connects, opens the session and finds the root; waits up to options.timeout.
  Task<Status> Start();
  // Writes out everything, unless the servers take nothing for `timeout`, and closes the session and the connections.
  // Operations under way or begun later fail with kCancelled. The status is the first failure of writing out, or
  // else kUnavailable if the last SyncOwn has failed.
  Task<Status> Stop(Duration timeout = 30s);

  // ---- from one process to the next, with options.journal (docs/internals/mount-handover.md) ----
  // Instead of Start: goes on with the session of an engine that is dead, frozen or abandoned. Its unanswered
  // operations were done when this returns, or never will be. If that is too late, the handles of files that have
  // changed or lost a lock fail with kIo. After an error the engine is stopped, and another may try, unless it is
  // kNotSupported: the journal is incomplete.
  Task<Result<Inheritance>> Succeed();
  // After Succeed, before any operation. Until now the Caches are left alone, and other clients may be waiting.
  void Proceed();
  // Writes out and syncs what was written until now, so that Freeze has little to do. Errors: as SyncAll, kTimeout.
  Task<Status> WriteOut(Duration timeout);
  // Writes out, and then Abandon. No operation but Release may be under way. After an error (kTimeout, kTooLarge) the
  // engine goes on.
  Task<Status> Freeze(Duration timeout);
  // Leaves session and journal as a crash would. Only Stop may follow, and handles may simply be destroyed.
  void Abandon();

  // Tells who caches above this engine what is to be dropped (client/state/leases.h). Before Start; it outlives Stop.
  void UseCaches(Caches* caches);
  // Who reads credentials from processes may keep them for a while. So when the metaserver refuses something, `renew`
  // gives those of now, and it is asked once more; null: they are the same. Before Start; outlives Stop.
  using Renew = std::function<Task<std::shared_ptr<const Cred>>(const Cred& refused)>;
  void OnRefused(Renew renew);
  // Gives the directories at which one of the caller's users enters the file system, if not at root(). The permissions
  // above those do not apply to snapshots. It is called after a refusal. Before Start; outlives Stop.
  using FindTops = std::function<Task<std::vector<InodeId>>(const Cred& user)>;
  void UseTops(FindTops find);
  // Whether what was asked at `since` (a value of LeaseClock) and said of the inode, or of a name in it, is still true
  // and may be cached until Caches::Drop.
  uint64_t LeaseClock() const;
  bool HeldSince(InodeId inode, uint64_t since) const;
  // Whether it holds the exclusive lease, so that no other client has opened or read the inode since it got that.
  bool Owns(InodeId inode) const;
  // Whether the names that one user has found in the directory may be given to others. In a snapshot, that needs a
  // GetAttr or Lookup of the last two seconds to have shown that its permissions are still those of then.
  bool MayShareNames(InodeId directory) const;
  // Nothing of it is cached any more.
  void Forgotten(InodeId inode);
  Lookups& lookups();
  // Offset and length of writes that wait for a lease: the kernel may hold a lock on their last page until they are
  // answered.
  std::vector<std::pair<uint64_t, uint64_t>> WaitingWrites(InodeId inode) const;
  // A truncation of it by this client is under way.
  bool Truncates(InodeId inode) const;

  // From now on the cluster's status pages call it so, and no longer options.name.
  void SetName(std::string name);

  InodeId root() const;
  InodeId key_root() const;  // the directory to which the client's key is confined, or the cluster's root
  const std::set<InodeId>& outer_key_roots() const;  // the directories above that one to which other keys are confined
  const ClientOptions& options() const;
  std::shared_ptr<const ClusterKey> current_key() const;  // its file may have been renewed since the start

  // ---- names ----
  // `to_read`: a file will be opened and read, which then needs no more calls.
  // What it says of kSnapshotListName must not be cached.
  Task<Result<Attr>> Lookup(const Cred& cred, InodeId parent, std::string_view name, bool to_read = false);
  // The same from the metaserver, without caching the name: the cache would give it to users whom the metaserver
  // refuses.
  Task<Result<Attr>> Peek(const Cred& cred, InodeId parent, std::string_view name);
  // `umask` does not count where the parent has a default ACL. With O_TMPFILE the file gets no name (`name` is not
  // looked at).
  Task<Result<Opened>> Create(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode, int flags,
                              uint32_t umask = 0);
  Task<Result<Attr>> Mkdir(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode, uint32_t umask = 0);
  Task<Result<Attr>> Mknod(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode, uint64_t rdev,
                           uint32_t umask = 0);
  Task<Result<Attr>> Symlink(const Cred& cred, InodeId parent, std::string_view name, std::string_view target);
  Task<Result<std::string>> Readlink(const Cred& cred, InodeId inode);
  Task<Result<Attr>> Link(const Cred& cred, InodeId inode, InodeId new_parent, std::string_view new_name);
  // Both give the inode that the name was (its attributes: nlink may be 0).
  // `unchanged`, here and in Rename: kStale unless what would lose its name is that inode with that `change`, after all
  // clients have written out; kBusy if one has it open for writing.
  Task<Result<Attr>> Unlink(const Cred& cred, InodeId parent, std::string_view name, const Attr* unchanged = nullptr);
  Task<Result<Attr>> Rmdir(const Cred& cred, InodeId parent, std::string_view name);
  // What a rename moved and what it replaced (none: nothing).
  struct Renamed {
    InodeId inode;
    Attr replaced;  // what is left of what had the new name; inode 0: nothing had
  };
  Task<Result<Renamed>> Rename(const Cred& cred, InodeId parent, std::string_view name, InodeId new_parent,
                               std::string_view new_name, uint32_t flags, const Attr* unchanged = nullptr);
  // The entries after `cookie` (0: from the start; 1 and 2, the cookies of "." and "..", mean the same).
  Task<Result<DirPage>> ReadDir(const Cred& cred, InodeId inode, uint64_t cookie, uint32_t max_entries,
                                uint32_t max_bytes, bool with_attr);
  Task<Status> FsyncDir(const Cred& cred, InodeId inode);
  // The metaserver removes some of what is below a name, and that at last. To go on, the request gets the answer's
  // `places`, until there are none.
  Task<Result<pb::RemoveTreeResponse>> RemoveTree(const Cred& cred, pb::RemoveTreeRequest& request);

  // ---- attributes ----
  // Size and mtime include what was written here and is still on its way.
  Task<Result<Attr>> GetAttr(const Cred& cred, InodeId inode);
  // The same from the metaserver, but kBusy if any client has the file open for writing.
  Task<Result<Attr>> GetAttrIfNoWriter(const Cred& cred, InodeId inode);
  // Return the directory's attributes if the client has only a path lease on it, or else null. Only their mode, owner,
  // group and ACLs are current, until Caches::Drop. Call UsePathLease in place of GetAttr: it returns null now and
  // then.
  const Attr* FindPathLease(InodeId directory) const;
  const Attr* UsePathLease(InodeId directory);
  // `handle`: of an ftruncate (permission was checked at open), else null.
  Task<Result<Attr>> SetAttr(const Cred& cred, InodeId inode, const AttrChange& change, Handle* handle = nullptr);
  AccessTimes& atimes();
  // What the cluster's clock says, by which all times of files are: nanoseconds since 1970.
  int64_t Clock() const;
  Task<Result<std::string>> GetXattr(const Cred& cred, InodeId inode, std::string_view name);
  Task<Status> SetXattr(const Cred& cred, InodeId inode, std::string_view name, std::string_view value, uint32_t flags);
  Task<Result<std::vector<std::string>>> ListXattr(const Cred& cred, InodeId inode);
  // With the pinned ones (common/cluster/service_records.h).
  Task<Result<std::vector<std::string>>> ListAllXattrs(const Cred& cred, InodeId inode);
  Task<Status> RemoveXattr(const Cred& cred, InodeId inode, std::string_view name);
  // With an inode: as far as the quotas over it allow.
  Task<Result<FsStat>> StatFs(const Cred& cred, InodeId inode = {});

  // ---- files ----
  // `flags` as in open(2): access mode, O_TRUNC, O_APPEND are looked at. Fetches what close-to-open needs.
  Task<Result<Opened>> Open(const Cred& cred, InodeId inode, int flags);
  // Ends the handle: writes out the inode's data first, and answers with the error that the handle has not reported
  // yet. What was written survives the death of any one process then, as names do. The metaserver is told of the end
  // later, in a batch.
  // `heard`: somebody gets the answer. (Of a mount's files nobody does: close(2) has ended before.)
  Task<Status> Release(HandlePtr handle, bool heard = true);
  // Up to `length` bytes from `offset`; fewer only at the end of the file. At most 16 MiB at once.
  Task<Result<Payload>> Read(Handle& handle, uint64_t offset, size_t length);
  // Gathers the bytes and returns where they stand, or, unless there is plenty of space, waits until all replicas have
  // them: then kNoSpace is the answer of a full cluster. Waits while options.write_memory is used up. Data of 64 KiB
  // and more is shared with `data`'s block, less is copied.
  Task<Result<uint64_t>> Write(Handle& handle, uint64_t offset, Buffer data, WriteHow how = {});
  // Puts a record at the end of the file, whoever else appends anywhere, and returns where it begins. Up to 16 MiB are
  // part of the file as a whole, once, or not at all, whatever fails or dies; of more a part may be left. It returns
  // when the metaserver knows the new size. After kTimeout and kCancelled the record may be there.
  Task<Result<uint64_t>> Append(Handle& handle, Buffer record);
  // Write without a coroutine: nullopt when that would have to wait (then call Write).
  std::optional<Result<uint64_t>> TryWrite(Handle& handle, uint64_t offset, const Buffer& data, WriteHow how = {});
  // Writes out the inode's data and commits its size. Reports the errors not yet reported by this handle.
  Task<Status> Flush(Handle& handle);
  // For close(2) of a descriptor: true when it need not wait for Flush. There is nothing to write out or to report; or
  // it is begun here, and will end well: nobody else can see the difference under the exclusive lease, and there is
  // room.
  bool CloseNow(Handle& handle);
  // Flush, and everything of the file (whoever wrote it) is on the disks of all replicas.
  Task<Status> Fsync(Handle& handle, bool data_only);
  // `mode` as in fallocate(2): 0, KEEP_SIZE, PUNCH_HOLE|KEEP_SIZE, ZERO_RANGE [|KEEP_SIZE]; others: kNotSupported.
  Task<Status> Fallocate(Handle& handle, int mode, uint64_t offset, uint64_t length);
  // Whether the cluster has so little free space that a write may find none.
  bool IsShortOfSpace() const;
  // Makes sure that later overwrites of the range need no more space, by writing its holes and shared chunks with the
  // bytes that they have. For a mapping, whose stores can't fail. Errors: kNoSpace, and those of Read and Write.
  Task<Status> Reserve(Handle& handle, uint64_t offset, size_t length);
  // SEEK_DATA and SEEK_HOLE; kNoDevice (ENXIO) at or beyond the end, or when no data follows.
  Task<Result<uint64_t>> SeekData(Handle& handle, uint64_t offset);
  Task<Result<uint64_t>> SeekHole(Handle& handle, uint64_t offset);
  // Copies between files (or within one, ranges not overlapping), holes stay holes; returns the bytes copied: fewer
  // than `length` at the end of `from`.
  Task<Result<uint64_t>> CopyRange(Handle& from, uint64_t from_offset, Handle& to, uint64_t to_offset, uint64_t length);

  // A checksum for each block of one chunk, as far as the file goes, of what the chunkservers have; 0: a hole. Equal
  // content gives equal checksums in every cluster. Nobody may write the file meanwhile.
  Task<Result<std::vector<uint64_t>>> Checksums(Handle& handle, uint64_t index);
  // The first chunk from `index` on that may have data. Holes can be as long as the longest file.
  Task<uint64_t> SkipHoles(const Cred& cred, InodeId inode, uint64_t index);
  // Where up to 64 chunks of a file are, from that index on, after what was written here has got there.
  Task<Result<pb::GetExtentsResponse>> GetExtents(const Cred& cred, InodeId inode, uint64_t first_index,
                                                  uint32_t count);

  // ---- the cache on this machine's disk (client/disk_cache/request.h) ----
  // The caller decides who may ask. Errors: kNotSupported without options.cache, and those of Read.
  Task<Result<CacheReport>> UseDiskCache(Handle& handle, CacheRequest request);
  // Why the cache's disk is not in full use now; empty: it is, or there is no cache.
  std::string DiskCacheTrouble() const;
  uint64_t DiskCacheBytes() const;  // that it takes there

  // ---- trash, quotas, clones, snapshots and change feeds ----
  // common/proto/areas.proto says what these do. They take and give the metaserver's inode numbers (OriginOf).
  Task<Result<pb::SetAreaResponse>> SetArea(const Cred& cred, const pb::SetAreaRequest& request);
  Task<Result<pb::SetOwnerQuotaResponse>> SetOwnerQuota(const Cred& cred, const pb::SetOwnerQuotaRequest& request);
  Task<Result<pb::ListOwnersResponse>> ListOwners(const Cred& cred, const pb::ListOwnersRequest& request);
  Task<Result<pb::GetAreasResponse>> GetAreas(const Cred& cred, const pb::GetAreasRequest& request);
  Task<Result<pb::ListTrashResponse>> ListTrash(const Cred& cred, const pb::ListTrashRequest& request);
  Task<Result<pb::EmptyTrashResponse>> EmptyTrash(const Cred& cred, const pb::EmptyTrashRequest& request);
  Task<Result<pb::CreateSnapshotResponse>> CreateSnapshot(const Cred& cred, const pb::CreateSnapshotRequest& request);
  Task<Result<pb::DeleteSnapshotResponse>> DeleteSnapshot(const Cred& cred, const pb::DeleteSnapshotRequest& request);
  Task<Result<pb::RenameSnapshotResponse>> RenameSnapshot(const Cred& cred, const pb::RenameSnapshotRequest& request);
  Task<Result<pb::ListSnapshotsResponse>> ListSnapshots(const Cred& cred, const pb::ListSnapshotsRequest& request);
  Task<Result<pb::ListChangesResponse>> ListChanges(const Cred& cred, const pb::ListChangesRequest& request);
  Task<Result<pb::BlameResponse>> Blame(const Cred& cred, const pb::BlameRequest& request);
  Task<Result<pb::ReadFeedResponse>> ReadFeed(const Cred& cred, const pb::ReadFeedRequest& request);
  // The text of a key file with which this user can act in `directory`. kAccessDenied: the client's key makes the user
  // another one.
  Task<Result<std::string>> LendKey(const Cred& cred, InodeId directory, bool read_only);
  Task<Result<Attr>> Undelete(const Cred& cred, const pb::TrashId& id, InodeId parent, std::string_view name);
  // As CopyRange, but the files share the chunks, and the source is read at one instant. Returns how much of the range
  // that was: whole chunks, and the source's last one unless the target is longer. Shared bytes that were not synced
  // survive a power cut after Fsync of either file. `optional`, `restores`: see CloneRangeRequest.
  Task<Result<uint64_t>> CloneRange(Handle& from, uint64_t from_offset, Handle& to, uint64_t to_offset, uint64_t length,
                                    bool optional = false, bool restores = false);
  // What is below `.snapshots/NAME` has inode numbers of its own, with which all operations work that only read.
  // Others fail with kReadOnly, and all with kStale some seconds after the snapshot was deleted. Locks there hold only
  // within this client. A directory has another number for each `.snapshots` that leads to it; with NumberOf's, don't
  // ask for ".." of the snapshot's top.
  InodeId NumberOf(SnapshotInode origin);
  SnapshotInode OriginOf(InodeId inode) const;

  // ---- locks ----
  // `owner` is any number of the caller's. `wait_id`: 0: kWouldBlock at once when somebody else has the lock; else it
  // waits, and CancelLock(wait_id) ends the wait with kInterrupted. Locks are held by the session and survive
  // reconnection and a metaserver's restart.
  Task<Status> SetLock(const Cred& cred, InodeId inode, uint64_t owner, bool flock, const LockRange& range,
                       uint64_t wait_id);
  // The same through an open file. When the lock is lost, as with the session, whatever reads, writes or locks through
  // that handle fails with kIo from then on, and what was written to the file here and is not yet stored is discarded.
  Task<Status> SetLock(const Cred& cred, const Handle& handle, uint64_t owner, bool flock, const LockRange& range,
                       uint64_t wait_id);
  Task<Status> Unlock(const Cred& cred, InodeId inode, uint64_t owner, bool flock, const LockRange& range);
  void CancelLock(uint64_t wait_id);
  // The lock that would stand against this one.
  Task<Result<std::optional<LockRange>>> GetLock(const Cred& cred, InodeId inode, uint64_t owner,
                                                 const LockRange& range);
  // Whether `owner` holds any lock of this kind here; when not, a close needs no Unlock. No waiting.
  bool HoldsLocks(InodeId inode, uint64_t owner, bool flock) const;
  // Whether it holds one on any byte of the range that is exclusive or shared, as the range is.
  bool HoldsPartOf(InodeId inode, uint64_t owner, bool flock, const LockRange& range) const;
  // Errors: kIo if the handle has lost a lock.
  Status CheckLocks(const Handle& handle);
  // Tells who stops the programs that have lost an exclusive lock. Before Start; it outlives Stop.
  void UseFence(LockFence* fence);
  // The files with writes that other clients can't read yet, each with whoever has last opened it for writing.
  std::vector<std::pair<InodeId, Cred>> UnstoredFiles() const;
  // Discards those writes, because a lost lock may have guarded the file. Only during LockFence::LocksLost.
  void DiscardUnstored(InodeId file);
  // Returns the inode's path as far as it is cached, for log messages (LeaseBook::NameOf).
  std::string NameOf(InodeId inode) const;
  // Whether a lock may be released while stores into mappings are still in the kernel. No other client has the file
  // open then, and the engine asks Caches::HasLockedStores before one opens it.
  bool IsSoleUser(const Handle& handle);
  // Otherwise this comes before the release, and after the kernel has written its pages back. It ends when the
  // chunkservers have those. Errors stay with the file.
  Task<void> StoreMapped(const Handle& handle);
  // Takes the exclusive lease if no other client has the file open, so that IsSoleUser becomes true again.
  Task<void> OwnIfUnshared(const Handle& handle);

  // ---- the whole ----
  // Writes out all of this client's data, and commits the sizes. Errors stay with their files.
  Task<Status> FlushAll();
  // Writes out all of this client's data; then everything the cluster has acknowledged, to anyone, is made durable.
  // With `top`, only that file or the files below that directory need be, so servers that have none are not awaited.
  Task<Status> SyncAll(const Cred& cred, InodeId top = {});
  // Makes all changes of this client durable, and asks nobody if they are. Write errors stay with their files.
  // kTimeout: the cluster has made no progress for `patience`; the work goes on.
  Task<Status> SyncOwn(Duration patience);
  // Whether SyncOwn, or FlushAll, may have something to do.
  bool HasUnsynced() const;
  bool HasUnwritten() const;
  uint64_t losses() const;  // how many writes and other changes have failed after their calls had returned
  Task<Result<pb::ClusterStatusResponse>> ClusterStatus();  // without its lists
  Task<Result<pb::ListServersResponse>> ListServers();      // without their disks
  // By path from the file system's root (not subdir), or, with an empty path, by inode.
  Task<Result<pb::StatPathResponse>> StatPath(const Cred& cred, std::string_view path, InodeId inode,
                                              uint64_t first_index, uint32_t max_chunks);
  // A part of a walk over the files under a path (`shoal fsck`, `shoal scrub`).
  Task<Result<pb::FsckResponse>> Fsck(const pb::FsckRequest& request);
  Task<Result<pb::ScrubResponse>> Scrub(const pb::ScrubRequest& request);
  // How many copies files want: asks for it, sets it.
  Task<Result<pb::SetCopiesResponse>> SetCopies(const Cred& cred, pb::SetCopiesRequest& request);
  // Browse-only mode: asks for it, sets it (`shoal mode`).
  Task<Result<pb::SetModeResponse>> SetMode(const pb::SetModeRequest& request);
  // As the servers told at the connection; empty before Start.
  const std::string& cluster_uuid() const;
  // Bytes gathered or on their way now.
  size_t dirty_bytes() const;
  LoopPool& workers();  // for work on many bytes; it must end before the engine is destroyed
  // Logs a call that has just ended, with the servers for which this client has waited meanwhile.
  void LogSlowCall(std::string_view call, Duration took);
  static constexpr Duration kSlowCall = 1s;

 private:
  Task<Result<Attr>> LookUpEntry(const Cred& cred, InodeId parent, std::string_view name, bool to_read);
  Task<Result<Payload>> ReadUnderLease(Handle& handle, uint64_t offset, size_t length);
  std::unique_ptr<EngineImpl> impl_;
};

}  // namespace shoal::client
