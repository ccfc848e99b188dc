#include "client/session/key_user.h"

#include <algorithm>

#include "common/rpc/client_key.h"

namespace shoal::client {

void KeyUser::Use(const pb::ClientRights& rights, uint32_t local_uid, uint32_t local_gid) {
  cred_.reset();
  users_ = groups_ = {};
  differs_ = false;
  root_squash_ = rights.root_squash();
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

bool KeyUser::IsSquashed(const Cred& acting) const {
  return std::ranges::any_of(unprivileged_, [&](const auto& entry) { return &entry.second == &acting; });
}

const Cred& KeyUser::Unprivileged(const Cred& cred) const {
  if (cred.uid != 0 && cred.gid != 0 && !cred.privileges && std::ranges::count(cred.groups, 0u) == 0) return cred;
  Cred plain{.uid = WithoutRoot(cred.uid), .gid = WithoutRoot(cred.gid)};
  std::ranges::transform(cred.groups, std::back_inserter(plain.groups), WithoutRoot);
  std::vector<uint32_t> ids = plain.groups;
  ids.insert(ids.end(), {plain.gid, plain.uid});
  return unprivileged_.try_emplace(std::move(ids), std::move(plain)).first->second;
}

}  // namespace shoal::client
