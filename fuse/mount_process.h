// The process of a mount, or of several of one cluster: loop, engine, session, signals.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/daemon/http.h"
#include "fuse/control.h"
#include "fuse/descriptor.h"
#include "fuse/mount_fs.h"
#include "fuse/mount_options.h"
#include "fuse/session.h"
#include "fuse/sharing.h"

namespace shoal::fuse {

// One mount from its connection to the cluster to its end; and others of that cluster that join it (sharing.h), until
// the last of them is gone. Owner: RunMount. Run is called once, on a thread that becomes the loop; no other thread may
// exist that could take the signals (it blocks SIGINT, SIGTERM, SIGHUP and SIGUSR1 and reads them from the loop).
class MountProcess {
 public:
  // `on_usable` is called once, on the loop, when the file system can be used. Its argument: -1, or the descriptor with
  // which it is to be mounted (Attach); if that is another process's, this one ends. `parent`: a descriptor whose end
  // of file means that nobody waits any more: before that for the file system, then with that descriptor (-1: none).
  MountProcess(const MountOptions& options, std::function<void(int)> on_usable, int parent);
  ~MountProcess();
  MountProcess(const MountProcess&) = delete;
  MountProcess& operator=(const MountProcess&) = delete;

  // Until the file system is unmounted. The error that stopped it from being mounted, or the first of writing out.
  Status Run();

 private:
  Task<void> Main();
  Task<Status> FindOther();
  Task<Status> Begin();
  Descriptor MakeShared();
  Task<void> WaitForEnd();
  Task<void> TakeAway();
  Task<void> Finish();
  Status WatchSignals();
  void OnSignals();
  void CheckParent();
  [[noreturn]] void GiveUp(int exit_status);
  void OnUsable();
  void ListenForUnmounts();
  void LookAround();
  Task<void> WriteOut(Descriptor asking);
  void SetReadAhead();
  Status StartHttp();

  const MountOptions& options_;
  std::function<void(int)> on_usable_;
  int parent_;
  int signals_ = -1;
  Metrics metrics_;
  EventLoop loop_;
  WaitList changed_;  // one of the flags below has changed
  std::unique_ptr<client::Engine> engine_;
  std::unique_ptr<MountFs> fs_;
  std::unique_ptr<FuseSession> session_;
  std::unique_ptr<ControlSocket> control_;
  std::unique_ptr<Sharing> sharing_;  // null: this process serves one mount
  Descriptor other_;                  // of the process that serves this mount, too
  Descriptor whole_;                  // keeps the file system until its first mount has a place
  TaskGroup tasks_;
  HttpServer http_;
  std::vector<Descriptor> leaving_;  // of those who wait for this process to end
  std::unique_ptr<EventLoop::Timer> parent_timer_, look_timer_, control_timer_;
  std::thread unmounter_;
  std::string device_;    // of the mount, "MAJOR:MINOR"
  std::string name_;      // for the cluster's status pages
  bool started_ = false;  // the engine
  bool ready_ = false;    // mounted, the kernel has agreed
  bool ended_ = false;    // unmounted
  int stop_ = 0;          // SIGTERM and SIGINT received
  bool taken_away_ = false;
  Status result_;
};

}  // namespace shoal::fuse
