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
// A client without exclusive leases and write grants is normally not asked. For a client with few, PauseScope checks
// whether it can change the directories, and it is skipped if not. A client with many is asked at once, which is
// cheaper, and is checked only if it does not answer promptly; it is then skipped, or asked again and told which files
// it need not flush. Owner: AreaService; namespace thread.
class WritePause {
 public:
  // Why the snapshot of a directory is still waiting.
  struct Blocker {
    InodeId file;  // the file that holds up the snapshot; 0 if unknown
    std::string why;
  };
  using Blockers = std::map<InodeId, Blocker>;  // by directory

  WritePause(Background& background, Driver& driver, Sessions& sessions, Leases& leases, ChunkHooks& chunks,
             ClientCalls& clients, Metrics& metrics);

  // Pauses the clients' writes in `directories`, and runs `operation`. At that instant the metadata includes every
  // change there that was reported to a program as successful, and no chunk there can change without a new write grant.
  // If `hold` is false, writes are not blocked, and the operation runs as soon as the clients have flushed.
  // Calls `gives_up` several times a second while waiting, and fails with kTimeout once that returns true. Also returns
  // the operation's errors. Only one Run at a time.
  Task<Result<TxnId>> Run(std::set<InodeId> directories, bool hold, FunctionRef<Status(View&)> operation,
                          FunctionRef<bool(const Blockers&)> gives_up);

 private:
  struct Participant {
    // Set once the client has answered the current step (DRAIN or HOLD): its count of write grants (Session::grants)
    // then. If that count changes, the client must be asked again.
    std::optional<uint64_t> answered;
    bool skipped = false;
    bool asked = false;        // the client was asked to pause, and not yet told to resume
    std::set<InodeId> exempt;  // the files that the client was last told it need not flush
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
    SteadyTime judged{};  // when `gives_up` was last called
    // The total of open files of the clients that were examined to see whether they need to be asked to pause.
    size_t examined_opens = 0;
    int surprises = 0;  // attempts that failed because an unpaused client had begun to write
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
  // Sessions that reconnected late after a metaserver restart, and have since flushed their buffered changes.
  std::set<SessionId> caught_up_;
  Histogram& held_seconds_;
  Counter& asked_;
};

}  // namespace shoal::meta
