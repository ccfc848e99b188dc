// Turns: the order among the requests of one client.
#pragma once

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "common/proto/meta.pb.h"
#include "metaserver/txn/session_table.h"

namespace shoal::meta {

// A client that knows a request's outcome has told its caller before it is executed here (Caller.early): so these are
// executed in their order, and before everything that the client asks later. Each request names the one that must come
// before it, if that has no answer yet (Caller.after). They arrive in their order and are mostly executed at once; only
// while one waits for something (a cold record), or after a reconnection, others wait for it. Owner: Driver; namespace
// thread. Errors: kTimeout, when an earlier one did not come in time; kSessionEnded, when the session has ended
// meanwhile.
class Turns {
 public:
  Turns(EventLoop& loop, SessionTable& sessions) : loop_(loop), sessions_(sessions), changed_(loop) {}
  // What must come before this one was executed.
  bool IsNow(const pb::Caller& caller) const;
  Task<Status> Wait(const pb::Caller* caller, SteadyTime until);
  // It was executed, or refused.
  void Over(const pb::Caller& caller, const Status& outcome);
  // Nobody needs to wait in it any more.
  void SessionGone() { changed_.WakeAll(); }
  void Stop();

 private:
  EventLoop& loop_;
  SessionTable& sessions_;
  WaitList changed_;
  bool stopping_ = false;
};

}  // namespace shoal::meta
