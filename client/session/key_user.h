// KeyUser: as whom a client acts whose key names a user (common/rpc/client_key.h).
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "client/base/attr.h"
#include "common/proto/meta.pb.h"
#include "common/proto/methods.pb.h"

namespace shoal::client {

// All that a response of the metaserver tells of attributes.
template <typename Response>
std::vector<pb::Attr*> AttrsIn(Response* response) {
  std::vector<pb::Attr*> attrs;
  if constexpr (requires { response->attr().uid(); }) {
    if (response->has_attr()) attrs.push_back(response->mutable_attr());
  }
  if constexpr (requires { response->replaced().uid(); }) {
    if (response->has_replaced()) attrs.push_back(response->mutable_replaced());
  }
  if constexpr (requires { response->directory().uid(); }) {
    if (response->has_directory()) attrs.push_back(response->mutable_directory());
  }
  if constexpr (requires { response->new_directory().uid(); }) {
    if (response->has_new_directory()) attrs.push_back(response->mutable_new_directory());
  }
  if constexpr (requires { response->entries(0).attr().uid(); }) {
    for (auto& entry : *response->mutable_entries()) {
      if (entry.has_attr()) attrs.push_back(entry.mutable_attr());
    }
  }
  return attrs;
}

// The metaserver does everything as that user, whoever asks here. What is foreseen of its answers needs the same. To an
// ordinary user of this machine the files of that user are his own, whatever number he has here: the two numbers change
// places. Root sees those of the cluster. Owner: Session; lives on its loop. No errors.
class KeyUser {
 public:
  // `local`: the user and group of this process.
  void Use(const pb::ClientRights& rights, uint32_t local_uid, uint32_t local_gid);

  const Cred& Acting(const Cred& cred) const { return cred_ ? *cred_ : root_squash_ ? Unprivileged(cred) : cred; }
  // Of what Acting gives: it has lost privileges by which a kernel may have let it through directories.
  bool IsSquashed(const Cred& acting) const;

  // Owners as this machine knows them in what the metaserver has sent, and back.
  template <typename Response>
  void Show(Response* response) const {
    if (!differs_) return;
    for (pb::Attr* attr : AttrsIn(response)) {
      attr->set_uid(users_.Other(attr->uid()));
      attr->set_gid(groups_.Other(attr->gid()));
    }
  }
  template <typename Request>
  void Hide(Request* request) const {
    if constexpr (requires { request->set_uid(0); }) {
      if (request->has_uid()) request->set_uid(users_.Other(request->uid()));
      if (request->has_gid()) request->set_gid(groups_.Other(request->gid()));
    }
  }

 private:
  struct Pair {
    uint32_t here = 0, there = 0;
    uint32_t Other(uint32_t id) const { return id == here ? there : id == there ? here : id; }
  };

  const Cred& Unprivileged(const Cred& cred) const;

  std::optional<Cred> cred_;
  bool root_squash_ = false;
  mutable std::map<std::vector<uint32_t>, Cred> unprivileged_;  // by groups, group and user; callers keep references
  Pair users_, groups_;
  bool differs_ = false;
};

}  // namespace shoal::client
