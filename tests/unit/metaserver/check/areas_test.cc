// Tests the metadata checker on trash, quotas, clones and snapshots: builds a valid database that uses all four, and
// breaks it in many ways.
#include "metaserver/check/check.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/namespace/usage.h"
#include "tests/unit/metaserver/state_fixture.h"

namespace shoal::meta {
namespace {

// Extends StateFixture's database. `dir` gets a quota, a trash, and snapshots 1 and 2. Both snapshots contain a file
// `old`, which has since been truncated and deleted. `inner` is a clone of `file`, and so is `old` in the snapshots.
// The root has a quota too.
class AreasCheckTest : public StateFixture {
 protected:
  using Checks = std::set<std::string>;
  static constexpr InodeId kTop{kDir}, kOld{Numbered(20)};

  void SetUp() override {
    StateFixture::SetUp();
    Change<pb::ClusterRecord>(ClusterKeyOf(), [](auto& r) {
      MetadataFormat{false, {kTrashFeature, kQuotasFeature, kClonesFeature, kSnapshotsFeature}}.WriteTo(&r);
    });
    Change<pb::CommitRecord>(CommitKey(), [](auto& r) { r.set_inodes(7); });
    MakeClones();
    MakeAreas();
    MakeSnapshots();
  }
  void MakeClones() {
    Change<pb::InodeRecord>(inner_, [](auto& r) {
      r.set_parent(kDir);
      r.set_extents(1);
      r.set_written_chunks(1);
    });
    Put(ExtentKey(InodeId(kInner), 0), Get<pb::ExtentRecord>(ExtentKey(InodeId(kFile), 0)));
    for (uint64_t file : {kFile, kInner}) Put(BackrefKey(ChunkId(kChunk), InodeId(file), 0), pb::BackrefRecord());
    Change<pb::ChunkRecord>(chunk_, [](auto& r) { r.set_references(3); });
  }
  void MakeAreas() {
    pb::AreaRecord outer, area;
    outer.mutable_quota()->set_id(1);
    Usage{.files = 3, .directories = 1, .allocated_bytes = 4096}.AddTo(outer.mutable_quota()->mutable_usage());
    Put(AreaKey(kRootInode), outer);
    Change<pb::InodeRecord>(InodeKey(InodeId(kOrphan)), [](auto& r) { r.add_quotas(1); });
    area.mutable_quota()->set_id(2);
    area.mutable_quota()->mutable_usage()->set_files(1);
    area.mutable_trash()->set_names(1);
    area.set_newest_snapshot(2);
    Put(AreaKey(kTop), area);
    Put(removed_, pb::RemovedName());
    PutInode(kOld.value, S_IFREG, 0, [](auto& r) {
      r.set_since(3);
      r.mutable_trash()->set_names(1);
      r.mutable_trash()->set_dormant(true);
    });
    for (InodeId id : {kRootInode, kTop}) Change<pb::InodeRecord>(InodeKey(id), [](auto& r) { r.set_is_area(true); });
  }
  void MakeSnapshots() {
    for (uint64_t number : {1, 2}) {
      pb::SnapshotRecord snapshot;
      snapshot.set_area(kDir);
      snapshot.set_name(std::to_string(number));
      snapshot.set_state(pb::SnapshotRecord::READY);
      snapshot.set_bytes(number == 2 ? 64 << 20 : 0);
      Put(SnapshotKey(number), snapshot);
    }
    pb::SnapshotCounter counter;
    counter.set_last(2);
    Put(SnapshotCounterKey(), counter);
    auto top = Get<pb::InodeRecord>(InodeKey(kTop));
    top.set_entries(2);
    PutPast(InodeKey(kTop), top);
    auto bucket = Get<pb::DentryBucket>(DentryKey(kTop, Bucket("inner")));
    bucket.mutable_entries(0)->set_name("old");
    bucket.mutable_entries(0)->set_inode(kOld.value);
    PutPast(old_name_, bucket);
    PutPast(InodeKey(kOld), Get<pb::InodeRecord>(inner_));
    PutPast(old_extent_, Get<pb::ExtentRecord>(ExtentKey(InodeId(kFile), 0)));
    Change<pb::InodeRecord>(InodeKey(kTop), [](auto& r) { r.set_since(3); });
  }
  void PutPast(const Key& live, const Message& record) {
    pb::VersionList list;
    list.add_versions()->set_holder(2);
    list.mutable_versions(0)->add_areas(kDir);
    Put(VersionsKey(live), list);
    Put(PastKey(2, live), record);
  }

