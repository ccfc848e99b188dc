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

// The files that a walk lists: up to `limit` of the worse kind, and as many others. A plain value.
template <typename File>
struct FoundFiles {
  size_t limit = 0;
  std::vector<File> worse, others;

  void Add(const File& file, bool is_worse) {
    std::vector<File>& list = is_worse ? worse : others;
    if (list.size() < limit) list.push_back(file);
  }
  // The worse ones first.
  template <typename F>
  void Each(F&& f) const {
    for (const File& file : worse) f(file);
    for (const File& file : others) f(file);
  }
  size_t size() const { return worse.size() + others.size(); }
};

// Names the target in a request that has an inode and a path.
template <typename Request>
Request RequestFor(const Target& target) {
  Request request;
  target.is_inode ? request.set_inode(target.inode.value) : request.set_path(target.path);
  return request;
}

// All parts of a method that walks, each asked for with `ask`. `part` is called with each, and the last is the result.
template <typename Response, typename Request, typename Ask>
Result<Response> WalkParts(Request request, const Ask& ask, const std::function<void(const Response&)>& part) {
  for (uint64_t page = 1;; page++) {
    Result<Response> answer = ask(request);
    if (!answer) return answer;
    part(*answer);
    request.mutable_walk()->set_run(answer->run());
    request.mutable_walk()->set_page(page);
    if (!answer->done()) continue;
    request.mutable_walk()->set_end(true);
    (void)ask(request);  // else it is forgotten after a while
    return answer;
  }
}

Result<pb::FsckResponse> WalkFsck(Cluster& cluster, const Target& target,
                                  const std::function<void(const pb::FsckResponse&)>& part);

template <typename Response, typename Request>
Result<Response> WalkAll(MetaConnection& metaserver, pb::Method method, Request request,
                         const std::function<void(const Response&)>& part) {
  return WalkParts(
      std::move(request), [&](const Request& one) { return metaserver.Call<Response>(method, one); }, part);
}

}  // namespace shoal::cli
