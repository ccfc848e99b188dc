// ServerWatch: reacts when the state of a chunkserver changes.
#pragma once

#include <set>

#include "common/base/ids.h"

namespace shoal::meta {

class Background;
class Chunkservers;
class Commit;
class Journal;
class Mode;
class Sessions;

// Logs the deaths of chunkservers, fails the calls pending to dead ones, and wakes tasks that wait for servers. Also
// has clients told whether the cluster has enough free space for them to buffer writes. Namespace thread; owner:
// ChunkService.
class ServerWatch {
 public:
  ServerWatch(Background& background, Commit& commit, Journal& journal, Sessions& sessions, Mode& mode,
              Chunkservers& servers);

  // Must be called often, because a server also becomes dead when its lease expires, which raises no event.
  void Tick();

 private:
  void Changed(ServerId id);
  void NoteDeath(ServerId id);
  void LookAtRoom();

  Background& background_;
  Commit& commit_;
  Journal& journal_;
  Sessions& sessions_;
  Mode& mode_;
  Chunkservers& servers_;
  std::set<ServerId> dead_;      // servers whose death has been logged
  bool client_is_back_ = false;  // a client has returned since the last tick
};

}  // namespace shoal::meta
