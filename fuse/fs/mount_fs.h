// MountFs: the file system as the kernel sees it. Translates FUSE requests into calls of the client's engine.
#pragma once

#include <sys/stat.h>

#include <array>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/engine.h"
#include "client/ops/access_times.h"
#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/under_way.h"
#include "fuse/base/creds.h"
#include "fuse/base/mount_options.h"
#include "fuse/fs/appends.h"
#include "fuse/fs/closed_locks.h"
#include "fuse/fs/companions.h"
#include "fuse/fs/database_guard.h"
#include "fuse/fs/former_holders.h"
#include "fuse/fs/kernel_caches.h"
#include "fuse/fs/kernel_files.h"
#include "fuse/fs/kernel_names.h"
#include "fuse/fs/kernel_pages.h"
#include "fuse/fs/kernel_sizes.h"
#include "fuse/fs/locked_mappings.h"
#include "fuse/fs/mount_tops.h"
#include "fuse/fs/rename_sources.h"
#include "fuse/fs/size_follower.h"
#include "fuse/fs/working_dirs.h"
#include "fuse/kernel/dir_packer.h"
#include "fuse/kernel/request_queue.h"
#include "fuse/kernel/sync_hook.h"
#include "fuse/mounting/attach.h"
#include "fuse/state/freshness.h"
#include "fuse/state/ledger.h"
#include "fuse/state/lock_waits.h"
#include "fuse/state/nodes.h"
#include "fuse/state/removed.h"
#include "fuse/state/unanswered.h"

struct fuse_lowlevel_ops;

namespace shoal::fuse {

class Call;

// A file that the kernel has open, identified by fuse_file_info::fh. MountFs owns it from the open until the kernel has
// released it and the last request that uses it has ended. A killed caller's requests can outlive the release.
struct FileHandle {
  // fh: the unique id of the request that opened the file. It is never reused, so it names the owner of the handle's
  // flock(2) lock too.
  uint64_t number = 0;
  Record record;
  client::HandlePtr handle;
  KernelFilePtr kernel;
  int flags = 0;        // the flags of open(2)
  bool direct = false;  // reads and writes through this handle bypass the page cache
  bool released = false;
  int users = 0;        // number of requests in progress that use this handle
  uint64_t uses = 0;    // number of requests that have used it
  UnderWay locking;     // the requests that are taking a lock through it
  uint64_t leases = 0;  // the value of Engine::LeaseClock when the file was opened
  // `writing` lists the threads with a write in progress through this handle, including ones killed meanwhile.
  // `failed_by` is the thread whose write failed last.
  std::vector<uint32_t> writing;
  std::optional<uint32_t> failed_by;
  // The lock owners that took fcntl(2) locks through this handle and have not closed a descriptor of it since. Those
  // left at the release own open file description locks (F_OFD_SETLK), which the kernel never unlocks by itself.
  std::map<uint64_t, Record> lock_owners;
  CredPtr last_writer;  // the caller of the last write(2) through this handle, or null
  // An unlock has failed because stores were refused. The handle is a database's, so its next lock fails too.
  bool owes_error = false;
  bool has_filled = false;                   // the kernel has read pages into its cache through this handle
  uint64_t losses_seen = 0;                  // how often stores into the file were lost, when last checked
  uint64_t retakes_seen = 0;                 // LockUsers::retakes when the handle got its exclusive lock
  std::optional<Companions::Locker> locker;  // the process that last took a lock through this handle, for Companions

  InodeId inode() const { return handle->inode(); }
};

// A directory that the kernel has open. MountFs owns it until the kernel has released it and no request uses it.
struct DirHandle {
  uint64_t number = 0;
  Record record;
  client::HandlePtr handle;  // null if the directory had already been removed when it was opened
  InodeId inode;
  uint64_t node = 0;                           // the FUSE node id by which it was opened
  std::shared_ptr<const FetchedPage> fetched;  // the last fetched page of its listing, or null
  bool released = false;
  int users = 0;
};

// A raw FUSE request, for details that libfuse does not pass on. A plain value.
struct RawRequest {
  Buffer buffer;        // the request lies at its start
  size_t size = 0;      // the request's size in bytes
  uint64_t unique = 0;  // the request's unique id
  bool resent = false;  // an earlier worker process has read the request, and may have executed it
  // libfuse 3.14 knows neither TMPFILE nor STATX, so these requests are passed to it as similar ones that it knows.
  bool tmpfile = false;  // this CREATE is really a TMPFILE
  bool statx = false;    // this GETATTR is really a STATX
  CredPtr caller;        // never null while a handler runs (HeldRequests)

