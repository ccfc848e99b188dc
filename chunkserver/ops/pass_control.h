// PassControl: what clients with keys of their own may do here.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string_view>
#include <vector>

#include "common/proto/control.pb.h"
#include "common/rpc/pass.h"
#include "common/rpc/rpc.h"

namespace shoal {

// Such a client (Connection::rights) is served only with the metaserver's pass (common/rpc/pass.h); for others, who
// have the cluster's key, nothing is looked at. Errors: kAccessDenied; kLeaseLapsed, when a new pass would help. Owner:
// Node. Any thread.
class PassControl {
 public:
  explicit PassControl(const RpcContext& context) : context_(context) {}

  // With each lease.
  void Hear(const pb::PassRules& rules);

  // `reads`: else it is for one who may only sync and verify the chunk.
  Status Check(const Connection& client, ChunkId chunk, ChunkVersion version, std::string_view pass, bool reads) const;
  // The write is by the chain and the grant that the metaserver has given. kNoData: its source may not be read, or is
  // not known to be where the client says.
  Status CheckWrite(const Connection& client, const pb::WriteChunkRequest& request) const;

 private:
  // Never changed.
  struct Rules {
    uint32_t epoch = 0;
    std::set<uint32_t> ended;  // keys
    std::vector<ClusterKey::Secret> secrets;
    bool IsOld(uint32_t made) const { return made + 1 < epoch; }
  };
  std::shared_ptr<const Rules> rules() const;
  static Status CheckPass(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                          std::string_view pass, bool reads);
  static Status CheckTerms(const Rules& rules, const pb::ClientRights& rights, const PassSubject& subject,
                           std::string_view pass, const PassTerms* terms);

  const RpcContext& context_;
  mutable std::mutex mutex_;  // guards what follows
  std::shared_ptr<const Rules> rules_ = std::make_shared<const Rules>();
};

}  // namespace shoal
