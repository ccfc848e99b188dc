#include "client/session/key_user.h"

namespace shoal::client {

void KeyUser::Use(const pb::ClientRights& rights, uint32_t local_uid, uint32_t local_gid) {
  *this = KeyUser();
  if (!rights.squash()) return;
  const bool root = local_uid == 0;
  users_ = {root ? rights.uid() : local_uid, rights.uid()};
  groups_ = {root ? rights.gid() : local_gid, rights.gid()};
  differs_ = users_.here != users_.there || groups_.here != groups_.there;
  Cred cred;
  cred.uid = users_.here;
  cred.gid = groups_.here;
  for (uint32_t group : rights.groups()) cred.groups.push_back(groups_.Other(group));
  if (differs_) {
    cred.in_cluster = std::make_shared<const Cred>(
        Cred{.uid = rights.uid(), .gid = rights.gid(), .groups = {rights.groups().begin(), rights.groups().end()}});
  }
  cred_ = std::move(cred);
}

}  // namespace shoal::client
