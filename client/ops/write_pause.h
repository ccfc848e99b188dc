// WritePause: the client's side of PAUSE_WRITES.
#pragma once

#include <unordered_set>

#include "client/write/writer.h"

namespace shoal::client {

// Once HOLD is answered, the metaserver knows all that programs were told to be done, and this client changes no chunk
// until it has a new grant. That holds whether the pause ends by a message or by its time limit. Files that the
// request exempts are not awaited, and keep their grants. Owner: EngineImpl;
// lives on its loop. Errors go to the metaserver, which tries again.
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
