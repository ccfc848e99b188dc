// Makes older releases of `shoal health` show a warning for health checks whose codes they don't know.
#include <fmt/format.h>

#include <algorithm>

#include "metaserver/survey/health.h"

namespace shoal::meta {
namespace {

// The error and warning codes that release 0.1.0 understands. Never add to this list.
constexpr std::string_view kTroublesKnownToAll[] = {"READ_ONLY",    "METADATA_DAMAGED",
                                                    "CHUNKS_LOST",  "CHUNKS_UNAVAILABLE",
                                                    "NO_SERVERS",   "FULL",
                                                    "WRITES_WAIT",  "DISK_FAILED",
                                                    "UNREACHABLE",  "FEW_SERVERS",
                                                    "SERVER_AWAY",  "CHUNKS_SHORT",
                                                    "DISK_FULL",    "NEARLY_FULL",
                                                    "RESTORING",    "BACKUP_FAILED",
                                                    "BACKUP_LATE",  "TAKE_OVER_WAITS",
                                                    "NO_TAKE_OVER", "METASERVER_AWAY",
                                                    "ETCD_NO_VOTE", "STANDBY_SHORT_OF_SPACE",
                                                    "DRAIN_STUCK"};

}  // namespace

void AddCheckForOldCommands(pb::Overview* overview) {
  const auto& checks = overview->checks();
  const auto is_known = [](const auto& check) { return std::ranges::count(kTroublesKnownToAll, check.code()) > 0; };
  if (checks.empty() || checks[0].severity() < pb::WARNING || std::ranges::any_of(checks, is_known)) return;
  pb::HealthCheck check = checks[0];
  check.set_text(
      fmt::format("in fact {}, which this program may be too old to explain: {}", check.code(), check.text()));
  check.set_code("FEW_SERVERS");
  check.set_severity(pb::WARNING);
  check.set_next("upgrade this program, or run 'shoal health' on the metaserver's machine");
  *overview->add_checks() = std::move(check);
}

}  // namespace shoal::meta
