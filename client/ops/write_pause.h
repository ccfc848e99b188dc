// WritePause: holds back this client's writes while the metaserver takes a snapshot (PAUSE_WRITES).
#pragma once

#include <unordered_set>

#include "client/write/writer.h"

namespace shoal::client {

// Holds back this client's writes while the metaserver records a snapshot. The client answers the HOLD step of
// PAUSE_WRITES only when the metaserver has every change that was acknowledged to programs. After that, the client
// needs a new permission from the metaserver to write any chunk, even if the pause ends by timeout. Files that the
// request exempts are not flushed and keep their permissions, but writes to them wait too.
// Owner: EngineImpl; lives on its loop. Errors go to the metaserver, which tries again.
class WritePause {
 public:
  WritePause(Core& core, Writer& writer) : core_(core), writer_(writer) {}

  void Hear(Request request);
  // Ends a pause that is under way.
  void Stop();

 private:
  void Enter(WriteGate::Phase phase);
  Task<void> WriteOut(Request request, bool hold);
  Task<void> FlushIncluded();
  bool IsAllCommitted() const;

  Core& core_;
  Writer& writer_;
  std::unordered_set<InodeId> exempt_;
  uint64_t steps_ = 0;
  std::unique_ptr<EventLoop::Timer> limit_;
};

}  // namespace shoal::client
