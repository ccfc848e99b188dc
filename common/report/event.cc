#include "common/report/event.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <ctime>
#include <nlohmann/json.hpp>

#include "common/proto/events.pb.h"
#include "common/report/values.h"

namespace shoal {

const char* SeverityName(int severity) {
  switch (severity) {
    case pb::DETAIL: return "detail";
    case pb::INFO: return "info";
    case pb::WARNING: return "warning";
    default: return "error";
  }
}

std::string LocalTime(int64_t ns) {
  time_t seconds = ns / 1'000'000'000;
  tm local{};
  return localtime_r(&seconds, &local) ? fmt::format("{:%Y-%m-%d %H:%M:%S}", local) : std::to_string(ns);
}

nlohmann::ordered_json EventJson(const pb::Event& event) {
  nlohmann::ordered_json object;
  if (event.number()) object["number"] = event.number();
  object.update({{"time", FormatTime(event.time_ns())},
                 {"kind", event.kind()},
                 {"severity", SeverityName(event.severity())},
                 {"text", event.text()}});
  if (event.chunk()) {
    object["chunk"] = event.chunk();
    object["chunk_hex"] = fmt::format("{:016x}", event.chunk());
  }
  if (event.inode()) object["inode"] = event.inode();
  if (event.server()) object["server"] = event.server();
  if (event.session()) object["session"] = event.session();
  if (event.cause()) object["cause"] = event.cause();
  if (event.has_by()) {
    object["by"] = {{"key", nullptr}, {"host", event.by().host()}, {"user", event.by().user()}};
    if (!event.by().key().empty()) object["by"]["key"] = event.by().key();
  }
  return object;
}

Table EventTable() { return Table({"time", ">#", "because of", "severity", "kind", "what"}); }

void AddEvent(Table& table, const pb::Event& event) {
  table.Row({LocalTime(event.time_ns()), event.number() ? std::to_string(event.number()) : "",
             event.cause() ? fmt::format("#{}", event.cause()) : "", SeverityName(event.severity()), event.kind(),
             event.text()});
}

}  // namespace shoal
