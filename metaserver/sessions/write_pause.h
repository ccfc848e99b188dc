// WritePause: one instant over all clients, for a snapshot.
#pragma once

#include <map>
#include <set>
#include <string>

#include "common/proto/areas.pb.h"
#include "metaserver/sessions/client_calls.h"
#include "metaserver/sessions/pause_scope.h"

namespace shoal::meta {

// First the clients write out and stop buffering, for as long as that takes. Then they hold new writes, commit the few
// that were under way, and void their grants. They resume by themselves after a time limit; if the operation has not
// run by then, all of it is tried again.
//
// A client without exclusive leases and write grants takes no part. One with few is examined (PauseScope), and skipped
// if it can't change the directories. One with many is asked, which is cheaper, and examined only if it does not answer
// promptly; unless it is skipped then, it is asked again, and told which files it need not write out. Owner:
// AreaService; namespace thread.
class WritePause {
 public:
  // What a directory waits for. A plain value.
  struct Blocker {
    InodeId file;  // none: not known
    std::string why;
  };
  using Blockers = std::map<InodeId, Blocker>;  // by directory

  WritePause(Background& background, Driver& driver, Sessions& sessions, Leases& leases, ChunkHooks& chunks,
             ClientCalls& clients, Metrics& metrics);

  // Runs the operation at an instant when the metadata has all that any program was told to be done in the
  // directories, and nobody can change a chunk there without a new grant. One at a time. While it waits, it asks
  // `gives_up` several times a second. Errors: the operation's; kTimeout once `gives_up` has returned true.
  // Without `hold`, the operation runs as soon as the clients have written out.
  Task<Result<TxnId>> Run(std::set<InodeId> directories, bool hold, FunctionRef<Status(View&)> operation,
                          FunctionRef<bool(const Blockers&)> gives_up);

 private:
  struct Participant {
    std::optional<uint64_t> answered;  // the present step, with Session::grants of then
    bool skipped = false;
    bool asked = false;        // since the clients last resumed
    std::set<InodeId> exempt;  // as in its last request
    Blockers blocks;
  };
  struct Job {
    PauseScope scope;
    FunctionRef<Status(View&)> operation;
    FunctionRef<bool(const Blockers&)> gives_up;
    std::map<SessionId, Participant> participants;
    Blockers cuts;
    bool may_skip = true;  // clients and files
    bool given_up = false;
    SteadyTime judged{};        // when `gives_up` was last asked
    size_t examined_opens = 0;  // of those that were examined before they were asked
    int surprises = 0;          // instants that were missed because a client that was left alone had begun to write
  };

  Task<Result<TxnId>> RunHeld(Job* job, Duration limit);
  // Those that have not answered this step yet.
  Task<Status> AskAll(Job* job, pb::PauseWritesRequest::Step step, Duration limit, SteadyTime deadline);
  bool MustAnswer(const Job& job, const Session& session) const;
  bool TakesPart(const Job& job, const Session& session) const;
  // Asks it only if it can change the directories, or if finding that out would cost more.
  Task<void> ExamineOrAsk(Job* job, SessionId id, pb::PauseWritesRequest request, Status* all);
  Task<void> AskOne(Job* job, SessionId id, pb::PauseWritesRequest request, SteadyTime deadline, Status* all);
  // Resets `attempt` if the client has to be asked anew.
  Task<void> Examine(Job* job, SessionId id, SteadyTime deadline, ClientCalls::Outcome* attempt);
  // False: some have to be asked again, or a truncation has to end.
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
  std::set<SessionId> caught_up_;  // came back late after a restart, and have written out everything since
  Histogram& held_seconds_;
  Counter& asked_;
};

}  // namespace shoal::meta
