// FuseSession: the connection to the kernel. Reads its requests on the loop that also holds the connections to the
// servers, so that no small request changes threads.
#pragma once

#include <functional>
#include <string>

#include "common/base/result.h"
#include "common/os/descriptor.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/kernel/request_reader.h"
#include "fuse/ops/held_requests.h"

struct fuse_session;

namespace shoal::fuse {

// One /dev/fuse descriptor and libfuse's session on it. Owner: the mount's main function; made, used and destroyed on
// the loop; MountFs outlives it. Errors: Mount says what was wrong with the mount point or the options.
class FuseSession {
 public:
  explicit FuseSession(MountFs& fs)
      : fs_(fs),
        reader_(fs.loop(), *fs.engine().options().journal, fs.unanswered(), (fs.engine().workers().size() + 1) / 2) {}
  ~FuseSession();
  FuseSession(const FuseSession&) = delete;
  FuseSession& operator=(const FuseSession&) = delete;

  // Mounts and begins to serve. `on_ready` is called when the kernel and the mount have agreed (INIT is answered),
  // `on_end` once, when the file system was unmounted or the connection was cut. `fuse`: not empty: serves what was
  // mounted with it (attach.h).
  Status Mount(Callback on_ready, Callback on_end, Descriptor fuse);
  bool mounted() const { return fd_ >= 0; }
  int fd() const { return fd_; }
  // Lets go of the descriptor: the kernel ends the connection if it still stands, every waiting process gets
  // ENOTCONN, and answers go nowhere. The session stays valid for requests that are still being worked on. `device`: of
  // the mount, "MAJOR:MINOR" ("": not known yet).
  void Cut(const std::string& device);

  // After Mount, for a connection that another worker has served: tells libfuse what was agreed, and calls `on_ready`.
  Status RepeatInit(std::string_view init);
  // Then the requests that were left unanswered come again, as Wire::resent.
  Status RepeatRequests();
  // While it is paused, requests wait in the kernel, unless Serve takes a few. False: none was there.
  void Pause(bool paused) { paused_ = paused; }
  bool Serve();

 private:
  void Process();
  void Handle(int refusal);
  void Dispatch(Buffer request, bool repeated);
  void OnAgreed();
  bool ServeBatch();
  void End();

  MountFs& fs_;
  RequestReader reader_;
  HeldRequests held_{fs_, [this](int refusal) { Handle(refusal); }};
  bool in_batches_ = false;   // large writes are coming
  uint32_t last_writer_ = 0;  // the thread of the last large write
  fuse_session* session_ = nullptr;
  int fd_ = -1;
  bool ready_told_ = false;
  bool paused_ = false;
  bool ended_ = false;
  Callback on_ready_;
  Callback on_end_;
};

// The words of -o for the kernel and fusermount3.
std::string KernelOptions(const MountOptions& options, bool root);
// Those of them that change what programs may do.
std::string KernelFlags(const MountOptions& options, bool root);

}  // namespace shoal::fuse
