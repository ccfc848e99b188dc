// SessionListener: the callbacks through which a Session queries and notifies the rest of the client.
#pragma once

#include <memory>
#include <set>

#include "client/base/attr.h"
#include "client/session/lock_fence.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// Callbacks from a Session. They are called on its event loop, never before Session::Start, and can't fail. The
// listener must stay alive until the session's Stop has finished.
class SessionListener {
 public:
  // ---- a session is opened or resumed ----
  // Adds the client's leases, open inodes and locks to `request`, so that the metaserver can resume the session. Called
  // for every OPEN_SESSION.
  virtual void FillOpen(pb::OpenSessionRequest& request) = 0;
  // Reports what the client's access key allows. Called only if the client uses a client key.
  virtual void HearRights(const pb::ClientRights& rights) = 0;
  // Reports that the metaserver did not restore some of the client's file locks (response.lost_locks), or has opened a
  // new session. Called before Resumed.
  virtual void LocksLost(const pb::OpenSessionResponse& response) = 0;
  // Lets the listener stop the programs that have lost a lock. Called before ordinary requests are sent on a new
  // connection.
  virtual Task<void> FenceFormerHolders() { co_return; }
  // Returns the fence that must admit each change before it is sent, or null if no program has lost an exclusive lock.
  virtual LockFence* RaisedFence() { return nullptr; }
  // Reports that the session continues on a new connection. Called after any replay of lost changes, and before
  // ordinary requests are sent on the connection.
  virtual void Resumed() = 0;

  // ---- leases ----
  // Reports that the client must stop relying on its leases, for example because the session was replaced or others may
  // have changed the cached inodes. If `certain` is false, as when the metaserver is merely silent, the metaserver may
  // still consider the leases held.
  virtual void LeasesLost(bool certain) = 0;
  // Reports that a power cut of the metaserver may have lost acknowledged changes to names and to `inodes`. Called
  // after LeasesLost.
  virtual void ChangesLost(const std::set<InodeId>& inodes) = 0;
  // Lets the listener correct what `request` says about the client's leases. Called before sending or resending a
  // request if it is asynchronous, or if the leases were lost since it was made.
  virtual void AmendOutdated(pb::Method method, google::protobuf::MessageLite& request) = 0;

  // ---- requests of the metaserver, which the listener answers ----
  // Handles RECALL_LEASES, by which the metaserver takes leases back.
  virtual void HearRecall(Request request) = 0;
  // Handles SET_MODE, by which the metaserver says whether the file system is writable, and reports changes in free
  // space and in the features in use.
  virtual void HearMode(Request request) = 0;
  // Handle PAUSE_WRITES, which holds back writes for a snapshot, and RECALL_CREDIT, which takes back the client's share
  // of a quota.
  virtual void HearPause(Request request) = 0;
  virtual void HearCreditRecall(Request request) = 0;

  // ---- KEEP_ALIVE ----
  // FillKeepAlive adds the listener's fields to each KEEP_ALIVE request. HearKeepAlive receives each response.
  virtual void FillKeepAlive(pb::KeepAliveRequest& request) = 0;
  virtual void HearKeepAlive(const pb::KeepAliveResponse& response) = 0;
  // Returns true if this client keeps no state for the inode, and so neither has it open nor is opening it.
  virtual bool IsClosed(InodeId inode) const = 0;

  // ---- RELEASE ----
  // Called just before the metaserver is told that the kernel does not know an inode, or that a lease is suspended.
  // Return false if that is no longer so.
  virtual bool Disowns(InodeId) { return false; }
  virtual bool HandsBack(InodeId) { return false; }

  // Called when the metaserver has denied a request with the credentials `refused`. Returns the calling process's
  // current credentials, or null if no change of them is known.
  virtual Task<std::shared_ptr<const Cred>> RenewCredentials(const Cred& refused) = 0;
  // Called when it has denied a request about snapshots. Returns the directories at which this user enters the file
  // system (Caller.tops).
  virtual Task<std::vector<InodeId>> TopsOf(const Cred& refused) = 0;

 protected:
  ~SessionListener() = default;
};

}  // namespace shoal::client
