// Tests ACLs and extended attributes that a client caches under a lease. The client must give the same answers as the
// metaserver, without waiting for it.
#include "client/base/xattrs.h"

#include <sys/stat.h>
#include <sys/xattr.h>

#include <random>

#include "client/session/key_user.h"
#include "client/state/leases.h"
#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "common/cluster/file_flags.h"
#include "common/proto/areas.pb.h"
#include "common/proto/keys.pb.h"
#include "common/rpc/client_key.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"
#include "tests/support/raw_client.h"
#include "tests/support/relay.h"
#include "tests/support/seed.h"

namespace shoal::client {
namespace {

constexpr uint32_t kAnn = 1001, kBob = 1002, kStaff = 2000;

Cred CredOfUser(uint32_t uid) { return uid == kBob ? Cred{uid, uid} : Cred{uid, uid, {kStaff}}; }

// Returns an encoded ACL with entries for `user` and the group kStaff. `mode` gives the permissions of the owner, the
// mask and others, as in chmod.
std::string AclFor(uint32_t mode, uint32_t user, uint32_t user_bits, uint32_t staff_bits) {
  const auto bits = [](uint32_t number) { return static_cast<uint16_t>(number & 7); };
  return AclValue({{AclEntry::kOwner, bits(mode >> 6)},
                   {AclEntry::kUser, bits(user_bits), user},
                   {AclEntry::kOwningGroup, 5},
                   {AclEntry::kGroup, bits(staff_bits), kStaff},
                   {AclEntry::kMask, bits(mode >> 3)},
                   {AclEntry::kOther, bits(mode)}});
}
std::string AclOfMode() {
  return AclValue({{AclEntry::kOwner, 6}, {AclEntry::kOwningGroup, 4}, {AclEntry::kOther, 0}});
}

std::string InText(const Result<std::string>& value) {
  return value ? *value : "error " + std::to_string(static_cast<int>(value.error().code));
}

class ClientXattrs : public ::testing::Test {
 protected:
  void SetUp() override {
    raw.OpenSession();
    top = two.Run(two.engine().Mkdir(two.cred(), kRootInode, "top", 0777)).value().inode;
  }
  void TearDown() override {
    if (one) {
      EXPECT_EQ(Metric("early_surprises_total"), 0u);
    }
  }
  void Connect(const ClusterKey& key = ClusterKey::ForTest()) {
    ClientOptions options = test::Client::Options(60s, key);
    options.early_patience = 60s;
    one = std::make_unique<test::Client>(relay.address(), options);
  }
  ClusterKey KeyOf(uint32_t user) {
    pb::AddClientKeyRequest request;
    pb::ClientRights* rights = request.mutable_rights();
    rights->set_name("tenant");
    rights->set_squash(true);
    rights->set_uid(user);
    rights->set_gid(user);
    request.set_cluster_key(KeyId(ClusterKey::ForTest().bytes));
    const auto added = raw.Ask<pb::AddClientKeyResponse>(pb::ADD_CLIENT_KEY, request);
    return MakeClientKey(ClusterKey::ForTest(), added.value().message.rights());
  }
  uint64_t Metric(const std::string& name) { return one->metrics().counter("shoal_client_" + name, "").value(); }
  Engine& e() { return one->engine(); }
  // Waits until the metaserver has executed the asynchronous operations of the client `one`. Until then it may not know
  // the inodes that they create.
  void AwaitEarlyCalls() { EXPECT_TRUE(one->Run(e().StatFs(one->cred()))); }

  // Creates a directory, and makes subdirectories in it until the client `one` stops waiting for the metaserver's
  // replies. Returns its inode.
  InodeId OwnDirectory(const Cred& cred, InodeId parent) {
    const InodeId made = one->Run(e().Mkdir(cred, parent, "own", 0777)).value().inode;
    const uint64_t before = Metric("early_calls_total");
    for (int i = 0; i < 1000 && Metric("early_calls_total") == before; ++i)
      EXPECT_TRUE(one->Run(e().Mkdir(cred, made, "warm" + std::to_string(i), 0777)));
    return made;
  }
  InodeId MakeFile(test::Client& client, InodeId parent, const std::string& name) {
    HandlePtr file = client.Create(name, parent);
    const InodeId inode = file->inode();
    client.Close(std::move(file));
    return inode;
  }
  static void Set(test::Client& client, InodeId inode, std::string_view name, std::string_view value) {
    EXPECT_TRUE(client.Run(client.engine().SetXattr(client.cred(), inode, name, value, 0))) << name;
  }
  std::string Get(const Cred& cred, InodeId inode, std::string_view name) {
    return InText(one->Run(e().GetXattr(cred, inode, name)));
  }