  CheckResult Expect(const Checks& checks) {
    Write();
    CheckProgress progress;
    CheckResult result = CheckState(db(), nullptr, top_.path(), progress).value();
    Checks found;
    std::string text;
    for (const auto& f : result.findings) {
      found.insert(f.check());
      text += f.where() + ": " + f.what() + "\n";
    }
    EXPECT_EQ(found, checks) << text;
    return result;
  }
  void ExpectMended(const Checks& checks) {
    ASSERT_TRUE(MendState(db(), Expect(checks)));
    Expect({});
  }
  // Changes the record at `key`, expects that exactly `checks` fail and that the checker offers no fix, and restores
  // the record.
  template <typename T>
  void ExpectAfter(const Key& key, std::function<void(T&)> change, const Checks& checks) {
    SCOPED_TRACE(key.ToString());
    const T before = Get<T>(key);
    Change<T>(key, std::move(change));
    EXPECT_TRUE(Expect(checks).mends.empty());
    Put(key, before);
    Write();
  }
  // Deletes the records at `keys`, expects that exactly `checks` fail and that the checker offers no fix, and restores
  // the records.
  void ExpectWithout(const std::vector<Key>& keys, const Checks& checks) {
    SCOPED_TRACE(keys[0].ToString());
    leveldb::WriteBatch back;
    for (const Key& key : keys) {
      std::string value;
      ASSERT_TRUE(db()->Get({}, SliceOf(key), &value).ok());
      back.Put(SliceOf(key), value);
      Delete(key);
    }
    EXPECT_TRUE(Expect(checks).mends.empty());
    ASSERT_TRUE(db()->Write({}, &back).ok());
  }

