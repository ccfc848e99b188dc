// ClusterIdentity: identifies the file system that this client belongs to, and detects a restore of its metadata.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Remembers the file system's UUID, creation time and incarnation (a number that rises with each restore from a backup)
// from the first session, to check later replies to OPEN_SESSION against them. Owner: Session.
class ClusterIdentity {
 public:
  // Fails with kWrongCluster if the response reports another creation time of the file system than earlier ones did.
  // `peer` names the responding server in the error message.
  Status CheckFileSystem(const pb::OpenSessionResponse& response, const std::string& peer) {
    if (created_ns_ != 0 && response.created_ns() != 0 && response.created_ns() != created_ns_)
      return Fail(ErrorCode::kWrongCluster, peer + " has a new file system that was given the UUID of this client's");
    if (created_ns_ == 0) created_ns_ = response.created_ns();
    return {};
  }
  // Fails with kRestored if the metadata was restored from a backup since this client's last session. Call it for a new
  // session, not for a resumed one.
  Status CheckHistory(const pb::OpenSessionResponse& response) const {
    if (!incarnation_ || response.incarnation() <= *incarnation_) return {};
    return Fail(ErrorCode::kRestored,
                fmt::format("the metadata was restored from a backup (incarnation {}, this client has {}): unmount and "
                            "mount again",
                            response.incarnation(), *incarnation_));
  }
  // Takes the UUID and incarnation from the response whose session the client is going to use.
  void Adopt(const pb::OpenSessionResponse& response) {
    uuid_ = response.cluster_uuid();
    incarnation_ = response.incarnation();
  }
  // Takes over the identity that the mount's previous process had, after a crash or an upgrade.
  void Inherit(std::string uuid, int64_t created_ns, uint32_t incarnation) {
    uuid_ = std::move(uuid);
    created_ns_ = created_ns;
    incarnation_ = incarnation;
  }
  bool adopted() const { return incarnation_.has_value(); }

  // Sets the cluster's UUID as learned from a new connection. A client that opens no session has no other source.
  void set_uuid(std::string uuid) { uuid_ = std::move(uuid); }
  const std::string& uuid() const { return uuid_; }

 private:
  std::string uuid_;
  int64_t created_ns_ = 0;               // when the file system was created; 0 if unknown
  std::optional<uint32_t> incarnation_;  // rises with each restore; unset before the first session
};

}  // namespace shoal::client
