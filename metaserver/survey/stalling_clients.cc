#include "metaserver/survey/stalling_clients.h"

#include <fmt/format.h>

#include <map>

#include "common/base/printable.h"
#include "metaserver/events/paths.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/survey/health.h"

namespace shoal::meta {
namespace {

// A working client answers sooner, even if it has a full buffer to flush.
constexpr Duration kStallsAfter = 5s;
constexpr size_t kMostStalling = 20;

struct Stall {
  std::string client;
  InodeId inode;
  Duration lasts;
};

}  // namespace

Task<std::vector<pb::HealthCheck>> FindStallingClients(Sessions& sessions, Driver& driver, Store& store) {
  std::map<SessionId, Stall> stalls;
  for (const OpenRecalls::Recall& recall : sessions.recalls().all()) {
    const Duration lasts = sessions.Running() - recall.since;
    if (lasts < kStallsAfter || stalls.size() == kMostStalling) break;
    const Session* holder = sessions.Find(recall.holder);
    if (holder && !recall.is_excused())
      stalls.try_emplace(recall.holder, Printable(holder->name + " on " + holder->host), recall.inode, lasts);
  }
  const HealthCode& code = *FindHealthCode("CLIENT_STALLS");
  std::vector<pb::HealthCheck> checks;
  for (const auto& [session, stall] : stalls) {
    const std::string file = co_await DescribeFile(driver, store, stall.inode, kRootInode);
    pb::HealthCheck& check = checks.emplace_back();
    check.set_code(std::string(code.code));
    check.set_severity(code.severity);
    check.set_text(fmt::format("{} has kept others waiting for {} for {} s", stall.client, file, stall.lasts / 1s));
    check.set_next(fmt::format("wait, or end its session now: shoal evict {:x}", session.value));
  }
  co_return checks;
}

}  // namespace shoal::meta
