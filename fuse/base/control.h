// Control sockets, through which an unmounting process waits for the process that serves the mount. They are abstract
// Unix sockets, named after the mount's device number. A connection to one lasts as long as the serving process. A
// connection to another lasts until that process has flushed its buffered writes.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {

// Waits until `fd` is readable or has an error, and returns true. Returns false if `timeout` passes first.
bool PollFor(int fd, Duration timeout);

// The listening side of the control sockets, in the process that serves the mount. Owner: MountProcess. Runs on its
// event loop, which it must not outlive.
class ControlSocket {
 public:
  // Starts listening. For each process that connects to wait for a flush, `write_out` gets the connection, and must
  // close it when the flush is done. Fails while the process of an earlier mount with the same device number still has
  // the sockets' names. Other processes can test for each of `tags` with HasTag.
  Status Listen(EventLoop& loop, const std::string& device, const std::vector<std::string>& tags,
                std::function<void(Descriptor)> write_out);
  // Reports the data loss `loss` to all processes that are waiting for this process to exit.
  void TellLoss(const Error& loss);
  // Frees the sockets' names after the unmount, so that the next mount with this device number can use them. Existing
  // connections stay open.
  void Release();

 private:
  void Accept();
  void AcceptWriteOut();
  Descriptor ends_, writes_;      // listening sockets, for waiting for this process's exit and for a flush
  std::vector<Descriptor> tags_;  // each is bound to a name with one tag
  std::vector<Descriptor> connections_;
  std::function<void(Descriptor)> write_out_;
};

// Returns whether the process that serves the mount on `device` has this tag. Never blocks.
bool HasTag(const std::string& device, const std::string& tag);

// Reports the data loss `loss` to the waiting process on `socket`. The code kUnavailable means that the data was
// written but not synced.
void TellLoss(int socket, const Error& loss);
// Waits until the process that serves the mount on `device` has flushed its buffered writes. Fails with kTimeout after
// `timeout`, with kIo if some data could not be written, with kNotReady if it was written but not synced, and with
// kUnavailable if there is no such process or it has ended.
Status WaitForWriteOut(const std::string& device, Duration timeout);

// Watches the process that serves the mount on `device`, by connecting to its control socket. Usable on any thread.
class MountWatch {
 public:
  explicit MountWatch(const std::string& device);

  bool connected() const { return static_cast<bool>(socket_); }
  int pid() const { return pid_; }  // the serving process's id, or 0 if unknown
  // Returns whether the serving process was killed or is a zombie, but still exists, as when one of its threads is
  // stuck in the kernel.
  bool killed() const;
  // Returns whether the serving process has ended or is exiting.
  bool ending() const;
  // Waits until the serving process has ended. Fails with kTimeout after `timeout`, with kIo if that process could not
  // write some data, and with kNotReady if it could not sync it.
  Status WaitForEnd(Duration timeout);

 private:
  Descriptor socket_;
  int pid_;
  Descriptor process_;  // a pidfd for the serving process; empty if none could be opened
};

}  // namespace shoal::fuse