  // Sends `request` for `inode` straight to the metaserver as user `cred`, bypassing the clients' caches.
  template <typename Response, typename Request>
  Result<Response> Ask(pb::Method method, const Cred& cred, InodeId inode, Request request) {
    request.set_inode(inode.value);
    request.mutable_caller()->set_uid(cred.uid);
    request.mutable_caller()->set_gid(cred.gid);
    request.mutable_caller()->mutable_groups()->Assign(cred.groups.begin(), cred.groups.end());
    TRY_ASSIGN(auto answer, raw.Ask<Response>(method, request));
    return answer.message;
  }
  std::string Told(const Cred& cred, InodeId inode, std::string_view name) {
    pb::GetXattrRequest request;
    request.set_name(std::string(name));
    const auto told = Ask<pb::GetXattrResponse>(pb::GET_XATTR, cred, inode, request);
    return told ? told->value() : InText(Fail(told.error()));
  }
  // Makes the metaserver recall the exclusive leases on `files`, and waits until any client can get shared leases on
  // them. For a moment after a recall, only the client that waited for it gets one.
  void EndExclusiveLeases(const std::vector<InodeId>& files) {
    for (const InodeId file : files) (void)Told(two.cred(), file, "user.a");
    test::Client other(cluster);
    for (const InodeId file : files)
      EXPECT_TRUE(test::Eventually([&] { return other.Run(other.engine().GetAttr(other.cred(), file))->leased; }));
  }
  void ExpectAsTold(InodeId inode) {
    const std::vector<std::string> all = one->Run(e().ListXattr(one->cred(), inode)).value();
    for (const uint32_t uid : {0u, kAnn, kBob}) {
      const Cred cred = CredOfUser(uid);
      const std::vector<std::string> names = one->Run(e().ListXattr(cred, inode)).value();
      const auto listed = Ask<pb::ListXattrResponse>(pb::LIST_XATTR, cred, inode, pb::ListXattrRequest()).value();
      EXPECT_EQ(names, std::vector<std::string>(listed.names().begin(), listed.names().end())) << uid;
      for (const std::string& name : all)
        EXPECT_EQ(Get(cred, inode, name), Told(cred, inode, name)) << name << " as " << uid;
    }
  }

