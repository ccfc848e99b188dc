// What an unmounting process wants of the one that serves: abstract Unix sockets that are named after the mount's
// device number. One is connected as long as that process lives, another until it has written out what it has gathered.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {

// True: `fd` has something to say. False: the time is over.
bool PollFor(int fd, Duration timeout);

// The mount's end. Owner: the mount's main function. On its loop, which it must not outlive.
class ControlSocket {
 public:
  // `write_out` is given the connection of each who waits for that, to be closed when it is done.
  // Fails while a process whose mount had the same device number still has the names.
  Status Listen(EventLoop& loop, const std::string& device, const std::string& cluster,
                std::function<void(Descriptor)> write_out);
  // What could not be written, to all who wait for the end of this process.
  void TellLoss(const Error& loss);
  // The file system has ended: the next one with its device number may have the names. Who is connected stays so.
  void Release();

 private:
  void Accept();
  void AcceptWriteOut();
  Descriptor ends_, writes_;  // listen
  Descriptor cluster_;        // for ServesCluster
  std::vector<Descriptor> connections_;
  std::function<void(Descriptor)> write_out_;
};

// Whether the process of the mount on `device` says that it serves this cluster. It never waits.
bool ServesCluster(const std::string& device, const std::string& cluster);

// The same to one who waits until all is written. With kUnavailable, it is written but not synced.
void TellLoss(int socket, const Error& loss);
// Waits until the process that serves the mount on `device` has written out what it has gathered.
// kTimeout: the time is over; kIo: some of it could not be written; kUnavailable: there is none, or it has ended;
// kNotReady: it is written, but could not be synced.
Status WaitForWriteOut(const std::string& device, Duration timeout);

// The other end: connects to the process that serves the mount on `device`. Any thread. A plain owner of a descriptor.
class MountWatch {
 public:
  explicit MountWatch(const std::string& device);

  bool connected() const { return static_cast<bool>(socket_); }
  int pid() const { return pid_; }  // 0: unknown
  // It was killed, and is still there: the kernel keeps one of its threads.
  bool killed() const;
  // It has ended, or has begun to close its descriptors.
  bool ending() const;
  // Waits for the end of that process. Errors: kTimeout, kIo and kNotReady, as of WaitForWriteOut.
  Status WaitForEnd(Duration timeout);

 private:
  Descriptor socket_;
  int pid_;
  Descriptor process_;  // a pidfd; none: the kernel gave none
};

}  // namespace shoal::fuse
