#include "tools/cli/walk.h"

namespace shoal::cli {

Result<pb::FsckResponse> WalkFsck(Cluster& cluster, const Target& target,
                                  const std::function<void(const pb::FsckResponse&)>& part) {
  pb::FsckRequest request;
  *request.mutable_walk() = RequestFor<pb::WalkRequest>(target);
  return WalkParts(
      request, [&](const pb::FsckRequest& one) { return cluster.Run(cluster.engine().Fsck(one)); }, part);
}

}  // namespace shoal::cli
