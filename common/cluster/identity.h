// What makes a directory a data directory of this server and no other.
#pragma once

#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// The content of DIR/identity, a text file: "shoal data directory", "format N", "server UUID", "cluster UUID" (the last
// is "-" until the first registration), and once the metadata was restored "incarnation N LIFE" (the highest that was
// seen, and its id), one a line. A plain value.
struct DirectoryIdentity {
  std::string server_uuid;
  std::string cluster_uuid;  // empty: none yet
  uint32_t incarnation = 0;
  uint64_t life = 0;
  bool outdated = false;  // it was decoded from format 1 or 2. Encode always gives format 3

  std::string Encode() const;
  static Result<DirectoryIdentity> Decode(const std::string& text);
};

inline constexpr char kIdentityName[] = "identity";
inline constexpr char kPacksName[] = "packs";
// Made by an operator: the directory is to be used although it is not on the disk that it was on.
inline constexpr char kConfirmedName[] = "confirmed";

// Nothing when the file is not there. Errors name the file.
Result<std::optional<DirectoryIdentity>> ReadIdentity(Files& files, const std::string& directory);
// Durable when it returns.
Status WriteIdentity(Files& files, const std::string& directory, const DirectoryIdentity& identity);

// A random UUID (version 4) as text.
std::string RandomUuid();

}  // namespace shoal
