// MountFs: the file system as the kernel sees it; translates its requests to calls of the client's engine.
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
#include "fuse/base/creds.h"
#include "fuse/base/mount_options.h"
#include "fuse/fs/companions.h"
#include "fuse/fs/kernel_caches.h"
#include "fuse/fs/kernel_files.h"
#include "fuse/fs/kernel_pages.h"
#include "fuse/fs/kernel_sizes.h"
#include "fuse/fs/locked_mappings.h"
#include "fuse/fs/pinned_files.h"
#include "fuse/fs/raced_names.h"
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

// A file the kernel has open: what stands behind fuse_file_info::fh. Owner: MountFs, from open to the kernel's release
// and the end of the last request that uses it, whichever is later (a killed caller's requests outlive its release).
struct FileHandle {
  uint64_t number = 0;  // fh: that of the request that opened it, so it is never used twice
  Record record;
  client::HandlePtr handle;
  KernelFilePtr kernel;
  int flags = 0;        // open(2)'s
  bool direct = false;  // its reads and writes bypass the page cache
  bool released = false;
  int users = 0;        // requests under way
  uint64_t leases = 0;  // their clock at open (Engine::LeaseClock)
  // Threads that wait for a write through it, unless they were killed meanwhile, and the one whose write failed last.
  std::vector<uint32_t> writing;
  std::optional<uint32_t> failed_by;
  // Who took fcntl(2) locks through it and has not closed a descriptor since. At the end these are the locks of the
  // open file itself (F_OFD_SETLK), which the kernel never gives back by itself.
  std::map<uint64_t, Record> lock_owners;
  uint32_t used_by = 0;                      // the thread whose process the engine takes for its user (NoteUser)
  uint64_t losses_seen = 0;                  // of stores into the file's mappings (LockedMappings)
  std::optional<Companions::Locker> locker;  // who has last taken a lock through it

  InodeId inode() const { return handle->inode(); }
};

// A directory the kernel has open. Owner: as of FileHandle.
struct DirHandle {
  uint64_t number = 0;
  Record record;
  client::HandlePtr handle;  // null: it was gone before
  InodeId inode;
  uint64_t node = 0;                           // the number it was opened by
  std::shared_ptr<const FetchedPage> fetched;  // null: nothing
  bool released = false;
  int users = 0;
};

// The request as it came from the kernel, beside what libfuse makes of it. Owner: MountFs. On the loop.
struct Wire {
  Buffer buffer;              // the request being dispatched lies at its start
  size_t size = 0;            // of it
  uint64_t unique = 0;        // its number
  bool resent = false;        // an earlier worker has read it, and may have done it
  std::string init;           // the INIT request
  uint64_t init_unique = 0;   // of the INIT request until it is answered
  uint64_t init_flags = 0;    // what the kernel offered there
  uint32_t kernel_minor = 0;  // its protocol
  uint64_t answer_flags = 0;  // what was agreed
  bool ready = false;         // INIT was answered
  // The request is one that libfuse 3.14 does not know, and is given to it as the one that is like it.
  bool tmpfile = false;  // CREATE
  bool statx = false;    // GETATTR

  uint32_t opcode() const;
  // Whether the kernel asks that the set-id bits be cleared (HANDLE_KILLPRIV_V2; libfuse 3.14 doesn't tell).
  bool KillSuidSgid() const;
};

// The state of one mount and its request handlers (fuse/ops/). Owner: the mount's main function; outlives the FUSE
// session. Everything is called on the engine's loop, handlers by libfuse from FuseSession's poller. Errors go to the
// kernel as errno; those that mean trouble in the cluster are logged.
class MountFs {
 public:
  MountFs(EventLoop& loop, client::Engine& engine, Ledger& ledger, const MountOptions& options, Metrics& metrics);
  MountFs(const MountFs&) = delete;
  MountFs& operator=(const MountFs&) = delete;

  // The table for libfuse; the session's user data is the MountFs.
  static const fuse_lowlevel_ops& Operations();

  EventLoop& loop() { return loop_; }
  client::Engine& engine() const { return engine_; }
  const MountOptions& options() const { return options_; }
  Ledger& ledger() { return ledger_; }
  Unanswered& unanswered() { return unanswered_; }
  LockWaits& lock_waits() { return lock_waits_; }
  Wire& wire() { return wire_; }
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
  SizeFollower& follower() { return follower_; }
  LockedMappings& mappings() { return mappings_; }
  Companions& companions() { return companions_; }
  PinnedFiles& pins() { return pins_; }
  RacedNames& raced() { return raced_; }
  Removed& removed() { return removed_; }
  WorkingDirs& working_dirs() { return working_dirs_; }
  SyncHook& sync_hook() { return sync_hook_; }
  // "MAJOR:MINOR" of the file system. Set once, before anything is recalled.
  const std::string& device() const { return device_; }
  void SetDevice(std::string device) { device_ = std::move(device); }
  char* scratch() { return scratch_.get(); }  // kScratch bytes, for one answer being put together
  static constexpr size_t kScratch = 1 << 20;

