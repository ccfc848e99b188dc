#include "metaserver/db/gaps.h"

#include <fmt/format.h>

#include <sstream>

#include "common/base/checksum.h"

namespace shoal::meta {
namespace {

std::string GapLine(const std::string& history, uint64_t end, uint64_t next) {
  const std::string text = fmt::format("{} {} {}", end, next, history);
  return fmt::format("{} {:016x}", text, Checksum(text));
}

}  // namespace

Gaps Gaps::Add(Files& files, const std::string& data, const std::string& history, uint64_t end, uint64_t next) {
  const std::string path = data + "/" + kGapsFile;
  std::istringstream lines(ReadSmallFile(files, path).value_or(""));
  Gaps all;
  std::string text;
  for (std::string line; std::getline(lines, line);) {
    uint64_t from = 0, to = 0;
    std::istringstream(line) >> from >> to;
    // Drop a line that is damaged, is from another cluster or restore, or lies beyond this database's last transaction.
    if (line != GapLine(history, from, to) || to > end) continue;
    all.gaps_.emplace_back(from, to);
    text += line + "\n";
  }
  text += GapLine(history, end, next) + "\n";
  Result<std::unique_ptr<DiskFile>> file = files.Open(path, Files::Mode::kReadWrite);
  if (!file) file = files.Open(path, Files::Mode::kCreate);
  if (file && (*file)->Write(0, {reinterpret_cast<const uint8_t*>(text.data()), text.size()}))
    static_cast<void>((*file)->Truncate(text.size()));
  return all;
}

std::optional<uint64_t> Gaps::EndBefore(uint64_t txn) const {
  for (const auto& [end, next] : gaps_) {
    if (txn > end && txn < next) return end;
  }
  return std::nullopt;
}

}  // namespace shoal::meta