  // Returns whether a program asks for a change of a file or name. The write-back of mapped pages is nobody's request.
  bool IsChange() const;
};

// Holds the request being dispatched, and the results of the INIT handshake. Owner: MountFs; used on the mount's event
// loop.
struct Wire : RawRequest {
  std::string init;           // the bytes of the INIT request
  uint64_t init_unique = 0;   // the INIT request's unique id until it is answered; then 0
  uint64_t init_flags = 0;    // the flags that the kernel offered in INIT
  uint32_t kernel_minor = 0;  // the minor version of the kernel's FUSE protocol
  uint64_t answer_flags = 0;  // the flags in the answer to INIT
  bool ready = false;         // INIT was answered

  uint32_t opcode() const;
  uint64_t node() const;
  // Returns whether the request asks to clear the set-id bits (HANDLE_KILLPRIV_V2). libfuse 3.14 doesn't pass that on.
  bool KillSuidSgid() const;
};

// The state of one mount, used by its request handlers (fuse/ops/). Owner: MountProcess; outlives the FUSE session. All
// calls are made on the engine's event loop, where FuseSession has libfuse call the handlers. Errors go to the kernel
// as errno values, and those that indicate trouble in the cluster are also logged.
class MountFs {
 public:
  MountFs(EventLoop& loop, client::Engine& engine, Ledger& ledger, const MountOptions& options, Metrics& metrics);
  MountFs(const MountFs&) = delete;
  MountFs& operator=(const MountFs&) = delete;

  // Returns the table of request handlers for libfuse. They expect the session's user data to be the MountFs.
  static const fuse_lowlevel_ops& Operations();

  EventLoop& loop() { return loop_; }
  client::Engine& engine() const { return engine_; }
  const MountOptions& options() const { return options_; }
  Ledger& ledger() { return ledger_; }
  Unanswered& unanswered() { return unanswered_; }
  LockWaits& lock_waits() { return lock_waits_; }
  Wire& wire() { return wire_; }
  ProcessReader& processes() { return processes_; }
  CredCache& creds() { return creds_; }
  Freshness& freshness() { return freshness_; }
  ListingCache& listings() { return listings_; }
  Nodes& nodes() { return nodes_; }
  const Nodes& nodes() const { return nodes_; }
  KernelCaches& caches() { return caches_; }
  const KernelCaches& caches() const { return caches_; }
  RequestQueue& queue() { return queue_; }
  KernelTraits kernel() const { return caches_.kernel(); }
  KernelFiles& files() { return kernel_files_; }
  const KernelFiles& files() const { return kernel_files_; }
  KernelPages& pages() { return pages_; }
  KernelSizes& sizes() { return sizes_; }
  Appends& appends() { return appends_; }
  SizeFollower& follower() { return follower_; }
  LockedMappings& mappings() { return mappings_; }
  ClosedLocks& closed_locks() { return closed_locks_; }
  FormerHolders& former_holders() { return former_holders_; }
  Companions& companions() { return companions_; }
  DatabaseGuard& databases() { return databases_; }
  KernelNames& names() { return names_; }
  RenameSources& rename_sources() { return rename_sources_; }
  Removed& removed() { return removed_; }
  WorkingDirs& working_dirs() { return working_dirs_; }
  SyncHook& sync_hook() { return sync_hook_; }
  // Returns the mount's device number as "MAJOR:MINOR". It is set once, while the mount starts.
  const std::string& device() const { return device_; }
  void SetDevice(std::string device) { device_ = std::move(device); }
  char* scratch() { return scratch_.get(); }  // kScratch bytes in which to assemble one answer
  static constexpr size_t kScratch = 1 << 20;

