#include "common/rpc/wire_version.h"

#include <fmt/format.h>

#include "common/base/printable.h"

namespace shoal {
namespace {

std::string NameOfEnd(const WireEnd& end) {
  const char* kind = end.role == pb::ROLE_CLIENT        ? "client"
                     : end.role == pb::ROLE_CHUNKSERVER ? "chunkserver"
                     : end.role == pb::ROLE_METASERVER  ? "metaserver"
                                                        : "server";
  return fmt::format("{} '{}'{}", kind, Printable(end.name), end.host.empty() ? "" : " on " + end.host);
}

std::string ReleaseOfEnd(const WireEnd& end) {
  return end.release.empty() ? "0.6.0 or earlier" : Printable(end.release);
}

}  // namespace

Status CompareWireVersions(const WireEnd& client, const WireEnd& server) {
  if (client.wire_version == server.wire_version) return {};
  const bool client_is_older = client.wire_version < server.wire_version;
  const WireEnd &older = client_is_older ? client : server, &newer = client_is_older ? server : client;
  return Fail(ErrorCode::kNotSupported,
              fmt::format("{} runs Shoal {} (wire version {}), and can't work with {}, which runs {} (wire version "
                          "{}): {}",
                          NameOfEnd(older), ReleaseOfEnd(older), older.wire_version, NameOfEnd(newer),
                          ReleaseOfEnd(newer), newer.wire_version,
                          older.role == pb::ROLE_CLIENT
                              ? "unmount or stop that client, upgrade it, and start it again"
                              : "stop that server, upgrade it as the changelog says, and start it again"),
              ErrorReason::kOtherWireVersion);
}

}  // namespace shoal
