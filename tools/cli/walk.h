// What the commands that walk over files share (fsck, scrub): asking part by part, names.
#pragma once

#include <functional>
#include <string>

#include "common/base/printable.h"
#include "common/proto/check.pb.h"
#include "tools/cli/cluster.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/progress.h"

namespace shoal::cli {

// PATH, or the whole file system when it is empty.
Result<Target> ResolveTree(const std::string& path, const Options& options, ClientSettings& settings);
// Where a walk begins.
pb::WalkRequest WalkOf(const Target& target);
// The full name of what a walk found: as PATH was written, and what is below.
std::string Below(const Target& target, const std::string& path);

// All parts of an FSCK; `part` is called with each, and the last one is the result.
Result<pb::FsckResponse> WalkFsck(Cluster& cluster, const Target& target,
                                  const std::function<void(const pb::FsckResponse&)>& part);

// All parts of another method that walks; the same.
template <typename Response, typename Request>
Result<Response> WalkAll(MetaConnection& metaserver, pb::Method method, Request request,
                         const std::function<void(const Response&)>& part) {
  for (uint64_t page = 1;; page++) {
    Result<Response> answer = metaserver.Call<Response>(method, request);
    if (!answer) return answer;
    part(*answer);
    request.mutable_walk()->set_run(answer->run());
    request.mutable_walk()->set_page(page);
    if (!answer->done()) continue;
    request.mutable_walk()->set_end(true);
    (void)metaserver.Call<Response>(method, request);  // else it is forgotten after a while
    return answer;
  }
}

}  // namespace shoal::cli
