// One request of the kernel, from its dispatch to its answer. For the folder's own sources only.
#pragma once

#include <sys/stat.h>

#include <chrono>
#include <coroutine>
#include <cstdint>
#include <exception>
#include <span>

#include "client/base/attr.h"
#include "common/base/buffer.h"
#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/creds.h"
#include "fuse/base/fuse_api.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// The duty to answer one request, exactly once. Owner: the handler, or the frame of its coroutine. On the mount's
// loop. Answering: true when the kernel took it; false when nobody waits any more (the caller was killed and has got
// EINTR meanwhile, or the mount is gone), so that what the answer would have handed over must be undone. A Call that
// is destroyed unanswered answers EIO.
class Call {
 public:
  Call(MountFs& fs, fuse_req_t req);
  Call(Call&& other) noexcept;
  Call& operator=(Call&&) = delete;
  ~Call();

  // From now on a killed caller is let go at once: with EINTR, or for a lock (`wait_id` not 0) by cancelling its
  // wait. The Call must stay where it is: called first thing in a coroutine.
  void Arm(uint64_t wait_id = 0);

  const client::Cred& cred() const { return *cred_; }
  const CredPtr& cred_ptr() const { return cred_; }
  uint32_t umask() const { return umask_; }            // of the caller
  uint32_t thread() const;                             // its number
  uint32_t process() const { return cred_->process; }  // 0 if it can't be seen
  bool waiting() const { return req_ != nullptr; }
  bool interrupted() const { return interrupted_; }

  bool Ok() { return Error(0); }
  bool Error(int error);
  bool Fail(const shoal::Error& error);
  bool Answer(const Status& status) { return status ? Ok() : Fail(status.error()); }
  // `named`: for so long the name may be cached (NameLease).
  bool Entry(const client::Attr& attr, Duration named);
  bool Placeholder(const client::Attr& attr, uint64_t node);  // an entry that is not cached (RenameSources)
  bool NoEntry(Duration named);                               // the name does not exist
  bool Attr(const client::Attr& attr);                        // of GETATTR, SETATTR, STATX
  bool Open(fuse_file_info* info);
  bool Create(const client::Attr& attr, Duration named, fuse_file_info* info);
  bool Written(size_t bytes);
  bool Data(const Payload& payload);
  // The same by a worker, a moment later. Not for a short read, by which the kernel learns where the file ends.
  Task<void> DataByWorker(Payload payload);
  bool Bytes(const void* data, size_t size);
  bool Text(const char* text);  // a symlink's target
  bool Size(size_t size);       // of an extended attribute
  bool Position(uint64_t offset);
  bool StatFs(const client::FsStat& stat);
  bool Lock(const struct flock& lock);
  bool Ioctl(const void* data, size_t size);

 private:
  static void OnInterrupt(fuse_req_t req, void* call);
  void Interrupted();
  fuse_req_t Take(int error);
  template <typename Send, typename... Args>
  bool Reply(Send send, const Args&... args);
  bool Sent(int result) const { return result == 0; }

  MountFs* fs_;
  fuse_req_t req_;
  uint32_t opcode_;
  InodeId locked_;  // the directory that the kernel may have locked for the request
  uint32_t umask_;
  bool statx_;
  bool arming_ = false;
  bool interrupted_ = false;
  bool listed_ = false;  // in the mount's list of interrupted calls
  uint64_t wait_id_ = 0;
  std::chrono::steady_clock::time_point started_;
  CredPtr cred_;
};

// Whether what is asked from now on and answered about a name in `parent` stays true until the kernel is told
// otherwise. A plain value; on the mount's loop.
class NameLease {
 public:
  NameLease(MountFs& fs, InodeId parent);
  bool Holds() const;
  // The same for `name`, of which `thread` is about to be told: for how long the kernel may cache it. `inode` is what
  // the name leads to, if anything.
  Duration MayBeCached(const std::string& name, InodeId inode, uint32_t thread) const;

 private:
  MountFs& fs_;
  InodeId parent_;
  uint64_t since_;
};

// A handler's coroutine: starts at once, frees itself at its end, and is counted by the mount meanwhile. Its first
// parameter is the MountFs.
struct Op {
  struct promise_type {
    template <typename... Args>
    explicit promise_type(MountFs& fs, const Args&...) : fs_(fs) {
      Begin();
    }
    ~promise_type() { End(); }
    Op get_return_object() { return {}; }
    std::suspend_never initial_suspend() noexcept { return {}; }
    std::suspend_never final_suspend() noexcept { return {}; }
    void return_void() {}
    [[noreturn]] void unhandled_exception() noexcept { std::terminate(); }

   private:
    void Begin();
    void End();
    MountFs& fs_;
  };
};

// handles.cc
Task<void> UnlockAll(MountFs& fs, CredPtr cred, FileHandle* file, uint64_t owner, bool flock);
// Gives up the locks of an open file when its last descriptor is closed, then the file: those of flock(2) and
// F_OFD_SETLK. It acts as the file's opener, since RELEASE names no user.
Op UnlockAndRemove(MountFs& fs, FileHandle* file);

}  // namespace shoal::fuse