  // Of what the kernel has mounted: the engine's, or that of the whole file system, of which mounts show parts.
  void SetRoot(InodeId root, bool has_top) {
    root_ = root;
    root_node_ = has_top ? kTopNode : 1;
  }
  InodeId root() const { return root_; }
  bool has_top() const { return root_node_ == kTopNode; }  // attach.h
  bool IsAboveTop(uint64_t node) const { return node == 1 && has_top(); }
  // The kernel's number of an inode and back: that of the mount's root is fixed, whatever it is in the cluster.
  uint64_t NodeOf(InodeId inode) const { return inode == root_ ? root_node_ : nodes_.NumberOf(inode); }
  std::vector<uint64_t> NodesOf(InodeId inode) const {
    return inode == root_ ? std::vector<uint64_t>{root_node_} : nodes_.NumbersOf(inode);
  }
  InodeId InodeOf(uint64_t node) const { return node == 1 || node == kTopNode ? root_ : nodes_.InodeOf(node); }
  // What programs see as st_ino.
  uint64_t ShownNumber(InodeId inode) const {
    if (!options().stable_inodes) return inode.value;
    const client::SnapshotInode origin = engine_.OriginOf(inode);
    return origin.snapshot == engine_.OriginOf(root_).snapshot ? origin.inode.value : inode.value;
  }
  // With the kernel's number, it stands in the file handles of an NFS export.
  uint64_t GenerationOf(InodeId inode) const;
  // Neither a `.snapshots` nor below one.
  bool IsLive(InodeId inode) const { return engine_.OriginOf(inode).snapshot == 0; }
  // A bind mount or an O_PATH descriptor of it may have to outlive its names (PinnedFiles).
  bool MayBePinned(const client::Attr& attr) const {
    return (S_ISREG(attr.mode) || S_ISLNK(attr.mode)) && IsLive(attr.inode);
  }
  // A regular file that is live.
  bool IsChangeable(const client::Attr& attr) const { return S_ISREG(attr.mode) && IsLive(attr.inode); }

  CredPtr CredOf(uint32_t uid, uint32_t gid, uint32_t pid) {
    if (const OwnWalk& walk = working_dirs_.walk(); walk.IsWalker(pid))
      return std::make_shared<const client::Cred>(walk.user());
    const SteadyTime now = std::chrono::steady_clock::now();
    pins_.suspects().Asked(pid, now);
    return creds_.Get(uid, gid, pid, now);
  }

  // With -o dirsync: returns when the names of `directory` are on the metaserver's disk. A failure is logged: the
  // change itself was done.
  Task<void> SyncNames(const client::Cred& cred, InodeId directory);

  // Takes up where the worker before has left off, and lets the engine proceed. After an error the process must exit.
  Status Inherit(client::Inheritance& inheritance);

  FileHandle* AddFile(uint64_t number, client::HandlePtr handle, int flags);
  // Opens a file for the mount itself, so that it outlives its names. Acts as the first of `creds` that may.
  // Errors: those of Engine::Open.
  Task<Result<FileHandle*>> KeepOpen(uint64_t number, InodeId inode, std::vector<client::Cred> creds);
  DirHandle* AddDir(uint64_t number, uint64_t node, client::HandlePtr handle);
  // Null only for a RELEASE that an earlier worker has begun.
  FileHandle* FindFile(uint64_t number);
  DirHandle* FindDir(uint64_t number);
  // Of a request that comes again: the kernel has never heard of what it has opened.
  void UndoOpen(uint64_t number);
  void AddLockOwner(FileHandle& file, uint64_t owner);
  // Before the answer to RELEASE: a successor finishes that. `flock_owner`: whose lock goes with it, or 0.
  void BeginRelease(FileHandle& file, uint64_t flock_owner);
  void RemoveFile(FileHandle* file);  // the kernel has released it
  void RemoveDir(DirHandle* dir);
  const FileHandle* AnyHandle(InodeId inode) const;  // or null
  // As whom the mount does its own work on an open file: its key may give root no rights.
  client::Cred OpenerOf(InodeId inode) const;
  // The attributes with all that the engine has learnt of an open file since.
  client::Attr Renewed(const client::Attr& attr) const;
  void Use(FileHandle* file) { ++file->users; }
  void Unuse(FileHandle* file);
  void Use(DirHandle* dir) { ++dir->users; }
  void Unuse(DirHandle* dir);

  // Whether reading changes the time of the last access. The kernel doesn't tell through which mount a file is read.
  void KeepAtimes(bool keep) { keeps_atimes_ = keep; }
  bool keeps_atimes() const { return keeps_atimes_; }
  void NoteRead(FileHandle& file) {
    if (keeps_atimes_) engine_.atimes().NoteRead(*file.handle);
  }

  // For Call: the books of requests.
  void Finished(uint32_t opcode, Duration latency, int error);
  void AddInterrupted(Call* call);
  void RemoveInterrupted(Call* call) { interrupted_.erase(call); }
  void LogTrouble(uint32_t opcode, const Error& error);

  // For Op: coroutines under way.
  void OpBegins() { ++ops_; }
  void OpEnds();
  bool IsQuiet() const { return ops_ == lock_waits_.parked(); }
  // Gives back all handles the kernel will not release any more.
  void ReleaseAll();
  // Waits until no request is under way. The engine must be told to stop first if requests may be waiting for servers.
  Task<void> Drain();

 private:
  void CheckInterrupted();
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
  CredCache creds_;
  Freshness freshness_;
  ListingCache listings_;
  Nodes nodes_;
  KernelCaches caches_;
  RequestQueue queue_{loop_, caches_.notifier()};
  KernelFiles kernel_files_{*this};
  KernelPages pages_{*this};
  KernelSizes sizes_;
  SizeFollower follower_{*this};
  LockedMappings mappings_{*this};
  Companions companions_{engine_};
  PinnedFiles pins_{*this};
  RacedNames raced_{*this};
  Removed removed_;
  WorkingDirs working_dirs_;
  SyncHook sync_hook_;
  std::unique_ptr<char[]> scratch_;
  Unanswered unanswered_;
  LockWaits lock_waits_;

  std::unordered_map<uint64_t, FileHandle> files_;
  std::unordered_map<InodeId, std::unordered_set<const FileHandle*>> handles_of_;  // the same by file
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

// Keeps a handle for the length of a request. Owner: the request's coroutine.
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
