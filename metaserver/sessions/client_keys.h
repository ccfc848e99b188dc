// ClientKeys: the register of client keys, and what only this metaserver can say for them.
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

class HandIn;
class Sessions;

// Every client key that was made has a record (ClientKeyRecord), until a while after it has ended: it was revoked, or
// the day that it names has passed by this machine's clock. Whoever comes with one that has ended, or that is not in
// the register, is refused; its sessions are ended, and chunkservers hear of it with their next heartbeat. Owner: Core.
// Namespace thread.
class ClientKeys final : public Component, CoreContext {
 public:
  ClientKeys(const CoreContext& context, Sessions& sessions, HandIn& hand_in);
  // Registers ADD_CLIENT_KEY, LIST_KEYS, REVOKE_CLIENT_KEY, LEND_KEY.
  void Register() override;
  Task<Status> Start() override;  // reads the register
  void Interrupt() override { timer_.reset(); }
  // Sets the part of an operation that prepares a directory to be a key's root (namespace/key_root.h).
  void SetRootMaker(std::function<Status(View&, InodeId)> make) { make_root_ = std::move(make); }

  // Whether the key counts now: kAccessDenied. It was seen.
  Status Check(const pb::ClientRights& rights);
  // The keys that were used lately and will soon expire, the earliest first.
  std::vector<pb::ClientRights> Expiring() const;
  // Adds what a client of this key has to show to chunkservers. `reads`: whether it may read the file. With a write
  // grant (a lease) it may write it.
  void AddPasses(uint32_t serial, bool reads, pb::Extent* extent);
  // A client could choose others' numbers in a recipe that it hands in: so it is signed for its request.
  void Sign(const pb::Caller& caller, pb::Recipe* recipe);
  bool IsOurs(const pb::Caller& caller, const pb::Recipe& recipe);
  // What a chunkserver says of its keys, and has to know.
  void Hear(const pb::HeartbeatRequest& request, const std::string& name, const std::string& host);
  // It was removed: no change of the key waits for it.
  void ForgetServer(uint32_t server) { servers_.erase(server); }
  void FillRules(pb::PassRules* rules) const;

 private:
  struct Entry {
    pb::ClientKeyRecord record;
    int64_t seen_ns = 0;
  };
  struct Server {
    std::string name, host;
    std::vector<uint64_t> keys;
    SteadyTime heard;
  };
  Task<Result<TxnId>> Add(CallInfo info, const pb::AddClientKeyRequest& request, pb::AddClientKeyResponse& response);
  Task<Result<TxnId>> List(CallInfo info, const pb::ListKeysRequest& request, pb::ListKeysResponse& response);
  Task<Result<TxnId>> Revoke(CallInfo info, const pb::RevokeClientKeyRequest& request,
                             pb::RevokeClientKeyResponse& response);
  Task<Result<TxnId>> Lend(CallInfo info, const pb::LendKeyRequest& request, pb::LendKeyResponse& response);
  // The record for a new key, or for one that is made anew.
  Result<pb::ClientKeyRecord> RecordFor(const pb::AddClientKeyRequest& request) const;
  // The one of this name that counts, or null.
  const Entry* FindNamed(const std::string& name) const;
  uint32_t NewSerial() const;
  // Part of an operation: what is known here changes when that is applied.
  void Put(View& view, pb::ClientKeyRecord record);
  // Part of an operation that ends a key: its root becomes an ordinary directory, unless another key needs it.
  void ReleaseRoot(View& view, const pb::ClientRights& rights) const;
  // Empty: the key has no root, or that is gone.
  Task<Result<std::string>> PathOfRoot(InodeId root);
  // Of keys that have ended.
  void EndSessions();
  Task<void> Forget(std::vector<uint32_t> serials);
  Task<void> SaveSeen(std::vector<uint32_t> serials);
  void Tick();
  void FindParentsFor(const pb::ClientRights& rights);
  Task<void> TryFindParents();
  uint32_t epoch() const;
  const std::vector<ClusterKey::Secret>& secrets();
  const std::string& ProofOf(const std::string& address);

  Sessions& sessions_;
  HandIn& hand_in_;
  std::map<uint32_t, Entry> keys_;  // by serial number
  std::map<uint32_t, Server> servers_;
  std::function<Status(View&, InodeId)> make_root_;
  bool finding_parents_ = false;
  std::shared_ptr<const ClusterKey> key_;                // of which `secrets_` are
  std::vector<ClusterKey::Secret> secrets_;              // for passes
  uint32_t places_epoch_ = 0;                            // of `places_`
  std::unordered_map<std::string, std::string> places_;  // Replica.proof, by address
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
