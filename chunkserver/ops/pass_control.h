// PassControl: authorizes the requests of clients that use a client key instead of the cluster key.
#pragma once

#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "common/base/mutex.h"
#include "common/proto/control.pb.h"
#include "common/rpc/pass.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Checks passes, the capabilities for chunks that the metaserver issues (common/rpc/pass.h). A client with a client key
// (Connection::rights) needs one; a peer with the cluster key is not checked. A refused request normally gets
// kAccessDenied, or kLeaseLapsed if a fresh pass may help. Owned by the Node. Thread-safe.
class PassControl {
 public:
  explicit PassControl(const RpcContext& context) : context_(context) {}

  // Installs the rules for checking capabilities, which come with the metaserver's answers to heartbeats: the current
  // epoch (the ten-minute period by which capabilities expire) and the revoked client keys.
  void Hear(const pb::PassRules& rules);

  // Checks that the capability `pass` lets the client access this version of the chunk. `reads` demands the right to
  // read; otherwise the right to sync and verify is enough.
  Status Check(const Connection& client, ChunkId chunk, ChunkVersion version, std::string_view pass, bool reads) const;
  // Checks that the metaserver issued the write's capability for exactly this list of replicas and this permission to
  // write. For a write that copies from another chunk, returns kNoData if the client may not read that chunk, or lacks
  // the metaserver's proof of the source server's address.
  Status CheckWrite(const Connection& client, const pb::WriteChunkRequest& request) const;

 private:
  // An immutable snapshot of what is needed to check capabilities.
  struct Rules {
    uint32_t epoch = 0;
    std::set<uint32_t> ended;  // serial numbers of revoked and expired client keys
    std::vector<ClusterKey::Secret> secrets;
    bool IsOld(uint32_t made) const { return made + 1 < epoch; }
  };
  std::shared_ptr<const Rules> rules() const;
  static Status CheckPass(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                          std::string_view pass, bool reads);
  static Status CheckTerms(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                           std::string_view pass, const PassTerms* terms);

  const RpcContext& context_;
  mutable Mutex mutex_;
  std::shared_ptr<const Rules> rules_ SHOAL_GUARDED_BY(mutex_) = std::make_shared<const Rules>();
};

}  // namespace shoal
