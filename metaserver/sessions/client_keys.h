// ClientKeys: the list of issued client keys, and the signatures that the metaserver makes for their holders.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/proto/areas.pb.h"
#include "common/proto/control.pb.h"
#include "common/proto/keys.pb.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Sessions;
struct Session;

// Keeps a ClientKeyRecord for every client key, until a while after the key is revoked or expires by this machine's
// clock. A client with a revoked, expired or unknown key is refused and its sessions are ended; chunkservers learn of
// ended keys with their next heartbeat, and remember the revoked ones in case the metadata is restored. Owner: Core.
// Namespace thread.
class ClientKeys final : public Component, CoreContext {
 public:
  ClientKeys(const CoreContext& context, Sessions& sessions);
  // Registers ADD_CLIENT_KEY, LIST_KEYS, REVOKE_CLIENT_KEY, LEND_KEY.
  void Register() override;
  Task<Status> Start() override;  // loads the key records
  void Interrupt() override { timer_.reset(); }
  // Sets the function that, within an operation, prepares a directory to be the root that a key is confined to
  // (namespace/key_root.h).
  void SetRootMaker(std::function<Status(View&, InodeId)> make) { make_root_ = std::move(make); }

  // Fails with kAccessDenied if the key is unknown, revoked or expired. Otherwise updates the key's time of last use. A
  // key lent by a mount that uses the cluster's own key has no record, and passes.
  Status Check(const pb::ClientRights& rights);
  // Returns the keys that were used in the last 14 days and expire within the next 14, the earliest first.
  std::vector<pb::ClientRights> Expiring() const;
  // Adds to `extent` the capabilities that a client with key `serial` must present to chunkservers. `reads`: whether it
  // may read the file. A write capability is added if the extent carries a write grant (its `lease` is set).
  void AddPasses(uint32_t serial, bool reads, pb::Extent* extent);
  // Signs a recipe (the time and ids that a request used, which the client sends back to replay it after a power cut)
  // for this request. Otherwise a client could put other clients' ids into it. IsOurs verifies the signature.
  void Sign(const pb::Caller& caller, pb::Recipe* recipe);
  bool IsOurs(const pb::Caller& caller, const pb::Recipe& recipe);
  // Records which cluster keys a chunkserver has, from its heartbeat.
  void Hear(const pb::HeartbeatRequest& request, const std::string& name, const std::string& host);
  // Revokes those of the keys that a registering chunkserver knows as revoked, but a restore has made valid again.
  Task<Status> RevokeAgain(const pb::RegisterRequest* request);
  // Forgets a removed chunkserver, so that a rotation of the cluster key does not wait for it.
  void ForgetServer(uint32_t server) { servers_.erase(server); }
  void FillRules(pb::PassRules* rules) const;
  // Returns whether the session's key is read-only, even if its client has not reconnected since a restart.
  bool IsReadOnly(const Session& session) const;

 private:
  struct Entry {
    pb::ClientKeyRecord record;
    int64_t seen_ns = 0;
  };
  struct Server {
    std::string name, host;
    std::vector<uint64_t> keys;
    SteadyTime heard;
    std::vector<uint32_t> revoked;  // the revoked keys that it has lately stored
  };
  Task<Result<TxnId>> Add(CallInfo info, const pb::AddClientKeyRequest& request, pb::AddClientKeyResponse& response);
  Task<Result<TxnId>> List(CallInfo info, const pb::ListKeysRequest& request, pb::ListKeysResponse& response);
  Task<Result<TxnId>> Revoke(CallInfo info, const pb::RevokeClientKeyRequest& request,
                             pb::RevokeClientKeyResponse& response);
  Task<Result<TxnId>> Lend(CallInfo info, const pb::LendKeyRequest& request, pb::LendKeyResponse& response);
  // Returns the record for a new key or, for a renewal, the existing record.
  Result<pb::ClientKeyRecord> RecordFor(const pb::AddClientKeyRequest& request) const;
  // Returns the valid (not revoked or expired) key with this name, or null.
  const Entry* FindNamed(const std::string& name) const;
  uint32_t NewSerial() const;
  // Writes the record in the current operation, and updates keys_ when that operation is applied.
  void Put(View& view, pb::ClientKeyRecord record);
  void PutRevoked(View& view, pb::ClientKeyRecord record);
  // Waits until the running chunkservers have stored that the key is revoked, but only for a few seconds: any that is
  // slow or down hears of it later.
  Task<void> AwaitStored(uint32_t serial);
  // Clears the flag that makes a directory a key's root, unless another valid key is confined to it. Call it in the
  // operation that revokes or deletes the key.
  void ReleaseRoot(View& view, const pb::ClientRights& rights) const;
  // Returns the path of a key's root directory, or "" if the key has none or the directory is gone.
  Task<Result<std::string>> PathOfRoot(InodeId root);
  // Ends the sessions whose keys are revoked, expired or unknown.
  void EndSessions();
  Task<void> Forget(std::vector<uint32_t> serials);
  Task<void> SaveSeen(std::vector<uint32_t> serials);
  void Tick();
  uint32_t epoch() const;
  const std::vector<ClusterKey::Secret>& secrets();
  const std::string& ProofOf(const std::string& address);

  Sessions& sessions_;
  std::map<uint32_t, Entry> keys_;  // by serial number
  std::map<uint32_t, Server> servers_;
  std::function<Status(View&, InodeId)> make_root_;
  std::shared_ptr<const ClusterKey> key_;    // the cluster key from which secrets_ were derived
  std::vector<ClusterKey::Secret> secrets_;  // for signing capabilities
  uint32_t places_epoch_ = 0;                // the signing period for which the entries of places_ are valid
  // Caches the signature of each chunkserver address (Replica.proof), by address.
  std::unordered_map<std::string, std::string> places_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
