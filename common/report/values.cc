#include "common/report/values.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <openssl/evp.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "common/cluster/fill.h"
#include "common/daemon/config.h"
#include "common/proto/check.pb.h"
#include "common/proto/meta.pb.h"

namespace shoal {

nlohmann::ordered_json ScrubJson(const pb::ScrubProgress& scrub) {
  nlohmann::ordered_json json{{"running", scrub.started_ns() != 0},
                              {"done_ratio", scrub.permille() / 1000.0},
                              {"errors", scrub.errors()},
                              {"last_pass_ended", nullptr},
                              {"last_pass_errors", scrub.last_errors()}};
  if (scrub.last_ended_ns()) json["last_pass_ended"] = FormatTime(scrub.last_ended_ns());
  return json;
}

nlohmann::ordered_json ServerJson(const pb::ServerStatus& server) {
  nlohmann::ordered_json disks = nlohmann::ordered_json::array();
  for (const auto& disk : server.disks()) {
    disks.push_back({{"path", disk.path()},
                     {"state", disk.state()},
                     {"reason", disk.reason()},
                     {"capacity_bytes", disk.capacity_bytes()},
                     {"used_bytes", disk.used_bytes()},
                     {"filled_bytes", FilledBytes(disk)},
                     {"free_bytes", disk.free_bytes()},
                     {"scrub", disk.has_scrub() ? ScrubJson(disk.scrub()) : nlohmann::ordered_json()}});
  }
  nlohmann::ordered_json json{{"id", server.id()},
                              {"name", server.name()},
                              {"state", server.state()},
                              {"impairment", server.impairment()},
                              {"address", server.address()},
                              {"host", server.host()},
                              {"rack", server.rack()},
                              {"class", server.storage_class()},
                              {"version", server.version()},
                              {"capacity_bytes", server.capacity_bytes()},
                              {"used_bytes", server.used_bytes()},
                              {"filled_bytes", FilledBytes(server)},
                              {"free_bytes", server.free_bytes()},
                              {"replicas", server.replicas()},
                              {"load", server.load()},
                              {"unsynced_bytes", server.unsynced_bytes()},
                              {"last_heartbeat_age_seconds", static_cast<double>(server.last_heartbeat_ms()) / 1000},
                              {"disks", std::move(disks)}};
  if (const pb::DiskCounts& left = server.disks_left_out(); server.has_disks_left_out())
    json["disks_left_out"] = {
        {"ok", left.ok()}, {"full", left.full()}, {"failed", left.failed()}, {"hung", left.hung()}};
  return json;
}

const char* SafetyName(int safety) {
  switch (safety) {
    case pb::SAFE: return "safe";
    case pb::ONE_RACK: return "one_rack";
    case pb::ONE_SERVER: return "one_server";
    case pb::MISPLACED: return "misplaced";
    case pb::SHORT: return "short";
    case pb::SHORT_RACK: return "short_one_rack";
    case pb::SHORT_SERVER: return "short_one_server";
    case pb::UNAVAILABLE: return "unavailable";
    case pb::LOST: return "lost";
  }
  return "unknown";
}

const char* FileTypeName(uint32_t mode) {
  switch (mode & S_IFMT) {
    case S_IFREG: return "file";
    case S_IFDIR: return "directory";
    case S_IFLNK: return "symlink";
    case S_IFIFO: return "fifo";
    case S_IFSOCK: return "socket";
    case S_IFCHR: return "character device";
    case S_IFBLK: return "block device";
    default: return "unknown";
  }
}

std::string FormatPercent(uint64_t part, uint64_t whole) {
  if (whole == 0) return "-";
  return fmt::format("{:.1f}%", 100.0 * static_cast<double>(part) / static_cast<double>(whole));
}

std::string FormatTime(int64_t ns) {
  time_t seconds = ns / 1000000000;
  int64_t fraction = ns % 1000000000;
  if (fraction < 0) {
    fraction += 1000000000;
    --seconds;
  }
  tm utc{};
  if (!gmtime_r(&seconds, &utc)) return fmt::format("{}", ns);
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:09}Z", utc, fraction);
}

std::string Base64(const std::string& bytes) {
  std::string text((bytes.size() + 2) / 3 * 4, '\0');  // OpenSSL also writes the string's terminator
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), reinterpret_cast<const unsigned char*>(bytes.data()),
                  static_cast<int>(bytes.size()));
  return text;
}

std::string FromBase64(const std::string& text) {
  std::string bytes(text.size(), '\0');
  const int size = EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()),
                                   reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size()));
  const int padding = text.ends_with("==") ? 2 : text.ends_with('=');  // OpenSSL decodes it as zeros
  bytes.resize(std::max(0, size - padding));
  return bytes;
}

void PutName(nlohmann::ordered_json& object, const std::string& key, const std::string& name) {
  if (IsUtf8(name)) {
    object[key] = name;
  } else {
    object[key + "_b64"] = Base64(name);
  }
}

std::string GetName(const nlohmann::ordered_json& object, const std::string& key) {
  auto encoded = object.find(key + "_b64");
  return encoded == object.end() ? object.at(key).get<std::string>() : FromBase64(encoded->get<std::string>());
}

}  // namespace shoal
