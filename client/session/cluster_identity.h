// ClusterIdentity: which file system, and which history of it, this client belongs to.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// The first session decides it, and later answers to OPEN_SESSION are compared with that. Owner: Session.
class ClusterIdentity {
 public:
  // Errors: kWrongCluster. `peer`: who has answered.
  Status CheckFileSystem(const pb::OpenSessionResponse& response, const std::string& peer) {
    if (created_ns_ != 0 && response.created_ns() != 0 && response.created_ns() != created_ns_)
      return Fail(ErrorCode::kWrongCluster, peer + " has a new file system that was given the UUID of this client's");
    if (created_ns_ == 0) created_ns_ = response.created_ns();
    return {};
  }
  // Of a session that is not resumed. Errors: kRestored.
  Status CheckHistory(const pb::OpenSessionResponse& response) const {
    if (!incarnation_ || response.incarnation() <= *incarnation_) return {};
    return Fail(ErrorCode::kRestored,
                fmt::format("the metadata was restored from a backup (incarnation {}, this client has {}): unmount and "
                            "mount again",
                            response.incarnation(), *incarnation_));
  }
  // The session of this answer is used.
  void Adopt(const pb::OpenSessionResponse& response) {
    uuid_ = response.cluster_uuid();
    incarnation_ = response.incarnation();
  }
  // As a predecessor has adopted it.
  void Inherit(std::string uuid, int64_t created_ns, uint32_t incarnation) {
    uuid_ = std::move(uuid);
    created_ns_ = created_ns;
    incarnation_ = incarnation;
  }
  bool adopted() const { return incarnation_.has_value(); }

  // A client without a session knows it from its connection.
  void set_uuid(std::string uuid) { uuid_ = std::move(uuid); }
  const std::string& uuid() const { return uuid_; }

 private:
  std::string uuid_;
  int64_t created_ns_ = 0;               // of the file system; 0: not known
  std::optional<uint32_t> incarnation_;  // of the metadata that the session belongs to
};

}  // namespace shoal::client
