#include "common/report/json.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <span>

#include "common/base/printable.h"
#include "common/report/values.h"

namespace shoal {
namespace {

// The keys whose values are user-chosen names, which may not be UTF-8.
constexpr std::string_view kNames[] = {"path",      "name",       "host", "rack",   "rack_label", "asked",
                                       "directory", "mountpoint", "disk", "server", "backup",     "newest"};
// The JSON keys whose values are 64-bit ids. The key "id" is treated likewise only if its value is at least kSmallId,
// since it is also used for server ids, which are small.
constexpr std::string_view kIds[] = {"inode", "chunk", "instance", "session", "run"};
constexpr uint64_t kSmallId = 1ull << 32;

bool IsOne(std::span<const std::string_view> of, const std::string& key) {
  return std::ranges::find(of, std::string_view(key)) != of.end();
}

nlohmann::ordered_json Sayable(const nlohmann::ordered_json& value) {
  using Json = nlohmann::ordered_json;
  if (value.is_string()) return Json(AsUtf8(value.get_ref<const std::string&>()));
  if (value.is_array()) {
    Json array = Json::array();
    for (const Json& element : value) array.push_back(Sayable(element));
    return array;
  }
  if (!value.is_object()) return value;
  Json object = Json::object();
  for (const auto& [key, member] : value.items()) {
    object[key] = Sayable(member);
    if (member.is_string() && IsOne(kNames, key) && !IsUtf8(member.get_ref<const std::string&>()))
      object[key + "_b64"] = Base64(member.get_ref<const std::string&>());
    const bool id =
        member.is_number_integer() && (IsOne(kIds, key) || (key == "id" && member.get<uint64_t>() >= kSmallId));
    if (id) object[key + "_text"] = std::to_string(member.get<uint64_t>());
  }
  return object;
}

}  // namespace

std::string JsonText(const nlohmann::ordered_json& answer, int indent) { return Sayable(answer).dump(indent); }

}  // namespace shoal