  // Sets the inode that the kernel sees as the root: the mounted directory, or the cluster's root if several mounts
  // share this file system. `has_top` puts it below a dummy root directory, for the option cache_root_acl.
  void SetRoot(InodeId root, bool has_top) {
    root_ = root;
    root_node_ = has_top ? kTopNode : 1;
  }
  InodeId root() const { return root_; }
  bool has_top() const { return root_node_ == kTopNode; }  // whether there is a dummy root directory (attach.h)
  bool IsAboveTop(uint64_t node) const { return node == 1 && has_top(); }
  // These convert between Shoal's inode ids and FUSE node ids. The mount's root has a fixed node id, whatever its inode
  // id.
  uint64_t NodeOf(InodeId inode) const { return inode == root_ ? root_node_ : nodes_.NumberOf(inode); }
  std::vector<uint64_t> NodesOf(InodeId inode) const {
    return inode == root_ ? std::vector<uint64_t>{root_node_} : nodes_.NumbersOf(inode);
  }
  InodeId InodeOf(uint64_t node) const { return node == 1 || node == kTopNode ? root_ : nodes_.InodeOf(node); }
  // Returns the inode number that programs see as st_ino.
  uint64_t ShownNumber(InodeId inode) const {
    if (!options().stable_inodes) return inode.value;
    const client::SnapshotInode origin = engine_.OriginOf(inode);
    return origin.snapshot == engine_.OriginOf(root_).snapshot ? origin.inode.value : inode.value;
  }
  // Returns the inode's generation number, which goes into the file handles of an NFS export together with its node id.
  uint64_t GenerationOf(InodeId inode) const;
  // Returns whether the inode is outside snapshots: neither a `.snapshots` directory nor below one.
  bool IsLive(InodeId inode) const { return engine_.OriginOf(inode).snapshot == 0; }
  // Returns whether the metaserver keeps the inode, even without a name, for as long as the kernel knows it.
  bool IsKeptIfRemoved(const client::Attr& attr) const { return !S_ISDIR(attr.mode) && IsLive(attr.inode); }
  // Returns whether the inode is a regular file that is not in a snapshot.
  bool IsChangeable(const client::Attr& attr) const { return S_ISREG(attr.mode) && IsLive(attr.inode); }

  // With -o dirsync, waits until the changes to `directory` are on the metaserver's disk. A failure is only logged,
  // since the change itself was made.
  Task<void> SyncNames(const client::Cred& cred, InodeId directory);

  // Restores the state that the mount's previous worker process left, and lets the engine proceed. If this fails, the
  // process must exit.
  Status Inherit(client::Inheritance& inheritance);

  FileHandle* AddFile(uint64_t number, client::HandlePtr handle, int flags);
  DirHandle* AddDir(uint64_t number, uint64_t node, client::HandlePtr handle);
  // These return the handle with this number, or null if there is none, as for a repeated RELEASE that an earlier
  // worker process had begun.
  FileHandle* FindFile(uint64_t number);
  DirHandle* FindDir(uint64_t number);
  // Closes any handle that the request with this unique id opened in an earlier worker process. Call it when the
  // request is repeated: the kernel never got the first answer.
  void UndoOpen(uint64_t number);
  void AddLockOwner(FileHandle& file, uint64_t owner);
  // Returns whether the handle may have locks that end with it: those of flock(2) and F_OFD_SETLK.
  bool MayOwnLocks(const FileHandle& file) const;
  // Returns whether `owner` has taken fcntl(2) locks through a handle of the file that the kernel has not released.
  bool IsLockOwner(InodeId inode, uint64_t owner) const;
  // Marks the handle as released in shared memory, so that a successor finishes the release after a crash. Call it
  // before answering RELEASE.
  void BeginRelease(FileHandle& file);
  void RemoveFile(FileHandle* file);  // closes the handle as soon as no request uses it
  void RemoveDir(DirHandle* dir);
  const FileHandle* AnyHandle(InodeId inode) const;  // returns some open handle of the file, or null
  const std::unordered_set<const FileHandle*>& HandlesOf(InodeId inode) const;
  const std::unordered_map<uint64_t, FileHandle>& open_files() const { return files_; }  // by number
  // Returns the credentials of some opener of the file, or root's if it is not open. The mount uses them for its own
  // work on the file, since the client's key may give root no rights.
  client::Cred OpenerOf(InodeId inode) const;
  // Returns `attr`, updated with any newer attributes and uncommitted writes that the engine has for the file, if it is
  // open.
  client::Attr Renewed(const client::Attr& attr) const;
  void Use(FileHandle* file) {
    ++file->users;
    ++file->uses;
  }
  void Unuse(FileHandle* file);
  void Use(DirHandle* dir) { ++dir->users; }
  void Unuse(DirHandle* dir);

