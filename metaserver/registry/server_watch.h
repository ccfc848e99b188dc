// ServerWatch: what follows when the state of a chunkserver changes.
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

// Notes deaths, ends the calls to the dead, wakes who waits for servers, and has clients told when there is room for
// whatever they write, or no longer. Namespace thread; owner: ChunkService.
class ServerWatch {
 public:
  ServerWatch(Background& background, Commit& commit, Journal& journal, Sessions& sessions, Mode& mode,
              Chunkservers& servers);

  // Called often: servers also die by the clock.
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
  std::set<ServerId> dead_;      // noted as such
  bool client_is_back_ = false;  // since the last tick
};

}  // namespace shoal::meta
