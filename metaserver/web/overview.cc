#include "metaserver/web/overview.h"

#include <nlohmann/json.hpp>
#include <ranges>

#include "common/base/printable.h"
#include "common/report/areas.h"
#include "common/report/balance.h"
#include "common/report/busiest.h"
#include "common/report/status.h"
#include "common/report/user_name.h"
#include "common/report/values.h"
#include "metaserver/survey/health.h"

namespace shoal {
namespace {

void AddNextSteps(const pb::Overview& overview, nlohmann::ordered_json& checks) {
  for (auto [check, json] : std::views::zip(overview.checks(), checks)) {
    const meta::HealthCode* code = meta::FindHealthCode(check.code());
    // As in `shoal health`, the usual step of a mere effect is left out: its cause has the one that helps.
    if (!check.next().empty()) json["next"] = check.next();
    else if (code && !json.contains("cause")) json["next"] = code->next;
  }
}

void AddQuotaTexts(const pb::AreasOverview& areas, nlohmann::ordered_json& directories) {
  for (auto [area, json] : std::views::zip(areas.listed(), directories)) {
    json["label"] = Printable(area.path());
    nlohmann::ordered_json& quota = json["quota"];
    if (!quota.is_object()) continue;
    quota["text"] = QuotaText(area);
    if (!quota.contains("owners")) continue;
    for (auto [owner, listed] : std::views::zip(area.owners(), quota["owners"])) {
      const std::string name = owner.kind() == pb::OWNER_USER ? UserName(owner.owner()) : std::to_string(owner.owner());
      listed["text"] = std::string(OwnerKindName(owner)) + " " + name + ": " + OwnerText(owner);
    }
  }
}

}  // namespace

nlohmann::ordered_json PageOverview(const pb::TopResponse& top) {
  const pb::Overview& overview = top.overview();
  nlohmann::ordered_json json = StatusJson(top);
  AddNextSteps(overview, json["health"]);
  json["recovery"]["text"] = RecoveryText(overview);
  json["rebalance"]["text"] = BalanceLine(overview.rebalance());
  if (overview.has_areas()) AddQuotaTexts(overview.areas(), json["areas"]["directories"]);
  nlohmann::ordered_json& busiest = json["busiest"] = BusiestJson(top);
  for (const char* list : {"mounts", "users", "directories"}) {
    for (nlohmann::ordered_json& one : busiest[list]) one["label"] = Printable(GetName(one, "name"));
  }
  return json;
}

}  // namespace shoal
