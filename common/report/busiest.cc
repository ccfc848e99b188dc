#include "common/report/busiest.h"

#include <nlohmann/json.hpp>

#include "common/report/status.h"
#include "common/report/user_name.h"
#include "common/report/values.h"

namespace shoal {
namespace {

nlohmann::ordered_json ListJson(const BusyList& list, uint32_t window_ms) {
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const auto& busy : list) {
    nlohmann::ordered_json one;
    PutName(one, "name", busy.name());
    one["id"] = busy.id();
    one.update(ActivityJson(busy.activity(), window_ms));
    all.push_back(std::move(one));
  }
  return all;
}

}  // namespace

BusyList NamedUsers(const pb::TopResponse& top) {
  BusyList users = top.users();
  for (pb::Busy& user : users)
    user.set_name(UserName(static_cast<uint32_t>(user.id())) + (user.name().empty() ? "" : " on " + user.name()));
  return users;
}

nlohmann::ordered_json BusiestJson(const pb::TopResponse& top) {
  const uint32_t ms = top.window_ms();
  return {{"window_seconds", ms / 1000.0},          {"all", ActivityJson(top.all(), ms)},
          {"mounts", ListJson(top.mounts(), ms)},   {"operations", ListJson(top.operations(), ms)},
          {"servers", ListJson(top.servers(), ms)}, {"directories", ListJson(top.directories(), ms)},
          {"users", ListJson(NamedUsers(top), ms)}};
}

}  // namespace shoal
