// The worker of a mount, or of several of one cluster: loop, engine, session, signals.
#pragma once

#include <memory>
#include <string>
#include <thread>

#include "client/engine.h"
#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/daemon/http.h"
#include "fuse/base/channel.h"
#include "fuse/base/control.h"
#include "fuse/base/mount_options.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/handover/handover.h"
#include "fuse/mounting/attach.h"
#include "fuse/mounting/sharing.h"
#include "fuse/ops/session.h"

namespace shoal::fuse {

// Blocks SIGINT, SIGTERM, SIGHUP and SIGUSR1, and gives a signalfd for them. No other thread may exist.
Result<Descriptor> CatchMountSignals();
bool AsksToUnmount(int signal, const MountOptions& options);
// Points the standard descriptors at /dev/null.
void LeaveTerminal();

// Serves one mount, and others of that cluster that join it (sharing.h), until the last of them is gone or its keeper
// has it retire. Owner: the worker's main function. Mount or Succeed is called once, on the only thread, which becomes
// the loop.
class MountProcess {
 public:
  MountProcess(const MountOptions& options, Channel& keeper);
  ~MountProcess();
  MountProcess(const MountProcess&) = delete;
  MountProcess& operator=(const MountProcess&) = delete;

  // Until the file system is unmounted. The error that stopped it from being mounted, or the first of writing out.
  // `parent`: a descriptor whose end of file means that nobody waits any more: first for the file system, then with the
  // descriptor by which that is to be mounted (-1: none).
  Status Mount(int parent);
  // The same for a mount that another worker has served.
  Status Succeed();

 private:
  Status Run();
  Status StartSession(Descriptor fuse);
  Task<void> Main();
  Task<Status> FindOther();
  Task<Status> Begin();
  Task<void> Join(Descriptor fuse);
  Descriptor MakeDetached();
  void SendAttachment(int descriptor, Place place);
  void TellTerminal();
  Task<void> WaitForEnd();
  Task<void> TakeAway();
  Task<void> Finish();
  Task<Status> SyncLast();
  Task<Status> StopEngine();
  Status WatchSignals();
  void OnSignals();
  void OnStop(int signal, int count);
  void CheckParent();
  [[noreturn]] void GiveUp(int exit_status);
  void OnUsable();
  Task<void> ProbeAnyMount();
  void ListenForUnmounts();
  std::string Places() const { return places_.empty() ? options_.mountpoint : places_; }
  void LookAround();
  Task<void> WriteOut(Descriptor asking);
  void SetReadAhead();
  void StartHttp();
  void OnKeeper();
  Status MakeEngine();
  void KeepKeySaved();
  Task<Status> TakeOver();
  Task<void> Retire();

  const MountOptions& options_;
  Channel& keeper_;
  int parent_ = -1;
  Descriptor signals_;
  client::ClientOptions engine_options_;  // but for the journal
  Handover handover_;
  Metrics metrics_;
  EventLoop loop_;
  WaitList changed_;  // one of the flags below has changed
  std::unique_ptr<client::Engine> engine_;
  std::unique_ptr<MountFs> fs_;
  std::unique_ptr<FuseSession> session_;
  std::unique_ptr<ControlSocket> control_;
  std::unique_ptr<Sharing> sharing_;  // null: this process serves one mount
  Attachment other_;                  // of the process that serves this mount, too
  std::string cluster_, why_not_shared_;
  Descriptor whole_;  // keeps the file system until its first mount has a place
  TaskGroup tasks_;
  HttpServer http_;
  std::vector<Descriptor> leaving_;  // of those who wait for this process to end
  std::unique_ptr<EventLoop::Timer> parent_timer_, look_timer_, control_timer_, http_timer_, key_timer_, probe_timer_;
  std::thread unmounter_;
  std::string device_;                     // of the mount, "MAJOR:MINOR"
  uint64_t told_early_losses_ = 0;         // by the last unmount
  std::string places_;                     // of the mounts that share this process, when it last looked
  bool started_ = false;                   // the engine
  bool ready_ = false;                     // mounted, the kernel has agreed
  bool ended_ = false;                     // unmounted
  int stop_ = 0;                           // SIGTERM and SIGINT received
  int stops_caught_ = 0, stops_told_ = 0;  // one signal may reach this process, its keeper, or both
  bool succeeds_ = false, retiring_ = false;
  bool taken_away_ = false;
  Status result_;
};

}  // namespace shoal::fuse
