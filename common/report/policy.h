// Formats storage policies and statistics of erasure-coded chunks as text and JSON.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace shoal::pb {
class Overview;
class PolicyOverview;
class PolicyRecord;
}  // namespace shoal::pb

namespace shoal {

// Returns a description such as "written to class ssd; after 1d coded 4+2 on class hdd", or "none". It is safe to
// print.
std::string PolicyText(const pb::PolicyRecord& policy);
nlohmann::ordered_json PolicyJson(const pb::PolicyRecord& policy);

// Returns how far the stored data conforms to the storage policies, as whole lines with labels in a column 12
// characters wide.
std::string PoliciesText(const pb::PolicyOverview& policies);
nlohmann::ordered_json PoliciesJson(const pb::PolicyOverview& policies);
// Returns the name of a pb::PolicyWait::Reason in --json and the metrics, such as "no_room".
const char* WaitName(int reason);

// These summarize the erasure-coded chunks by their k+m and by how many parts are present. The text is empty if there
// are no such chunks.
std::string PartsText(const pb::Overview& overview);
nlohmann::ordered_json PartsJson(const pb::Overview& overview);
bool AreShortOfParts(const pb::Overview& overview);  // whether any coded chunk lacks a part

}  // namespace shoal
