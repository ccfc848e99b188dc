// SessionListener: what a Session asks of the rest of the client, and what it tells it.
#pragma once

#include <memory>
#include <set>

#include "client/base/attr.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Called on the session's loop, and not before Session::Start. It outlives the session's Stop. No errors.
class SessionListener {
 public:
  // ---- a session is opened or resumed ----
  // What a resumed session must tell: leases, open inodes and locks. Called whenever one is opened.
  virtual void FillOpen(pb::OpenSessionRequest& request) = 0;
  // With a client key: what it allows.
  virtual void HearRights(const pb::ClientRights& rights) = 0;
  // The metaserver has not given back all locks (lost_locks). Called before Resumed.
  virtual void LocksLost(const pb::OpenSessionResponse& response) = 0;
  // The session goes on over a new connection; nothing has been sent there yet.
  virtual void Resumed() = 0;

  // ---- leases ----
  // The session was gone, and a new one stands in its place, or others may have changed what the leases were held on.
  // Not `certain`: the metaserver is only silent, and may still count them.
  virtual void LeasesLost(bool certain) = 0;
  // After LeasesLost: a power cut of the metaserver may have taken answered changes of names and of these inodes.
  virtual void ChangesLost(const std::set<InodeId>& inodes) = 0;
  // The leases were lost since this request was made, and it is sent (again): what it says of them is to be put right.
  virtual void AmendOutdated(pb::Method method, google::protobuf::MessageLite& request) = 0;

  // ---- requests of the metaserver, which the listener answers ----
  // It wants leases back (RECALL_LEASES).
  virtual void HearRecall(Request request) = 0;
  // It says whether the file system may be written (SET_MODE).
  virtual void HearMode(Request request) = 0;
  // PAUSE_WRITES and RECALL_CREDIT.
  virtual void HearPause(Request request) = 0;
  virtual void HearCreditRecall(Request request) = 0;

  // ---- KEEP_ALIVE ----
  // What else it tells, and what its answer says.
  virtual void FillKeepAlive(pb::KeepAliveRequest& request) = 0;
  virtual void HearKeepAlive(const pb::KeepAliveResponse& response) = 0;
  // Whether nothing of the inode is open or being opened here.
  virtual bool IsClosed(InodeId inode) const = 0;

  // The metaserver has refused something to this caller. Gives its credentials of now; null: they are the same.
  virtual std::shared_ptr<const Cred> RenewCredentials(const Cred& refused) = 0;

 protected:
  ~SessionListener() = default;
};

}  // namespace shoal::client
