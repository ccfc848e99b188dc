#include "client/cache/name_changes.h"

#include "common/base/limits.h"

namespace shoal::client {

const InodeId* NameChanges::Find(InodeId directory, const std::string& name) const {
  const bool changing = !names_.empty() && names_.contains({directory, name});
  return changing ? nullptr : core_.leases.FindName(directory, name);
}

void NameChanges::AnsweredRemoval(const Result<pb::UnlinkResponse>& response, InodeId directory, std::string_view name,
                                  const Request& request) {
  const bool sure = response && core_.AttrOf(response->directory(), request.since()).leased;
  core_.leases.ChangedName(directory, name, InodeId(), sure);
}

Status CheckName(std::string_view name) {
  if (name.size() > kMaxName) return Fail(ErrorCode::kNameTooLong, "a name can have at most 255 bytes");
  if (name.empty()) return Fail(ErrorCode::kNotFound, "the name is empty");
  if (name.find('/') != std::string_view::npos || name.find('\0') != std::string_view::npos) {
    return Fail(ErrorCode::kInvalidArgument, "a name can't contain '/' or NUL");
  }
  return {};
}

}  // namespace shoal::client