  // The session timeout is long because the client `raw` sends no keep-alives.
  test::InProcessCluster cluster{{.chunkservers = 1, .replicas = 1, .min_copies = 1, .session_timeout = 10min}};
  test::Relay relay{cluster.meta_address().port};
  test::Raw raw{cluster.meta_address(), ClusterKey::ForTest()};
  test::Client two{cluster};
  std::unique_ptr<test::Client> one;
  InodeId top;
};

// The parameter says who unpacks an archive, or where: root, an ordinary user, a client whose key restricts it to one
// user ("tenant"), in a set-group-ID directory, or under a quota.
class ClientUnpacks : public ClientXattrs, public ::testing::WithParamInterface<std::string> {};
INSTANTIATE_TEST_SUITE_P(, ClientUnpacks, testing::Values("root", "user", "tenant", "setgid", "quota"),
                         [](const auto& info) { return info.param; });

// Makes the calls that tar, cp -a and rsync -a make, in a directory with a default ACL. None of them may wait for the
// metaserver.
TEST_P(ClientUnpacks, BelowADefaultAclWithoutWaiting) {
  const Cred cred = CredOfUser(GetParam() == "root" ? 0 : kAnn);
  const std::string inherited = AclFor(0770, kAnn, 7, 5);
  Set(two, top, kDefaultAcl, inherited);
  if (GetParam() == "setgid") {
    ASSERT_TRUE(two.Run(two.engine().SetAttr(two.cred(), top, {.mode = 02777, .gid = kStaff})));
  }
  if (GetParam() == "quota") {
    pb::SetAreaRequest request;
    request.set_inode(top.value);
    request.set_max_files(1'000'000);
    ASSERT_TRUE(two.Run(two.engine().SetArea(two.cred(), request)));
  }
  Connect(GetParam() == "tenant" ? KeyOf(kAnn) : ClusterKey::ForTest());
  const InodeId own = OwnDirectory(cred, top);
  const uint64_t before = Metric("early_calls_total");

  const Attr directory = one->Run(e().Mkdir(cred, own, "d", 0700, 077)).value();
  Opened file = one->Run(e().Create(cred, directory.inode, "new", 0666, O_WRONLY | O_EXCL, 077)).value();
  const InodeId inode = file.attr.inode;
  EXPECT_EQ(file.attr.mode, S_IFREG | 0660u) << "the umask does not count";
  EXPECT_EQ(Get(cred, inode, kAccessAcl), AclFor(0660, kAnn, 7, 5));
  EXPECT_TRUE(one->Run(e().SetAttr(cred, inode, {.uid = file.attr.uid, .gid = file.attr.gid})));
  EXPECT_TRUE(one->Run(e().SetAttr(cred, inode, {.mode = 0640, .mtime_ns = 1})));
  EXPECT_TRUE(one->Run(e().SetXattr(cred, inode, "user.a", "value", XATTR_CREATE)));
  EXPECT_TRUE(one->Run(e().SetXattr(cred, inode, kAccessAcl, AclOfMode(), 0)));
  EXPECT_TRUE(one->Run(e().Link(cred, inode, directory.inode, "link")));
  EXPECT_TRUE(one->Run(e().Rename(cred, directory.inode, "new", directory.inode, "f", 0)));
  EXPECT_TRUE(one->Run(e().Unlink(cred, directory.inode, "link")));
  EXPECT_TRUE(one->Run(e().SetAttr(cred, directory.inode, {.mode = (directory.mode & S_ISGID) | 0750})));
  EXPECT_TRUE(one->Run(e().RemoveXattr(cred, directory.inode, kDefaultAcl)));
  EXPECT_EQ(Metric("early_calls_total") - before, 11u);
  one->Close(std::move(file.handle));

  AwaitEarlyCalls();
  EXPECT_EQ(Told(two.cred(), directory.inode, kAccessAcl), AclFor(0750, kAnn, 7, 5));
  EXPECT_EQ(Told(two.cred(), inode, "user.a"), "value");
  EXPECT_EQ(Metric("write_errors_total"), 0u);
}

TEST_F(ClientXattrs, RandomChangesBySeveralUsersArePredicted) {
  Connect();
  std::mt19937_64 random(test::TestSeed());
  const auto below = [&](size_t count) { return static_cast<uint32_t>(random() % count); };
  const uint32_t users[] = {0, kAnn, kAnn, kBob};
  const std::string names[] = {"user.a", "user.b", "trusted.t", "security.s", "security.capability"};
  const InodeId own = OwnDirectory(one->cred(), top);
  std::vector<InodeId> all = {own};
  const uint64_t before = Metric("early_calls_total");
  for (int step = 0; step < 1000; ++step) {
    const Cred cred = CredOfUser(users[below(4)]);
    const InodeId inode = all[all.size() - 1 - below(std::min<size_t>(all.size(), 6))];
    const InodeId parent = below(3) ? inode : own;
    const std::string_view acl_name = below(2) ? kAccessAcl : kDefaultAcl;
    const std::string acl =
        below(5) ? AclFor(below(01000) | 0400, users[1 + below(3)], below(8), below(8)) : AclOfMode();
    const std::string& name = names[below(below(4) ? 2 : 5)];
    const uint32_t mode = below(below(4) ? 01000 : 010000) | 0600;
    switch (below(10)) {
      case 0:
        if (auto made = one->Run(e().Mkdir(cred, parent, std::to_string(step), mode | 0111, 022)))
          all.push_back(made->inode);
        break;
      case 1:
        if (auto made = one->Run(e().Create(cred, parent, std::to_string(step), mode, O_WRONLY, 022))) {
          all.push_back(made->attr.inode);
          one->Close(std::move(made->handle));
        }
        break;
      case 2: (void)one->Run(e().SetAttr(cred, inode, {.mode = mode})); break;
      case 3:
        (void)one->Run(e().SetAttr(cred, inode, {.uid = users[below(4)], .gid = below(2) ? kStaff : kBob}));
        break;
      case 4:
      case 5: (void)one->Run(e().SetXattr(cred, inode, acl_name, acl, 0)); break;
      case 6: (void)one->Run(e().RemoveXattr(cred, inode, acl_name)); break;
      case 7: (void)one->Run(e().RemoveXattr(cred, inode, name)); break;
      default: (void)one->Run(e().SetXattr(cred, inode, name, std::string(below(below(9) ? 3 : 3000), 'v'), below(3)));
    }
  }
  EXPECT_GT(Metric("early_calls_total") - before, 50u);
  AwaitEarlyCalls();
  for (const InodeId inode : all) ExpectAsTold(inode);
  EXPECT_EQ(Metric("write_errors_total"), 0u) << "the metaserver refused what was answered early";
}

TEST_F(ClientXattrs, AListingBringsThemAndAChangeRecallsThem) {
  std::vector<InodeId> files;
  for (int i = 0; i < 70; ++i) {  // the metaserver reads the attributes of only 32 files in one step
    files.push_back(MakeFile(two, top, std::to_string(i)));
    Set(two, files.back(), "user.a", std::string(1000, 'a'));
  }
  EndExclusiveLeases(files);
  Connect();
  size_t listed = 0, pages = 0;
  for (DirPage page; !page.end; ++pages) {
    const uint64_t cookie = page.entries.empty() ? 0 : page.entries.back().cookie;
    page = one->Run(e().ReadDir(one->cred(), top, cookie, 1000, 40'000, true)).value();
    for (const DirEntry& entry : page.entries) {
      EXPECT_TRUE(entry.attr.leased && CachedXattr(entry.attr, CredOfUser(kBob), "user.a")) << entry.name;
      ++listed;
    }
  }
  EXPECT_EQ(listed, files.size());
  EXPECT_EQ(pages, 2u) << "the attributes of one page are bounded";

  Set(two, files[0], "user.a", "new");
  Set(two, files[1], kAccessAcl, AclFor(0644, kBob, 0, 4));
  ASSERT_TRUE(two.Run(two.engine().RemoveXattr(two.cred(), files[2], "user.a")));
  Set(two, files[3], kFlagsXattr, FlagsValue(FS_IMMUTABLE_FL));
  for (size_t i = 0; i < 4; ++i) {
    ASSERT_TRUE(one->Run(e().GetAttr(one->cred(), files[i])));
    ExpectAsTold(files[i]);
  }
  EXPECT_FALSE(one->Run(e().Open(CredOfUser(kBob), files[1], O_RDONLY)));
  EXPECT_FALSE(one->Run(e().Open(one->cred(), files[3], O_WRONLY)));
}

TEST_F(ClientXattrs, WhatIsTooLargeOrTooManyIsAskedFor) {
  const InodeId file = MakeFile(two, top, "f");
  std::vector<AclEntry> entries = ParseAcl(AclFor(0644, kBob, 0, 4));
  for (uint32_t id = 0; id < kCachedXattrBytes / sizeof(AclEntry); ++id)
    entries.insert(entries.begin() + 2, {AclEntry::kUser, 4, 9999 - id});
  Set(two, file, kAccessAcl, AclValue(entries));
  Set(two, file, "user.large", std::string(kCachedXattrBytes, 'v'));
  for (int i = 0; i < kCachedXattrs; ++i) Set(two, file, "user." + std::to_string(i), "v");
  Set(two, file, kFlagsXattr, FlagsValue(FS_APPEND_FL));
  Connect();
  const Attr attr = one->Run(e().Lookup(one->cred(), top, "f")).value();
  EXPECT_FALSE(IsUnrestricted(attr));
  EXPECT_FALSE(MayAccess(attr, CredOfUser(kBob), R_OK));
  ExpectAsTold(file);
}

TEST_F(ClientXattrs, ATenantIsSentOnlyWhatItsUserMayRead) {
  const InodeId open = MakeFile(two, top, "open"), closed = MakeFile(two, top, "closed");
  for (const InodeId file : {open, closed}) {
    Set(two, file, "user.a", "value");
    Set(two, file, "trusted.t", "secret");
  }
  Set(two, closed, kAccessAcl, AclFor(0644, kAnn, 0, 4));
  EndExclusiveLeases({open, closed});
  Connect(KeyOf(kAnn));
  std::vector<Attr> sent = {one->Run(e().Lookup(one->cred(), top, "open")).value(),
                            one->Run(e().Lookup(one->cred(), top, "closed")).value()};
  const DirPage page = one->Run(e().ReadDir(one->cred(), top, 0, 10, 1 << 20, true)).value();
  for (const DirEntry& entry : page.entries) sent.push_back(entry.attr);
  for (const Attr& attr : sent) {
    ASSERT_TRUE(attr.xattrs && attr.xattrs->Find("user.a"));
    EXPECT_FALSE(attr.xattrs->Find("trusted.t"));
    EXPECT_EQ(attr.xattrs->Find("user.a")->value.has_value(), attr.inode == open);
  }
  EXPECT_EQ(Get(one->cred(), closed, "user.a"), InText(Fail(ErrorCode::kAccessDenied)));
}

TEST(ClientAcls, NameATenantByItsIdInTheCluster) {
  pb::ClientRights rights;
  rights.set_squash(true);
  rights.set_uid(kAnn);
  rights.set_gid(kAnn);
  KeyUser user;
  user.Use(rights, kBob, kBob);
  const Cred anybody;
  Attr attr{.mode = S_IFREG | 0660, .no_xattrs = true};
  PutAcl(attr, kAccessAcl, AclFor(0660, kAnn, 6, 0));
  EXPECT_TRUE(MayAccess(attr, user.Acting(anybody), R_OK));
  PutAcl(attr, kAccessAcl, AclFor(0660, kBob, 6, 0));
  EXPECT_FALSE(MayAccess(attr, user.Acting(anybody), R_OK));
}

TEST(ClientAcls, WithoutCachedXattrsTheMetaserverIsAsked) {
  const Attr attr{.mode = S_IFREG | 0666, .uid = kAnn};
  EXPECT_TRUE(MayAccess(attr, CredOfUser(kAnn), R_OK)) << "no ACL concerns the owner";
  EXPECT_FALSE(MayAccess(attr, CredOfUser(kAnn), W_OK)) << "it may be immutable";
  EXPECT_FALSE(MayAccess(attr, CredOfUser(kBob), R_OK));
  EXPECT_FALSE(CachedXattr(attr, Cred(), "user.a"));
  EXPECT_FALSE(CachedXattrNames(attr, Cred()));
}

TEST(ClientAcls, TheOldestListsAreForgotten) {
  LeaseBook book;
  Attr attr{.mode = S_IFREG, .no_xattrs = true};
  for (uint64_t inode = 2; inode < 100; ++inode) {
    attr.inode = InodeId(inode);
    PutXattr(attr, "user.a", std::string(1 << 20, 'v'));
    book.Made(attr);
  }
  EXPECT_FALSE(book.Find(InodeId(2)));
  EXPECT_FALSE(book.held().at(InodeId(2)).attr.xattrs);
  EXPECT_TRUE(book.Find(InodeId(50)));
}

TEST_F(ClientXattrs, WhoAsksTheMetaserverSeesAnEarlyChange) {
  Connect();
  const InodeId own = OwnDirectory(one->cred(), top);
  const InodeId read = MakeFile(*one, own, "read"), listed = MakeFile(*one, own, "listed");
  const InodeId removed = MakeFile(*one, own, "removed");
  AwaitEarlyCalls();
  relay.Delay(50ms);
  Set(*one, read, "user.a", "value");
  EXPECT_EQ(Told(two.cred(), read, "user.a"), "value");
  Set(*one, listed, "user.a", "value");
  EXPECT_EQ(two.Run(two.engine().ListXattr(two.cred(), listed)).value().size(), 1u);
  Set(*one, removed, "user.a", "value");
  EXPECT_TRUE(two.Run(two.engine().RemoveXattr(two.cred(), removed, "user.a")));
}

TEST_F(ClientXattrs, ALateChangeUndoesNothing) {
  const InodeId file = MakeFile(two, top, "f");
  Set(two, file, "user.a", "newer");
  pb::SetXattrRequest set;
  set.set_name("user.a");
  set.set_change(1);
  set.mutable_caller()->set_late(true);
  set.mutable_caller()->set_sequence(1);
  const auto refused = Ask<pb::AttrResponse>(pb::SET_XATTR, two.cred(), file, set);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kStale);
  pb::RemoveXattrRequest remove;
  remove.set_name("user.a");
  remove.set_change(1);
  remove.mutable_caller()->set_late(true);
  remove.mutable_caller()->set_sequence(2);
  EXPECT_FALSE(Ask<pb::AttrResponse>(pb::REMOVE_XATTR, two.cred(), file, remove));
  EXPECT_EQ(Told(two.cred(), file, "user.a"), "newer");
}

}  // namespace
}  // namespace shoal::client
