// WritePause: one instant over all clients, for a snapshot.
#pragma once

#include <unordered_map>

#include "common/proto/areas.pb.h"
#include "metaserver/sessions/client_calls.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {

// First all clients write out and stop buffering, for as long as that takes. Then they hold new writes, commit the few
// that were under way, and void their grants. They resume by themselves after a time limit; if the operation has not
// run by then, all of it is tried again.
//
// It covers all areas, because an open file may move from one to another. Owner: AreaService; namespace thread.
class WritePause {
 public:
  WritePause(Background& background, Driver& driver, Sessions& sessions, ChunkHooks& chunks, ClientCalls& clients,
             Metrics& metrics);

  // Runs the operation at an instant when the metadata has all that any program was told to be done, and nobody can
  // change a chunk without a new grant. One at a time. Errors: the operation's; kTimeout.
  Task<Result<TxnId>> Run(FunctionRef<Status(View&)> operation, SteadyTime deadline);

 private:
  Task<Result<TxnId>> RunHeld(FunctionRef<Status(View&)> operation, Duration limit);
  // Those that have not answered this step yet.
  Task<Status> AskAll(pb::PauseWritesRequest::Step step, Duration limit, SteadyTime deadline);
  Task<void> AskOne(SessionId id, const pb::PauseWritesRequest* request, SteadyTime deadline, Status* all);
  bool AreAllHeld();
  void Resume();

  Background& background_;
  Driver& driver_;
  Sessions& sessions_;
  ChunkHooks& chunks_;
  ClientCalls& clients_;
  std::unordered_map<SessionId, uint64_t> answered_;  // with Session::grants of then
  Histogram& held_seconds_;
};

}  // namespace shoal::meta
