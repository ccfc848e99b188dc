#include "metaserver/server/reserve.h"

#include <algorithm>
#include <thread>

#include "common/base/log.h"
#include "metaserver/db/state_db.h"
#include "metaserver/server/inquiry.h"
#include "metaserver/server/mark.h"
#include "metaserver/standby/member_file.h"

namespace shoal::meta {

void WaitInReserve(MetaServerOptions& options, const std::function<void(const std::string&)>& waits) {
  const auto is_empty = [&dir = options.data_dir] { return !HasState(dir) && !standby::IsMember(RealFiles(), dir); };
  if (!is_empty()) return;
  MetaServerOptions asking = options;
  asking.listen = {"127.0.0.1", 0};
  asking.meta.insert(asking.meta.end(), options.join.begin(), options.join.end());
  const std::optional<Mark> mark = LoadMark(options);
  for (size_t i = 0; mark && i < mark->members.size(); ++i) {
    if (const auto member = Address::Parse(mark->members[i], kMetaPort)) asking.meta.push_back(*member);
  }
  RpcContext context;
  context.key = options.key;
  context.role = pb::ROLE_NONE;
  context.admit = [](const Visitor&) {
    return Fail(ErrorCode::kNotReady, "this metaserver has no metadata, and waits to become a standby");
  };
  EventLoop loop("reserve", Duration::zero());
  loop.Start();
  SilenceLog();  // don't log each refused connection; logging begins when the metaserver starts
  const Dispatcher nothing;
  RpcServer door({&loop}, context, nothing);
  const Status listening = door.Listen(options.listen);  // on failure, the normal startup reports the error
  for (std::string said; listening && is_empty();) {
    context.RefreshKey();
    options.key = asking.key = *context.current_key();
    const std::vector<Neighbour> found = Inquire(loop, asking, asking.meta, {}).value_or(Findings()).neighbours;
    const bool alone = std::ranges::any_of(found, &Neighbour::serves);
    const auto takes_standbys = [](const Neighbour& one) { return one.has_standbys && !one.cluster.empty(); };
    if (std::ranges::any_of(found, takes_standbys) || (mark && !alone)) break;
    const std::string why =
        alone ? "the cluster has no standbys yet" : "no metaserver answers at " + Address::ToString(options.join);
    if (std::exchange(said, why) != why) waits(why);
    std::this_thread::sleep_for(1s);
  }
  door.Stop();
  loop.Stop();
}

}  // namespace shoal::meta
