// WritePause: the client's side of PAUSE_WRITES.
#pragma once

#include <unordered_set>

#include "client/write/writer.h"

namespace shoal::client {

// Holds back this client's writes while the metaserver records a snapshot. Once the client has answered the HOLD step
// of PAUSE_WRITES, the metaserver has every change that programs were told is done. The client then changes no chunk
// until the metaserver grants it anew, even if the pause ends by timeout. Files that the request exempts are not
// flushed, and stay writable.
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
