#include "tools/cli/balance/watch.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/report/balance.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {
constexpr Duration kRestartPatience = 120s;  // for a metaserver that is started again
}  // namespace

Result<pb::RebalanceResponse> WatchBalance(ClusterCommand& command,
                                           const std::function<bool(const pb::RebalanceResponse&)>& done) {
  ProgressLine progress;
  auto heard = std::chrono::steady_clock::now();
  for (;; std::this_thread::sleep_for(1s)) {
    auto status = command.Poll<pb::RebalanceResponse>(pb::REBALANCE, pb::RebalanceRequest(), 10s);
    if (!status && std::chrono::steady_clock::now() - heard > kRestartPatience) return status;
    if (!status) continue;
    heard = std::chrono::steady_clock::now();
    if (command.json()) command.PrintEvent("progress", BalanceJson(*status));
    progress.Show(BalanceLine(*status));
    if (done(*status)) return status;
  }
}

}  // namespace shoal::cli