  const Key chunk_ = ChunkKey(ChunkId(kChunk)), inner_ = InodeKey(InodeId(kInner));
  const Key removed_ = RemovedNameKey(kTop, 5, kOld);
  const Key old_name_ = DentryKey(kTop, Bucket("old")), old_extent_ = ExtentKey(kOld, 0);
};

TEST_F(AreasCheckTest, ValidStates) {
  Expect({});
  Put(CopyingKey(ChunkId(Numbered(30))), pb::ChunkRecord());
  // An old record version may be stored under a snapshot whose tree does not contain it.
  PutPast(DentryKey(InodeId(Numbered(31)), 256), Get<pb::DentryBucket>(PastKey(2, old_name_)));
  Change<pb::SnapshotRecord>(SnapshotKey(2), [](auto& r) { r.set_state(pb::SnapshotRecord::DELETING); });
  Change<pb::AreaRecord>(AreaKey(kTop), [](auto& r) {
    r.mutable_quota()->set_counting(true);
    r.mutable_quota()->clear_usage();
  });
  Expect({});
}

TEST_F(AreasCheckTest, References) {
  for (uint64_t wrong : {2, 4}) {
    Change<pb::ChunkRecord>(chunk_, [=](auto& r) { r.set_references(wrong); });
    ExpectMended({"references"});
  }
  Change<pb::ChunkRecord>(chunk_, [](auto& r) { r.clear_references(); });
  ExpectMended({"references", "extents"});
  Delete(BackrefKey(ChunkId(kChunk), InodeId(kInner), 0));
  ExpectMended({"references"});
  Put(BackrefKey(ChunkId(kChunk), kOld, 0), pb::BackrefRecord());
  ExpectMended({"references"});
  // This chunk belongs to a deleted file whose data is still being freed.
  Change<pb::ChunkRecord>(ChunkKey(ChunkId(kOldChunk)), [](auto& r) { r.set_references(1); });
  ExpectMended({"references"});
  Put(CopyingKey(ChunkId(kChunk)), Get<pb::ChunkRecord>(chunk_));
  ExpectMended({"drops"});
}

TEST_F(AreasCheckTest, Versions) {
  const Checks both{"versions", "snapshot_trees"};
  ExpectWithout({VersionsKey(old_name_)}, both);
  ExpectWithout({PastKey(2, old_extent_)}, {"versions", "snapshot_trees", "snapshots", "references"});
  ExpectWithout({SnapshotKey(2)}, {"versions"});
  ExpectAfter<pb::VersionList>(
      VersionsKey(old_name_), [](auto& r) { r.MergeFrom(pb::VersionList(r)); }, both);
  ExpectAfter<pb::DentryBucket>(PastKey(2, old_name_), [](auto& r) { r.set_since(1); }, {"versions"});
  ExpectAfter<pb::InodeRecord>(
      InodeKey(kTop), [](auto& r) { r.set_since(2); }, both);
  ExpectAfter<pb::InodeRecord>(InodeKey(kTop), [](auto& r) { r.set_since(4); }, {"versions"});
  Change<pb::SnapshotRecord>(SnapshotKey(1), [](auto& r) { r.set_bytes(1); });
  ExpectMended({"snapshots"});
}

TEST_F(AreasCheckTest, WhatASnapshotLacks) {
  const Checks trees{"snapshot_trees"};
  for (const Key& key : {old_name_, InodeKey(kOld), InodeKey(kTop)})
    ExpectWithout({PastKey(2, key), VersionsKey(key)}, trees);
  ExpectAfter<pb::InodeRecord>(
      inner_, [](auto& r) { r.set_since(2); }, trees);
  ExpectAfter<pb::ExtentRecord>(
      ExtentKey(InodeId(kInner), 0), [](auto& r) { r.set_since(3); }, trees);
  ExpectAfter<pb::InodeRecord>(
      PastKey(2, InodeKey(kOld)), [](auto& r) { r.set_has_xattrs(true); }, trees);
  ExpectAfter<pb::VersionList>(
      VersionsKey(old_name_), [](auto& r) { r.mutable_versions(0)->clear_areas(); }, trees);
  Change<pb::InodeRecord>(PastKey(2, InodeKey(kTop)), [](auto& r) { r.set_parent(kDir); });
  Change<pb::DentryBucket>(PastKey(2, old_name_), [](auto& r) {  // makes the directory contain itself
    r.mutable_entries(0)->set_inode(kDir);
    r.mutable_entries(0)->set_type(S_IFDIR);
  });
  Expect(trees);
}

TEST_F(AreasCheckTest, AreasAndFeatures) {
  ExpectWithout({AreaKey(kTop)}, {"areas", "snapshots", "trash"});
  ExpectWithout({SnapshotCounterKey()}, {"snapshots", "versions"});
  ExpectAfter<pb::AreaRecord>(AreaKey(kTop), [](auto& r) { r.set_newest_snapshot(1); }, {"snapshots"});
  ExpectAfter<pb::SnapshotRecord>(SnapshotKey(1), [](auto& r) { r.set_name("2"); }, {"snapshots"});
  ExpectAfter<pb::ClusterRecord>(ClusterKeyOf(), [](auto& r) { r.mutable_features()->RemoveLast(); }, {"features"});
  Change<pb::InodeRecord>(InodeKey(kTop), [](auto& r) { r.clear_is_area(); });
  ExpectMended({"areas"});
}

TEST_F(AreasCheckTest, UsageFollowsOtherMends) {
  Change<pb::AreaRecord>(AreaKey(kRootInode), [](auto& r) { r.mutable_quota()->mutable_usage()->set_bytes(-1); });
  ExpectMended({"quotas"});
  Change<pb::InodeRecord>(inner_, [](auto& r) { r.set_parent(1); });
  ASSERT_TRUE(MendState(db(), Expect({"parents", "quotas"})));
  ExpectMended({"quotas"});
  EXPECT_EQ(Get<pb::AreaRecord>(AreaKey(kTop)).quota().usage().files(), 1);
}

TEST_F(AreasCheckTest, Owners) {
  for (const InodeId id : {kRootInode, kTop})
    Change<pb::AreaRecord>(AreaKey(id), [](auto& r) { r.mutable_quota()->mutable_owners()->set_counting(true); });
  Expect({"features"});
  Change<pb::ClusterRecord>(ClusterKeyOf(), [](auto& r) {
    MetadataFormat{false, {kTrashFeature, kQuotasFeature, kClonesFeature, kSnapshotsFeature, kOwnersFeature}}.WriteTo(
        &r);
  });
  Change<pb::InodeRecord>(inner_, [](auto& r) { r.set_uid(7); });
  Expect({});  // usage per owner is not checked while it is first being counted
  for (const InodeId id : {kRootInode, kTop})
    Change<pb::AreaRecord>(AreaKey(id), [](auto& r) { r.mutable_quota()->mutable_owners()->clear_counting(); });
  ExpectMended({"quotas"});  // the count has ended, but there are no per-owner usage records

  const Key outer = Account{1, pb::OWNER_USER, 7}.key(), inner = Account{2, pb::OWNER_USER, 7}.key();
  for (const Key& key : {outer, inner}) {
    EXPECT_EQ(Get<pb::OwnerRecord>(key).files(), 1);
    Change<pb::OwnerRecord>(key, [](auto& r) { r.set_bytes(r.bytes() + 1); });
    ExpectMended({"quotas"});
  }
  pb::OwnerRecord without_files;
  without_files.set_files(1);
  Put(Account{2, pb::OWNER_GROUP, 8}.key(), without_files);
  ExpectMended({"quotas"});
  // Quota 3 does not exist. That is valid: the owner records of a removed quota are deleted in the background.
  Put(Account{3, pb::OWNER_GROUP, 8}.key(), without_files);
  Expect({});
  Change<pb::OwnerRecord>(inner, [](auto& r) { r.mutable_limits()->set_max_files(5); });
  ExpectMended({"quotas"});
  EXPECT_EQ(Get<pb::AreaRecord>(AreaKey(kTop)).quota().owners().users().exceptions(), 1u);
}

TEST_F(AreasCheckTest, Trash) {
  Change<pb::AreaRecord>(AreaKey(kTop), [](auto& r) { r.mutable_trash()->set_bytes(9); });
  ExpectMended({"trash"});
  Change<pb::InodeRecord>(InodeKey(kOld), [](auto& r) { r.mutable_trash()->clear_names(); });
  ExpectMended({"trash"});
  Change<pb::InodeRecord>(InodeKey(InodeId(kLink)), [](auto& r) { r.mutable_trash()->set_dormant(true); });
  ExpectMended({"trash"});
  Delete(removed_);
  ASSERT_TRUE(MendState(db(), Expect({"trash"})));
  EXPECT_TRUE(Expect({"trash"}).mends.empty()) << "no mend deletes the file";
}

}  // namespace
}  // namespace shoal::meta
