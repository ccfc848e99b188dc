#include "tools/cli/key/file.h"

#include <fmt/format.h>
#include <pwd.h>
#include <unistd.h>

#include <fstream>

#include "common/cluster/contact.h"
#include "common/daemon/server_main.h"
#include "common/rpc/client_key.h"

namespace shoal::cli {

std::string GiveToServers(const std::string& path) {
  const passwd* user = getpwnam("shoal");
  const bool theirs = geteuid() == 0 && user && path.starts_with("/etc/shoal/");
  if (!theirs || chown(path.c_str(), user->pw_uid, user->pw_gid) != 0) return "";
  return fmt::format(", owned by {}, the user that the servers run as", user->pw_name);
}

Failure NotSaved(const Error& error, const std::string& verb, const std::string& path) {
  if (error.code == ErrorCode::kExists)
    return Failure::Of(error, "name another file, or move the old key away: keys are never overwritten");
  if (error.code == ErrorCode::kAccessDenied && geteuid() != 0)
    return Failure::Of(error, fmt::format("run it as root, or name a file of your own: shoal {} FILE", verb));
  const std::string directory = path.substr(0, path.rfind('/'));
  return Failure::Of(error, fmt::format("create its directory (mkdir -p {}), or name another file: shoal {} FILE",
                                        Quoted(directory), verb));
}

Result<ClusterKey> ReadKey() {
  constexpr size_t kMaxInput = 64 << 10;  // bytes; no key file is so large
  std::string bytes;
  char part[4096];
  for (ssize_t n; bytes.size() < kMaxInput && (n = read(STDIN_FILENO, part, sizeof part)) != 0;) {
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return ::shoal::Fail(ErrnoError(errno, "cannot read standard input"));
    bytes.append(part, static_cast<size_t>(n));
  }
  if (bytes.empty()) return ::shoal::Fail(ErrorCode::kNotFound, "no key came on standard input");
  return ClusterKey::Parse(bytes, "what came on standard input");
}

Status CheckOldKey(const std::string& path, const ClusterKey& key) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return {};
  const std::string bytes{std::istreambuf_iterator<char>(file), {}};
  auto old = ClusterKey::Parse(bytes, path);
  if (old && HasSameOwner(*old, key)) return {};
  if (old && old->identity.empty() && !key.identity.empty())
    return ::shoal::Fail(ErrorCode::kExists,
                         fmt::format("{} is a cluster key, and the new one is only a client key", path));
  return ::shoal::Fail(ErrorCode::kExists, !old ? old.error().message
                                           : old->identity.empty()
                                               ? fmt::format("{} is the key of another cluster", path)
                                               : fmt::format("{} is another client key", path));
}

Result<Address> ParseMeta(const std::string& option, const std::string& text) {
  TRY_ASSIGN(Address address, ParseAddressOption(option, text, kMetaPort));
  const std::string& host = address.host;
  if (IsLoopback(host) || IsEveryAddress(host)) {
    return ::shoal::Fail(ErrorCode::kInvalidArgument,
                         fmt::format("{} {}: other machines don't find this one there: give its address in their "
                                     "network ('ip address' lists it), or its name",
                                     option, text));
  }
  if (address.port == 0)
    return ::shoal::Fail(ErrorCode::kInvalidArgument, fmt::format("{} {}: no server has the port 0", option, text));
  return address;
}

}  // namespace shoal::cli
