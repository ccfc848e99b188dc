// WritePause: briefly stops the writes of all clients, so that a snapshot captures one instant.
#pragma once

#include <map>
#include <set>
#include <string>

#include "common/proto/areas.pb.h"
#include "metaserver/sessions/client_calls.h"
#include "metaserver/sessions/pause_scope.h"

namespace shoal::meta {

// Pauses writers for a snapshot in two steps. DRAIN: the clients flush and stop buffering, however long that takes.
// HOLD: they block new writes, commit those under way, and give up their write grants. They resume by themselves after
// a time limit; if the snapshot's operation has not run by then, both steps are repeated.
//
// A client without exclusive leases and write grants is not asked. For a client with few, PauseScope checks whether it
// can change the directories, and it is skipped if not. A client with many is asked at once, which is cheaper, and is
// checked only if it does not answer promptly; it is then skipped, or asked again and told which files it need not
// flush. Owner: AreaService; namespace thread.
class WritePause {
 public:
  // Why the snapshot of a directory is still waiting.
  struct Blocker {
    InodeId file;  // 0 if unknown
    std::string why;
  };
  using Blockers = std::map<InodeId, Blocker>;  // by directory

  WritePause(Background& background, Driver& driver, Sessions& sessions, Leases& leases, ChunkHooks& chunks,
             ClientCalls& clients, Metrics& metrics);

  // Runs `operation` at an instant when the metadata includes every change in `directories` that a program was told had
  // succeeded, and nobody can change a chunk there without a new write grant. Only one Run at a time. While it waits,
  // it calls `gives_up` several times a second. Errors: the operation's; kTimeout once `gives_up` has returned true.
  // Without `hold`, the operation runs as soon as the clients have flushed.
  Task<Result<TxnId>> Run(std::set<InodeId> directories, bool hold, FunctionRef<Status(View&)> operation,
                          FunctionRef<bool(const Blockers&)> gives_up);

 private:
  struct Participant {
    std::optional<uint64_t> answered;  // Session::grants when it answered the current step, if it has
    bool skipped = false;
    bool asked = false;        // since the clients last resumed
    std::set<InodeId> exempt;  // the files that it was last told it need not flush
    Blockers blocks;
  };
  struct Job {
    PauseScope scope;
    FunctionRef<Status(View&)> operation;
    FunctionRef<bool(const Blockers&)> gives_up;
    std::map<SessionId, Participant> participants;
    Blockers cuts;
    bool may_skip = true;  // whether unaffected clients and files may be left unpaused
    bool given_up = false;
    SteadyTime judged{};        // when `gives_up` was last asked
    size_t examined_opens = 0;  // open files of the clients that were checked instead of asked first
    int surprises = 0;          // attempts that failed because an unpaused client had begun to write
  };

  Task<Result<TxnId>> RunHeld(Job* job, Duration limit);
  // Sends `step` to the clients that must pause and have not answered it yet, and waits for them.
  Task<Status> AskAll(Job* job, pb::PauseWritesRequest::Step step, Duration limit, SteadyTime deadline);
  bool MustAnswer(const Job& job, const Session& session) const;
  bool TakesPart(const Job& job, const Session& session) const;
  // Asks the client to pause its writes, unless a cheap check shows that it can change nothing in the snapshot's
  // directories.
  Task<void> ExamineOrAsk(Job* job, SessionId id, pb::PauseWritesRequest request, Status* all);
  Task<void> AskOne(Job* job, SessionId id, pb::PauseWritesRequest request, SteadyTime deadline, Status* all);
  // Finds out what a client that is slow to pause may be changing in the snapshot's directories. Resets `attempt` if
  // the client has to be sent a new request, listing more files that it need not flush.
  Task<void> Examine(Job* job, SessionId id, SteadyTime deadline, ClientCalls::Outcome* attempt);
  // Runs the job's operation if all writers are paused. Returns false if some must be asked again, or a truncation has
  // to end first.
  Result<bool> RunIfHeld(View& view, Job* job);
  Result<bool> IsHeld(View& view, Job* job, const Session& session, std::vector<Key>* granted);
  bool IsGivenUp(Job* job) const;
  Task<void> Resume(Job* job);

  Background& background_;
  Driver& driver_;
  Sessions& sessions_;
  Leases& leases_;
  ChunkHooks& chunks_;
  ClientCalls& clients_;
  std::set<SessionId> caught_up_;  // sessions that returned late after a restart, and have flushed since
  Histogram& held_seconds_;
  Counter& asked_;
};

}  // namespace shoal::meta
