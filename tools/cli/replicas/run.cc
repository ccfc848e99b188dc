#include "tools/cli/replicas/run.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/report/values.h"
#include "tools/cli/walk.h"

namespace shoal::cli {

pb::SetCopiesRequest CopiesRequestOf(const Target& target) {
  auto request = RequestFor<pb::SetCopiesRequest>(target);
  request.set_name(target.shown);
  return request;
}

nlohmann::ordered_json RunJson(const pb::CopiesRun& run) {
  nlohmann::ordered_json object{{"run", run.id()}};
  PutName(object, "path", run.name());
  object.update({{"copies", run.copies()},
                 {"since", FormatTime(run.since_ns())},
                 {"all_files_marked", run.marked()},
                 {"files", run.files()},
                 {"directories", run.directories()},
                 {"chunks", run.chunks()},
                 {"chunks_left", run.chunks_left()},
                 {"copy_bytes", run.bytes()},
                 {"copy_bytes_left", run.bytes_left()}});
  if (run.coded_chunks()) object["coded_chunks"] = run.coded_chunks();
  if (run.shared_chunks()) object["shared_chunks"] = run.shared_chunks();
  return object;
}

std::string RunText(const pb::CopiesRun& run) {
  std::string text = Count(run.files(), "file") + (run.marked() ? "" : " so far");
  text += fmt::format("; {} of {} left", run.chunks_left(), Count(run.chunks(), "chunk"));
  if (run.bytes_left()) text += fmt::format(", {} to copy", FormatSize(run.bytes_left()));
  return text;
}

std::string Copies(uint64_t n) { return n == 1 ? "1 copy" : fmt::format("{} copies", n); }

}  // namespace shoal::cli
