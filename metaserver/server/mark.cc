#include "metaserver/server/mark.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "common/base/checksum.h"
#include "common/base/ini.h"
#include "common/base/printable.h"
#include "common/os/files.h"
#include "common/rpc/client_key.h"

namespace shoal::meta {
namespace {

constexpr const char* kPackagedMarks = "/var/lib/shoal-marks";
constexpr std::string_view kMarkPrefix = "metaserver-", kMarkSuffix = ".mark";

std::string MarkName(const MetaServerOptions& options) {
  return fmt::format("{}{:016x}{}", kMarkPrefix, Checksum(options.data_dir), kMarkSuffix);
}

// Parses the mark file at `path`, and stores in `listen` the address at which its metaserver has served.
Mark ReadMark(const std::string& path, std::string* listen) {
  Mark mark;
  for (const IniEntry& entry : ReadIni(path).value_or(std::vector<IniEntry>())) {
    const std::string& value = entry.value;
    if (entry.key == "cluster") mark.cluster = value;
    if (entry.key == "incarnation") mark.incarnation = static_cast<uint32_t>(std::strtoul(value.c_str(), nullptr, 10));
    if (entry.key == "txn") mark.txn = std::strtoull(value.c_str(), nullptr, 10);
    if (entry.key == "confirmed") mark.confirmed = value == "yes";
    if (entry.key == "listen") *listen = value;
    if (entry.key == "members") mark.members = SplitList(value);
    if (entry.key != "keys") continue;
    for (const std::string& key : SplitList(value)) mark.keys.push_back(std::strtoull(key.c_str(), nullptr, 16));
  }
  return mark.keys.empty() ? Mark() : mark;  // the keys are the last line, so without them the file is damaged
}

bool HasKeyOf(const Mark& mark, const MetaServerOptions& options) {
  return std::ranges::find_first_of(mark.keys, KeyIds(options.key)) != mark.keys.end();
}

}  // namespace

std::string UsualMarkDirectory(const std::string& key_file) {
  std::string beside = std::filesystem::path(key_file).parent_path();
  const bool writable = access(beside.c_str(), W_OK) == 0, closed = key_file.starts_with("/etc/") || !writable;
  if (closed && access(kPackagedMarks, W_OK) == 0) return kPackagedMarks;
  const char* home = std::getenv("HOME");
  return writable || !home || *home != '/' ? beside : std::string(home) + "/.local/state/shoal";
}

std::string MarkPath(const MetaServerOptions& options) { return options.mark_dir + "/" + MarkName(options); }

std::optional<Mark> LoadMark(const MetaServerOptions& options) {
  if (options.mark_dir.empty() || access(MarkPath(options).c_str(), F_OK) != 0) return std::nullopt;
  std::string listen;
  Mark mark = ReadMark(MarkPath(options), &listen);
  if (!mark.keys.empty() && !HasKeyOf(mark, options)) return std::nullopt;
  return mark;
}

std::optional<Mark> FindMarkOfAddress(const MetaServerOptions& options) {
  if (options.mark_dir.empty() || options.listen.port == 0) return std::nullopt;
  for (const std::string& name : RealFiles().List(options.mark_dir).value_or(std::vector<std::string>())) {
    if (!name.starts_with(kMarkPrefix) || !name.ends_with(kMarkSuffix)) continue;
    std::string listen;
    Mark mark = ReadMark(options.mark_dir + "/" + name, &listen);
    if (listen == options.listen.ToString() && HasKeyOf(mark, options)) return mark;
  }
  return std::nullopt;
}

Status SaveMark(const MetaServerOptions& options, const Mark& mark) {
  if (options.mark_dir.empty()) return {};
  TRY(MakeDirectories(RealFiles(), options.mark_dir));
  return ReplaceFile(
      RealFiles(), options.mark_dir, MarkName(options),
      fmt::format("# Written by shoal-metaserver, which makes no new file system in {}\n"
                  "cluster = {}\nincarnation = {}\nconfirmed = {}\nlisten = {}\nmembers = {}\n"
                  "txn = {}\nkeys = {:016x}\n",
                  Printable(options.data_dir), mark.cluster, mark.incarnation, mark.confirmed ? "yes" : "no",
                  options.listen.ToString(), fmt::join(mark.members, ", "), mark.txn, fmt::join(mark.keys, ", ")));
}

}  // namespace shoal::meta
