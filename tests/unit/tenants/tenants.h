// A test fixture with an in-process cluster, two identical directory trees, and a client key that is confined to one of
// them.
#pragma once

#include "common/proto/areas.pb.h"
#include "common/proto/keys.pb.h"
#include "common/rpc/client_key.h"
#include "metaserver/namespace/parents.h"
#include "tests/support/client.h"
#include "tests/support/raw_client.h"

namespace shoal::test {

// Sets up the trees /ours and /theirs, a tenant whose key is confined to /ours, and an unrestricted admin. Both use raw
// connections without caches, so each answer comes from the metaserver.
class Tenants : public testing::Test {
 protected:
  // The inode numbers of one tree, `top`/volume/{file,symlink,popular}, and the number of a snapshot of `volume`.
  struct Tree {
    uint64_t top, volume, file, symlink;
    uint64_t popular;  // a file with so many hard links that its record no longer lists its parent directories
    uint64_t orphan, unnamed, trashed;
    uint64_t snapshot;
  };

  void SetUp() override {
    admin_.OpenSession();
    gone_ = Create(admin_, kRootInode.value, "gone", false);
    Unlink(admin_, kRootInode.value, "gone");
    pb::SetAreaRequest trash;
    trash.set_inode(kRootInode.value);
    trash.set_trash(true);
    Must<pb::SetAreaResponse>(admin_, pb::SET_AREA, trash);
    ours_.top = Mkdir(admin_, kRootInode.value, "ours");
    theirs_.top = Mkdir(admin_, kRootInode.value, "theirs");
    key_ = MakeKey("ours", ours_.top);
    tenant_.emplace(cluster_.meta_address(), key_);
    tenant_->OpenSession();
    Fill(*tenant_, &ours_);
    Fill(admin_, &theirs_);
    snapshot_above_ = Snapshot(admin_, kRootInode.value, "above");
  }

  template <typename Response, typename Request>
  static Response Must(Raw& who, pb::Method method, const Request& request) {
    auto answer = who.Ask<Response>(method, request);
    EXPECT_TRUE(answer) << pb::Method_Name(method) << ": " << ToString(answer.error());
    return answer ? answer->message : Response();
  }
  template <typename Request>
  static std::string Code(Raw& who, pb::Method method, const Request& request) {
    const auto answer = who.Ask<pb::ReleaseResponse>(method, request);
    return answer ? "OK" : std::string(ErrorName(answer.error().code));
  }
  template <typename Request>
  static Request About(uint64_t inode) {
    Request request;
    request.set_inode(inode);
    return request;
  }
  template <typename Request>
  static Request Named(uint64_t parent, const std::string& name) {
    Request request;
    request.set_parent(parent);
    request.set_name(name);
    return request;
  }

  ClusterKey MakeKey(const std::string& name, uint64_t root, uint32_t user = 0) {
    pb::AddClientKeyRequest request;
    pb::ClientRights& rights = *request.mutable_rights();
    rights.set_name(name);
    rights.set_root(root);
    rights.set_manage(!user);
    rights.set_squash(user != 0);
    rights.set_uid(user);
    return MakeClientKey(ClusterKey::ForTest(),
                         Must<pb::AddClientKeyResponse>(admin_, pb::ADD_CLIENT_KEY, request).rights());
  }
  static uint64_t Mkdir(Raw& who, uint64_t parent, const std::string& name) {
    auto request = Named<pb::MkdirRequest>(parent, name);
    request.set_mode(0777);
    return Must<pb::AttrResponse>(who, pb::MKDIR, request).attr().inode();
  }
  static uint64_t Create(Raw& who, uint64_t parent, const std::string& name, bool open) {
    auto request = Named<pb::CreateRequest>(parent, name);
    request.set_mode(0666);
    request.set_open(open);
    request.set_unnamed(name.empty());
    return Must<pb::OpenResponse>(who, pb::CREATE, request).attr().inode();
  }
  static void Unlink(Raw& who, uint64_t parent, const std::string& name) {
    EXPECT_EQ(Code(who, pb::UNLINK, Named<pb::UnlinkRequest>(parent, name)), "OK");
  }
  static std::string Link(Raw& who, uint64_t inode, uint64_t parent, const std::string& name) {
    auto request = About<pb::LinkRequest>(inode);
    request.set_new_parent(parent);
    request.set_new_name(name);
    return Code(who, pb::LINK, request);
  }
  static uint64_t Snapshot(Raw& who, uint64_t directory, const std::string& name) {
    auto request = About<pb::CreateSnapshotRequest>(directory);
    request.set_name(name);
    return Must<pb::CreateSnapshotResponse>(who, pb::CREATE_SNAPSHOT, request).snapshot().number();
  }
  static void Fill(Raw& who, Tree* tree) {
    tree->volume = Mkdir(who, tree->top, "volume");
    tree->file = Create(who, tree->volume, "file", false);
    auto symlink = Named<pb::SymlinkRequest>(tree->volume, "symlink");
    symlink.set_target("file");
    tree->symlink = Must<pb::AttrResponse>(who, pb::SYMLINK, symlink).attr().inode();
    tree->popular = Create(who, tree->volume, "popular", false);
    for (int i = 0; i <= meta::kMostParents; ++i)
      EXPECT_EQ(Link(who, tree->popular, tree->volume, std::to_string(i)), "OK");
    tree->unnamed = Create(who, tree->volume, "", true);
    tree->orphan = Create(who, tree->volume, "orphan", true);
    tree->trashed = Create(who, tree->volume, "trashed", false);
    Unlink(who, tree->volume, "orphan");
    Unlink(who, tree->volume, "trashed");
    tree->snapshot = Snapshot(who, tree->volume, "first");
  }
  static InProcessCluster::Options Small() {
    return {.chunkservers = 1, .replicas = 1, .min_copies = 1, .sync_interval = 1h, .session_timeout = 120s};
  }

  InProcessCluster cluster_{Small()};
  Raw admin_{cluster_.meta_address(), ClusterKey::ForTest()};
  ClusterKey key_;
  std::optional<Raw> tenant_;
  Tree ours_{}, theirs_{};
  uint64_t gone_ = 0, snapshot_above_ = 0;
};

}  // namespace shoal::test