  // Sets whether reads update access times. One setting covers all mounts that share this file system, since the kernel
  // doesn't tell through which of them a file is read.
  void KeepAtimes(bool keep) { keeps_atimes_ = keep; }
  bool keeps_atimes() const { return keeps_atimes_; }
  void NoteRead(FileHandle& file) {
    if (keeps_atimes_) engine_.atimes().NoteRead(*file.handle);
  }

  // Bookkeeping of requests, for use by Call: metrics, interrupted requests and the logging of errors.
  void Finished(uint32_t opcode, Duration latency, int error);
  void AddInterrupted(Call* call);
  void RemoveInterrupted(Call* call) { interrupted_.erase(call); }
  void LogTrouble(uint32_t opcode, const Error& error);

  // These count the running request coroutines, for use by Op.
  void OpBegins() { ++ops_; }
  void OpEnds();
  bool IsQuiet() const { return ops_ == lock_waits_.parked(); }
  // Closes all remaining handles and stops background work. Call it after the unmount, when no more RELEASE requests
  // will come.
  void ReleaseAll();
  // Waits until no request is in progress. If requests may be waiting for servers, stop the engine first.
  Task<void> Drain();

 private:
  void CheckInterrupted();
  void CheckKilled(std::vector<uint32_t> threads);
  void Drop(FileHandle* file);
  Status InheritHandles(client::Inheritance& inheritance);

  EventLoop& loop_;
  client::Engine& engine_;
  Ledger& ledger_;
  const MountOptions& options_;
  Metrics& metrics_;
  InodeId root_;
  uint64_t root_node_ = 1;
  bool keeps_atimes_;
  std::string device_;
  Wire wire_;
  ProcessReader processes_{loop_};
  CredCache creds_{processes_};
  Freshness freshness_;
  ListingCache listings_;
  Nodes nodes_;
  KernelCaches caches_;
  RequestQueue queue_{loop_, caches_.notifier()};
  KernelFiles kernel_files_{*this};
  KernelPages pages_{*this};
  KernelSizes sizes_;
  Appends appends_{*this};
  SizeFollower follower_{*this};
  MountTops tops_{*this};
  LockedMappings mappings_{*this};
  ClosedLocks closed_locks_{*this};
  FormerHolders former_holders_{*this};
  Companions companions_{engine_};
  DatabaseGuard databases_{*this, loop_, engine_};
  KernelNames names_{*this};
  RenameSources rename_sources_{*this};
  Removed removed_;
  WorkingDirs working_dirs_;
  SyncHook sync_hook_;
  std::unique_ptr<char[]> scratch_;
  Unanswered unanswered_;
  LockWaits lock_waits_;

  std::unordered_map<uint64_t, FileHandle> files_;
  std::unordered_map<InodeId, std::unordered_set<const FileHandle*>> handles_of_;  // the entries of files_, by inode
  std::unordered_map<uint64_t, DirHandle> dirs_;

  size_t ops_ = 0;
  WaitList idle_;
  std::unordered_set<Call*> interrupted_;
  std::unique_ptr<EventLoop::Timer> interrupt_timer_;

  static constexpr size_t kOpcodes = 64;
  std::array<Histogram*, kOpcodes> latency_{};  // by opcode; made when first needed
  Counter& errors_;
  std::chrono::steady_clock::time_point last_trouble_;
  uint64_t silent_troubles_ = 0;
};

// Keeps a file or directory handle alive while a request uses it. Owner: the request's coroutine.
template <typename H>
class Using {
 public:
  Using(MountFs& fs, H* handle) : fs_(fs), handle_(handle) { fs_.Use(handle_); }
  ~Using() { fs_.Unuse(handle_); }
  Using(const Using&) = delete;
  Using& operator=(const Using&) = delete;

 private:
  MountFs& fs_;
  H* handle_;
};

const char* OpcodeName(uint32_t opcode);

}  // namespace shoal::fuse
