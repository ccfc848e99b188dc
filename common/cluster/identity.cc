#include "common/cluster/identity.h"

#include <fmt/format.h>

#include <cstdint>
#include <sstream>

namespace shoal {
namespace {

constexpr char kIdentityTitle[] = "shoal data directory";
constexpr int kDirectoryFormat = 3;

}  // namespace

std::string DirectoryIdentity::Encode() const {
  std::string text = fmt::format("{}\nformat {}\nserver {}\ncluster {}\n", kIdentityTitle, kDirectoryFormat,
                                 server_uuid, cluster_uuid.empty() ? "-" : cluster_uuid);
  if (life != 0) text += fmt::format("incarnation {} {:x}\n", incarnation, life);
  return text;
}

Result<DirectoryIdentity> DirectoryIdentity::Decode(const std::string& text) {
  std::istringstream in(text);
  std::string title;
  std::getline(in, title);
  std::string format_word, server_word, cluster_word;
  int format = 0;
  DirectoryIdentity identity;
  in >> format_word >> format >> server_word >> identity.server_uuid >> cluster_word >> identity.cluster_uuid;
  bool good =
      in && title == kIdentityTitle && format_word == "format" && server_word == "server" && cluster_word == "cluster";
  if (good && format > kDirectoryFormat) {
    return Fail(ErrorCode::kNotSupported,
                fmt::format("it has format {}, but this version supports formats up to {}: use a newer version", format,
                            kDirectoryFormat));
  }
  if (!good || format < 1) return Fail(ErrorCode::kCorrupt, "it is not a valid identity file");
  identity.outdated = format < kDirectoryFormat;
  if (identity.cluster_uuid == "-") identity.cluster_uuid.clear();
  std::string word;
  if (!(in >> word) || word != "incarnation") return identity;
  if (!(in >> identity.incarnation >> std::hex >> identity.life) || identity.life == 0) {
    return Fail(ErrorCode::kCorrupt, "its incarnation is invalid");
  }
  return identity;
}

Result<std::optional<DirectoryIdentity>> ReadIdentity(Files& files, const std::string& directory) {
  std::string path = directory + "/" + kIdentityName;
  auto text = ReadSmallFile(files, path, 64 << 10);
  if (!text && text.error().code == ErrorCode::kNotFound) return std::optional<DirectoryIdentity>();
  if (!text) return Fail(std::move(text).error());
  auto identity = DirectoryIdentity::Decode(*text);
  if (!identity) return Fail(identity.error().code, path + ": " + identity.error().message);
  return std::optional<DirectoryIdentity>(std::move(*identity));
}

Status WriteIdentity(Files& files, const std::string& directory, const DirectoryIdentity& identity) {
  return ReplaceFile(files, directory, kIdentityName, identity.Encode());
}

}  // namespace shoal
