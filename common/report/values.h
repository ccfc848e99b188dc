// How servers and file times look in answers; shared by status, servers, stat and dev status.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "common/base/printable.h"
#include "common/report/table.h"

namespace shoal::pb {
class ScrubProgress;
class ServerStatus;
}  // namespace shoal::pb

namespace shoal {

// How far scrubbing is: of a disk, or of the metadata.
nlohmann::ordered_json ScrubJson(const pb::ScrubProgress& scrub);
nlohmann::ordered_json ServerJson(const pb::ServerStatus& server);
// "safe", "lost", ...: how --json names the safety of a chunk or file.
const char* SafetyName(int safety);
// "file", "directory", ...: the type in an st_mode.
const char* FileTypeName(uint32_t mode);
std::string FormatPercent(uint64_t part, uint64_t whole);
// Nanoseconds since 1970 by RFC 3339, UTC, with the fraction.
std::string FormatTime(int64_t ns);
std::string Base64(const std::string& bytes);
std::string FromBase64(const std::string& text);
// Puts `name` under "name", or under "name_b64" when it is not UTF-8.
void PutName(nlohmann::ordered_json& object, const std::string& key, const std::string& name);
// What PutName has put. Throws what nlohmann throws when there is nothing.
std::string GetName(const nlohmann::ordered_json& object, const std::string& key);

}  // namespace shoal
