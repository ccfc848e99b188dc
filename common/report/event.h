// How events look in answers; shared by events, why and status.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "common/base/result.h"
#include "common/report/table.h"

namespace shoal::pb {
class Event;
}

namespace shoal {

const char* SeverityName(int severity);
// "2026-12-17 06:10:46", in the local time zone, as in logs.
std::string LocalTime(int64_t ns);
nlohmann::ordered_json EventJson(const pb::Event& event);
Table EventTable();
void AddEvent(Table& table, const pb::Event& event);

}  // namespace shoal
