#include "tools/cli/balance/watch.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/cluster/states.h"
#include "common/daemon/config.h"
#include "common/report/balance.h"
#include "common/report/numbers.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {
constexpr Duration kRestartPatience = 120s;  // for a metaserver that is started again
}  // namespace

Result<pb::RebalanceResponse> WatchBalance(ClusterCommand& command,
                                           const std::function<bool(const pb::RebalanceResponse&)>& done,
                                           const std::function<std::optional<uint64_t>()>& own_time) {
  ProgressLine progress;
  auto heard = std::chrono::steady_clock::now();
  for (;; std::this_thread::sleep_for(1s)) {
    auto status = command.Poll<pb::RebalanceResponse>(pb::REBALANCE, pb::RebalanceRequest(), 10s);
    if (!status && std::chrono::steady_clock::now() - heard > kRestartPatience) return status;
    if (!status) continue;
    heard = std::chrono::steady_clock::now();
    const bool over = done(*status);
    const std::optional<uint64_t> own = own_time ? own_time() : std::nullopt;
    if (command.json()) {
      nlohmann::ordered_json json = BalanceJson(*status);
      if (own) json["drain_seconds_left"] = *own;
      command.PrintEvent("progress", json);
    }
    if (own) status->set_eta_seconds(*own);
    if (own_time) status->set_has_eta(own.has_value());
    const bool unplanned = own && StateIn(*status) != BalancerState::kMoving;  // as moves between disks are
    progress.Show(unplanned ? "draining, " + FormatDuration(FromSeconds(*own)) + " left" : BalanceLine(*status));
    if (over) return status;
  }
}

}  // namespace shoal::cli
