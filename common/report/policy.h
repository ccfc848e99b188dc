// How storage policies and coded chunks look in answers.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal::pb {
class Overview;
class PolicyOverview;
class PolicyRecord;
}  // namespace shoal::pb

namespace shoal {

// "written to class ssd; after 1d coded 4+2 on class hdd", or "none". Printable.
std::string PolicyText(const pb::PolicyRecord& policy);
nlohmann::ordered_json PolicyJson(const pb::PolicyRecord& policy);

// How far the policies are reached: whole lines, with labels in a column of 12.
std::string PoliciesText(const pb::PolicyOverview& policies);
nlohmann::ordered_json PoliciesJson(const pb::PolicyOverview& policies);
// "no_room": how --json and the metrics name a pb::PolicyWait::Reason.
const char* WaitName(int reason);

// Coded chunks by shape and by how many parts are present. The text is empty if there are none.
std::string PartsText(const pb::Overview& overview);
nlohmann::ordered_json PartsJson(const pb::Overview& overview);
bool AreShortOfParts(const pb::Overview& overview);  // some of them

}  // namespace shoal
