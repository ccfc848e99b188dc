// KeyUser: the identity under which a client acts if its access key names a user (common/rpc/client_key.h).
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "client/base/attr.h"
#include "common/proto/meta.pb.h"
#include "common/proto/methods.pb.h"

namespace shoal::client {

// Returns pointers to the inode attributes (pb::Attr) in a response of the metaserver.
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

// If the client's access key names a user, the metaserver executes all requests as that user, whichever local user
// makes them. The client must use the same identity when it predicts the metaserver's answers. If the client runs as an
// ordinary user, its uid and gid are swapped with the key user's, so that the key user's files appear as its own. A
// client that runs as root shows the cluster's ids. Owner: Session; used on its event loop.
class KeyUser {
 public:
  // Applies the rights of the client's key. `local_uid` and `local_gid` are those of this process.
  void Use(const pb::ClientRights& rights, uint32_t local_uid, uint32_t local_gid);

  const Cred& Acting(const Cred& cred) const { return cred_ ? *cred_ : root_squash_ ? Unprivileged(cred) : cred; }
  // Returns whether `acting`, a result of Acting, has had root's privileges removed. The kernel may have relied on
  // those when it let the caller search directories.
  bool IsSquashed(const Cred& acting) const;

  // Show translates the uids and gids in a response from the cluster's ids to this machine's. Hide translates those in
  // a request the other way.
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
  // Cached results of Unprivileged, keyed by groups, gid and uid. Callers keep references to them.
  mutable std::map<std::vector<uint32_t>, Cred> unprivileged_;
  Pair users_, groups_;
  bool differs_ = false;
};

}  // namespace shoal::client
