// Tests the boundary of the directory to which a client key is confined: what answers reveal, what happens when files
// are moved or linked across it, and what a reconnecting client may claim.
#include "common/proto/lease.pb.h"
#include "tests/unit/tenants/tenants.h"

namespace shoal::test {
namespace {

class TenantEdges : public Tenants {
 protected:
  static bool Reaches(Raw& who, uint64_t inode) {
    return Code(who, pb::GET_ATTR, About<pb::GetAttrRequest>(inode)) == "OK";
  }
  std::string Move(uint64_t from, const std::string& name, uint64_t to) {
    auto request = Named<pb::RenameRequest>(from, name);
    request.set_new_parent(to);
    request.set_new_name("moved-" + name);
    return Code(admin_, pb::RENAME, request);
  }
  static std::vector<pb::TrashEntry> Trash(Raw& who, uint64_t directory) {
    std::vector<pb::TrashEntry> all;
    auto request = About<pb::ListTrashRequest>(directory);
    request.set_everywhere(true);
    for (;;) {
      const auto part = Must<pb::ListTrashResponse>(who, pb::LIST_TRASH, request);
      all.insert(all.end(), part.entries().begin(), part.entries().end());
      if (!part.has_next()) return all;
      *request.mutable_from() = part.next();
    }
  }
  bool IsLocked(uint64_t inode) {
    auto request = About<pb::GetLockRequest>(inode);
    request.mutable_range()->set_exclusive(true);
    return Must<pb::GetLockResponse>(admin_, pb::GET_LOCK, request).locked();
  }
  static void Reconnect(Raw& who) {
    ASSERT_TRUE(Eventually([&] { return Code(who, pb::PING, pb::PingRequest()) == "OK"; }));
  }
};

TEST_F(TenantEdges, OwnFilesWithoutKnownDirectoriesAreReached) {
  for (const uint64_t inode : {ours_.popular, ours_.orphan, ours_.unnamed}) EXPECT_TRUE(Reaches(*tenant_, inode));
  EXPECT_EQ(Link(*tenant_, ours_.unnamed, ours_.top, "named"), "OK");
  Raw later(cluster_.meta_address(), MakeKey("later", theirs_.top));
  later.OpenSession();
  EXPECT_TRUE(Eventually([&] { return Reaches(later, theirs_.popular); }));
  EXPECT_FALSE(Reaches(later, ours_.popular));
}

TEST_F(TenantEdges, DotDotEndsAtTheRootAndAtASnapshot) {
  for (const auto& [top, snapshot] : {std::pair(ours_.top, uint64_t{0}), std::pair(ours_.volume, ours_.snapshot)}) {
    auto up = Named<pb::LookupRequest>(top, "..");
    auto list = About<pb::ReadDirRequest>(top);
    up.mutable_caller()->set_snapshot(snapshot);
    list.mutable_caller()->set_snapshot(snapshot);
    EXPECT_EQ(Must<pb::AttrResponse>(*tenant_, pb::LOOKUP, up).attr().inode(), top);
    EXPECT_EQ(Must<pb::ReadDirResponse>(*tenant_, pb::READ_DIR, list).parent(), top);
  }
}

TEST_F(TenantEdges, ListsShowNoNeighbours) {
  for (const uint64_t inode : {uint64_t{0}, ours_.file}) {
    auto request = About<pb::GetAreasRequest>(inode);
    request.set_paths(true);
    const auto found = Must<pb::GetAreasResponse>(*tenant_, pb::GET_AREAS, request);
    std::map<std::string, pb::AreaRecord> areas;
    for (const pb::AreaInfo& area : found.areas()) areas[area.path()] = area.record();
    EXPECT_EQ(found.areas_size(), 2);
    EXPECT_TRUE(areas.contains("/volume") && areas["/"].trash().on());
    EXPECT_EQ(areas["/"].trash().names(), 0u);
    const auto space = Must<pb::StatFsResponse>(*tenant_, pb::STAT_FS, About<pb::StatFsRequest>(inode));
    EXPECT_EQ(space.inodes() - space.free_inodes(), 6u);
    EXPECT_EQ(space.capacity_bytes(), space.free_bytes());
  }
  const auto snapshots = About<pb::ListSnapshotsRequest>(ours_.volume);
  EXPECT_EQ(Must<pb::ListSnapshotsResponse>(*tenant_, pb::LIST_SNAPSHOTS, snapshots).entries_size(), 1);

  auto changes = About<pb::ListChangesRequest>(ours_.volume);
  changes.set_from(Snapshot(*tenant_, ours_.volume, "second"));
  Unlink(admin_, theirs_.volume, "popular");
  EXPECT_EQ(Must<pb::ListChangesResponse>(*tenant_, pb::LIST_CHANGES, changes).ShortDebugString(), "");
}

TEST_F(TenantEdges, ASharedTrashIsSplit) {
  pb::UndeleteRequest undelete;
  undelete.set_new_parent(ours_.top);
  undelete.set_new_name("back");
  *undelete.mutable_id() = Trash(admin_, theirs_.top).at(1).id();
  EXPECT_EQ(Code(*tenant_, pb::UNDELETE, undelete), "NOT_FOUND");
  ASSERT_EQ(Trash(*tenant_, ours_.top).size(), 2u);
  *undelete.mutable_id() = Trash(*tenant_, ours_.top)[1].id();
  EXPECT_EQ(Code(*tenant_, pb::UNDELETE, undelete), "OK");
  auto empty = About<pb::EmptyTrashRequest>(ours_.top);
  empty.set_before_ns(INT64_MAX);
  EXPECT_EQ(Must<pb::EmptyTrashResponse>(*tenant_, pb::EMPTY_TRASH, empty).names(), 1u);
  EXPECT_EQ(Trash(admin_, theirs_.top).size(), 2u);
}

TEST_F(TenantEdges, WhatLeavesIsOutOfReachEvenIfOpen) {
  EXPECT_EQ(Move(ours_.top, "volume", theirs_.top), "CROSS_DEVICE");
  EXPECT_EQ(Link(admin_, theirs_.file, ours_.top, "in"), "CROSS_DEVICE");
  const uint64_t file = Create(*tenant_, ours_.top, "open", true);
  auto lock = About<pb::SetLockRequest>(file);
  ASSERT_EQ(Code(*tenant_, pb::SET_LOCK, lock), "OK");
  ASSERT_EQ(Move(ours_.top, "open", theirs_.top), "OK");
  EXPECT_EQ(Code(*tenant_, pb::GRANT_WRITE, About<pb::GrantWriteRequest>(file)), "STALE");
  lock.set_unlock(true);
  EXPECT_EQ(Code(*tenant_, pb::SET_LOCK, lock), "OK");
  EXPECT_FALSE(IsLocked(file));

  // If a file's last name inside the key's directory goes to the trash while the file keeps a name outside, the tenant
  // must lose access to it.
  ASSERT_EQ(Link(admin_, ours_.file, theirs_.top, "out"), "OK");
  EXPECT_TRUE(Reaches(*tenant_, ours_.file));
  Unlink(admin_, ours_.volume, "file");
  EXPECT_FALSE(Reaches(*tenant_, ours_.file));
  EXPECT_EQ(Trash(*tenant_, ours_.top).size(), 2u);
}

TEST_F(TenantEdges, TheRootIsNotTheTenantsToManage) {
  auto limit = About<pb::SetAreaRequest>(ours_.top);
  limit.set_max_files(1);
  EXPECT_EQ(Code(*tenant_, pb::SET_AREA, limit), "NOT_PERMITTED");
  EXPECT_EQ(Code(*tenant_, pb::CREATE_SNAPSHOT, About<pb::CreateSnapshotRequest>(ours_.top)), "NOT_PERMITTED");
  pb::DeleteSnapshotRequest backup;
  backup.set_number(Snapshot(admin_, ours_.top, "backup"));
  EXPECT_EQ(Code(*tenant_, pb::DELETE_SNAPSHOT, backup), "NOT_PERMITTED");
  ASSERT_EQ(Code(admin_, pb::SET_AREA, limit), "OK");
  auto more = Named<pb::MkdirRequest>(ours_.volume, "more");
  more.mutable_caller()->set_overdraft(true);
  EXPECT_NE(Code(*tenant_, pb::MKDIR, more), "OK");
  limit.set_max_files(100);
  ASSERT_EQ(Code(admin_, pb::SET_AREA, limit), "OK");
  limit.set_inode(ours_.volume);
  limit.set_max_files(1);
  ASSERT_EQ(Code(*tenant_, pb::SET_AREA, limit), "OK");
  EXPECT_EQ(Code(*tenant_, pb::MKDIR, more), "OK");
}

TEST_F(TenantEdges, AKeysUserNeedsNoPermissionAboveItsRoot) {
  auto close = About<pb::SetAttrRequest>(ours_.top);
  close.set_mode(0700);
  ASSERT_EQ(Code(admin_, pb::SET_ATTR, close), "OK");
  Raw user(cluster_.meta_address(), MakeKey("user", ours_.volume, 1000));
  user.OpenSession();
  EXPECT_TRUE(Reaches(user, ours_.file));
  EXPECT_FALSE(Reaches(user, ours_.top));
  EXPECT_EQ(Code(user, pb::SET_AREA, About<pb::SetAreaRequest>(Mkdir(user, ours_.volume, "own"))), "ACCESS_DENIED");
}

TEST_F(TenantEdges, ClaimsOutsideAreDropped) {
  cluster_.StopMeta();
  cluster_.StartMeta();
  Reconnect(*tenant_);
  Reconnect(admin_);
  pb::OpenSessionRequest claims = tenant_->Resumption({InodeId(ours_.file), InodeId(theirs_.file), InodeId(gone_)});
  claims.add_open_inodes(theirs_.file);
  claims.add_open_inodes(ours_.orphan);
  EXPECT_EQ(Must<pb::OpenSessionResponse>(*tenant_, pb::OPEN_SESSION, claims).lost_locks_size(), 1);
  admin_.OpenSession();
  const auto stat = About<pb::StatPathRequest>(theirs_.file);
  EXPECT_TRUE(Eventually([&] { return Must<pb::StatPathResponse>(admin_, pb::STAT_PATH, stat).opener_count() == 0; }));
  EXPECT_TRUE(IsLocked(ours_.file) && Reaches(*tenant_, ours_.orphan));
  EXPECT_FALSE(IsLocked(theirs_.file) || IsLocked(gone_));
}

TEST_F(TenantEdges, AFileClaimedAsKnownOutsideIsNotKept) {
  auto make = Named<pb::MknodRequest>(theirs_.top, "fifo");
  make.set_mode(S_IFIFO | 0600);
  const uint64_t fifo = Must<pb::AttrResponse>(admin_, pb::MKNOD, make).attr().inode();
  Reconnect(*tenant_);
  pb::OpenSessionRequest claims = tenant_->Resumption();
  claims.set_keeps_removed(true);
  claims.add_known(fifo);
  Must<pb::OpenSessionResponse>(*tenant_, pb::OPEN_SESSION, claims);
  Must<pb::UnlinkResponse>(admin_, pb::UNLINK, Named<pb::UnlinkRequest>(theirs_.top, "fifo"));
  EXPECT_TRUE(Eventually([&] { return Code(admin_, pb::GET_ATTR, About<pb::GetAttrRequest>(fifo)) == "STALE"; }));
}

TEST_F(TenantEdges, LeasesClaimedOutsideAreRecalled) {
  cluster_.StopMeta();
  cluster_.StartMeta();
  Reconnect(*tenant_);
  Reconnect(admin_);
  pb::OpenSessionRequest claims = tenant_->Resumption();
  claims.add_exclusive(theirs_.file);
  EXPECT_FALSE(Must<pb::OpenSessionResponse>(*tenant_, pb::OPEN_SESSION, claims).leases_lost());
  admin_.OpenSession();
  const auto list = About<pb::ListLeasesRequest>(theirs_.file);
  EXPECT_TRUE(
      Eventually([&] { return Must<pb::ListLeasesResponse>(admin_, pb::LIST_LEASES, list).holders().empty(); }));
}

TEST_F(TenantEdges, OnlyWhatIsInsideIsHandedIn) {
  cluster_.BeginLosing();
  pb::HandInRequest kept;
  kept.set_session(tenant_->session);
  kept.set_end(true);
  for (const uint64_t told : {ours_.top, theirs_.top}) {
    auto request = Named<pb::MkdirRequest>(ours_.top, std::to_string(told));
    request.mutable_caller()->set_session(tenant_->session);
    request.mutable_caller()->set_sequence(kept.done_size() + 1);
    const auto made = tenant_->Ask<pb::AttrResponse>(pb::MKDIR, request);
    ASSERT_TRUE(made);
    request.set_parent(told);
    pb::HandedIn* done = kept.add_done();
    done->set_txn(made->txn.value);
    done->set_method(pb::MKDIR);
    done->set_request(request.SerializeAsString());
    done->set_response(made->message.SerializeAsString());
  }
  cluster_.CutPowerOfMeta();
  Reconnect(*tenant_);
  Reconnect(admin_);
  pb::OpenSessionRequest back = tenant_->Resumption();
  back.set_kept_txn(kept.done(1).txn());
  ASSERT_EQ(Code(*tenant_, pb::OPEN_SESSION, back), "OK");
  ASSERT_EQ(Code(*tenant_, pb::HAND_IN, kept), "OK");
  admin_.OpenSession();
  EXPECT_EQ(Code(admin_, pb::LOOKUP, Named<pb::LookupRequest>(ours_.top, std::to_string(ours_.top))), "OK");
  EXPECT_EQ(Code(admin_, pb::LOOKUP, Named<pb::LookupRequest>(theirs_.top, std::to_string(theirs_.top))), "NOT_FOUND");
}

}  // namespace
}  // namespace shoal::test
