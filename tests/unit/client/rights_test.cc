// Tests each kind of client key against each kind of request, on real servers in this process, and compares the results
// with the table in docs/admin/security.md. Also tests that a client with such a key can do its normal work.
#include <fcntl.h>
#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <sstream>

#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/cluster/file_flags.h"
#include "common/proto/admin.pb.h"
#include "common/proto/keys.pb.h"
#include "common/proto/meta.pb.h"
#include "common/proto/mode.pb.h"
#include "common/rpc/client_key.h"
#include "common/rpc/methods.h"
#include "tests/support/client.h"
#include "tests/support/paths.h"
#include "tests/support/raw_client.h"

namespace shoal::client {
namespace {

using test::Client;
using test::Eventually;
using test::InProcessCluster;
using test::Raw;

constexpr uint32_t kUser = 1000;

template <typename T>
ErrorCode CodeOf(const Result<T>& result) {
  return result ? ErrorCode::kOk : result.error().code;
}

pb::ClientRights Rights(const std::string& name, bool squash, bool read_only) {
  pb::ClientRights rights;
  rights.set_name(name);
  rights.set_read_only(read_only);
  rights.set_squash(squash);
  if (squash) rights.set_uid(kUser);
  if (squash) rights.set_gid(kUser);
  return rights;
}

class RightsTest : public testing::Test {
 protected:
  RightsTest() : admin_(cluster_.meta_address(), ClusterKey::ForTest()), root_(cluster_) { admin_.OpenSession(); }

  ClusterKey MakeKey(const pb::ClientRights& rights) {
    pb::AddClientKeyRequest request;
    *request.mutable_rights() = rights;
    request.set_cluster_key(KeyId(ClusterKey::ForTest().bytes));
    auto added = admin_.Ask<pb::AddClientKeyResponse>(pb::ADD_CLIENT_KEY, request);
    EXPECT_TRUE(added) << ToString(added.error());
    return MakeClientKey(ClusterKey::ForTest(), added ? added->message.rights() : rights);
  }
  ErrorCode Revoke(const std::string& name) {
    pb::RevokeClientKeyRequest request;
    request.set_name(name);
    return CodeOf(admin_.Ask<pb::RevokeClientKeyResponse>(pb::REVOKE_CLIENT_KEY, request));
  }
  // Creates a file of 8192 bytes as root, and then sets its mode, and its user and group to `owner`.
  InodeId File(const std::string& name, uint32_t mode, InodeId parent = kRootInode, uint32_t owner = 0) {
    HandlePtr file = root_.Create(name, parent);
    const InodeId inode = file->inode();
    root_.Write(*file, 0, std::string(8192, 'x'));
    root_.Close(std::move(file));
    AttrChange change;
    change.mode = mode;
    change.uid = change.gid = owner;
    EXPECT_TRUE(root_.Run(root_.engine().SetAttr(root_.cred(), inode, change)));
    return inode;
  }
  InodeId Directory(const std::string& name, uint32_t mode, uint32_t owner) {
    auto made = root_.Run(root_.engine().Mkdir(root_.cred(), kRootInode, name, mode));
    EXPECT_TRUE(made);
    AttrChange change;
    change.uid = change.gid = owner;
    EXPECT_TRUE(root_.Run(root_.engine().SetAttr(root_.cred(), made->inode, change)));
    return made->inode;
  }

  bool IsLocked(InodeId inode) {
    pb::GetLockRequest request;
    request.set_inode(inode.value);
    request.mutable_range()->set_exclusive(true);
    auto found = admin_.Ask<pb::GetLockResponse>(pb::GET_LOCK, request);
    EXPECT_TRUE(found) << ToString(found.error());
    return found && found->message.locked();
  }

  InProcessCluster cluster_;
  Raw admin_;
  Client root_;
};

pb::OpenRequest OpenOf(InodeId inode, int flags) {
  pb::OpenRequest request;
  request.set_inode(inode.value);
  request.set_flags(static_cast<uint32_t>(flags));
  return request;
}

// Two connections made with one key: to the metaserver, with an open session, and to the first chunkserver.
struct Asker {
  Asker(const InProcessCluster& cluster, const ClusterKey& key)
      : meta(cluster.meta_address(), key), chunk({"127.0.0.1", cluster.chunk_port(0)}, key) {
    meta.OpenSession();
  }
  Raw meta, chunk;
};

// Parses the table of rights in docs/admin/security.md. Returns a map from each row's first cell to its other cells.
std::map<std::string, std::vector<std::string>> DocumentedRights() {
  std::ifstream file(test::SourceDir() + "/docs/admin/security.md");
  std::map<std::string, std::vector<std::string>> rows;
  bool inside = false;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with("| request |")) inside = true;
    else if (inside && !line.starts_with("|")) break;
    else if (inside && !line.starts_with("|---")) {
      std::vector<std::string> cells;
      std::stringstream rest(line.substr(1));
      for (std::string cell; std::getline(rest, cell, '|');) cells.push_back(cell.substr(1, cell.size() - 2));
      rows[cells[0]] = {cells.begin() + 1, cells.end()};
    }
  }
  return rows;
}

std::string CellOf(ErrorCode code) {
  if (code == ErrorCode::kOk) return "yes";
  const int error = ErrorErrno(code);
  return error == EACCES ? "`EACCES`" : error == EROFS ? "`EROFS`" : "no";
}

ErrorCode OpenAs(Asker& who, InodeId inode, int flags) {
  return CodeOf(who.meta.Ask<pb::OpenResponse>(pb::OPEN, OpenOf(inode, flags)));
}

// Reads the first block of the extent's chunk from the first chunkserver, and returns the error code. `pass` is the
// access token that the metaserver issued to this client for the chunk, or empty.
ErrorCode ReadChunkAs(Asker& who, const pb::Extent& extent, const std::string& pass) {
  pb::ReadChunkRequest read;
  read.set_chunk(extent.chunk());
  read.set_version(extent.version());
  read.set_length(4096);
  read.set_pass(pass);
  for (const pb::Replica& replica : extent.replicas()) {
    if (replica.name() == "chunkserver-1") read.set_instance(replica.instance());
  }
  return CodeOf(who.chunk.Ask<pb::ReadChunkResponse>(pb::READ_CHUNK, read));
}

TEST_F(RightsTest, AListingLocatesOnlyFilesThatMayBeRead) {
  const InodeId open = Directory("open", 0755, 0), unsearchable = Directory("unsearchable", 0744, 0);
  File("shared", 0644, open);
  File("secret", 0600, open);
  File("write-only", 0200, open, kUser);
  File("hidden", 0644, unsearchable);
  ASSERT_TRUE(root_.Stop());
  for (const bool squash : {true, false}) {
    Asker user(cluster_, MakeKey(Rights(squash ? "user" : "any", squash, false)));
    user.meta.session = 0;
    pb::OpenSessionRequest leased = user.meta.Resumption();
    leased.set_client_uuid(squash ? "user" : "any");
    leased.set_leases(true);
    user.meta.session = user.meta.Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, leased)->message.session();
    const auto located = [&](InodeId directory, bool may_read) {
      pb::ReadDirRequest request;
      request.mutable_caller()->set_uid(kUser);
      request.mutable_caller()->set_gid(kUser);
      request.set_inode(directory.value);
      request.set_max_entries(10);
      request.set_max_bytes(10'000);
      request.set_with_attr(true);
      request.set_may_read(may_read);
      const auto listed = user.meta.Ask<pb::ReadDirResponse>(pb::READ_DIR, request).value();
      std::string names;
      for (const pb::DirEntry& entry : listed.message.entries()) {
        if (entry.extents_size() == 0) continue;
        names += entry.name();
        EXPECT_EQ(ReadChunkAs(user, entry.extents(0), entry.extents(0).pass()), ErrorCode::kOk);
      }
      return names;
    };
    EXPECT_EQ(located(open, true), "shared");
    EXPECT_EQ(located(open, false), "");
    if (squash) {
      EXPECT_EQ(located(unsearchable, true), "");
    }
  }
}

TEST_F(RightsTest, EachKeyAgainstEachRequest) {
  const InodeId home = Directory("home", 0755, kUser), locked = Directory("private", 0700, 0);
  const InodeId shared = File("shared", 0644), secret = File("secret", 0600);
  const InodeId mine = File("mine", 0644, home, kUser), hidden = File("hidden", 0644, locked);
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  pb::GetExtentsRequest where;
  where.set_inode(shared.value);
  auto found = admin_.Ask<pb::GetExtentsResponse>(pb::GET_EXTENTS, where);
  ASSERT_TRUE(found && found->message.extents_size() == 1);
  const pb::Extent extent = found->message.extents(0);

  const std::vector<ClusterKey> keys = {ClusterKey::ForTest(), MakeKey(Rights("any", false, false)),
                                        MakeKey(Rights("user", true, false)), MakeKey(Rights("reader", true, true)),
                                        MakeKey(Rights("lost", true, false))};
  ASSERT_EQ(Revoke("lost"), ErrorCode::kOk);
  std::vector<std::unique_ptr<Asker>> askers;
  for (const ClusterKey& key : keys) askers.push_back(std::make_unique<Asker>(cluster_, key));

  int created = 0;
  const std::map<std::string, std::function<ErrorCode(Asker&)>> requests = {
      {"look a name up",
       [](Asker& who) {
         pb::LookupRequest request;
         request.set_parent(kRootInode.value);
         request.set_name("shared");
         return CodeOf(who.meta.Ask<pb::AttrResponse>(pb::LOOKUP, request));
       }},
      {"read a file that everybody may read", [=](Asker& who) { return OpenAs(who, shared, O_RDONLY); }},
      {"read another user's private file", [=](Asker& who) { return OpenAs(who, secret, O_RDONLY); }},
      {"read a file in a directory that the user may not search, by its number",
       [=](Asker& who) { return OpenAs(who, hidden, O_RDONLY); }},
      {"write the user's own file", [=](Asker& who) { return OpenAs(who, mine, O_RDWR); }},
      {"write another user's file", [=](Asker& who) { return OpenAs(who, shared, O_RDWR); }},
      {"create a file in the user's own directory",
       [=, &created](Asker& who) {
         pb::CreateRequest request;
         request.set_parent(home.value);
         request.set_name("new-" + std::to_string(++created));
         return CodeOf(who.meta.Ask<pb::OpenResponse>(pb::CREATE, request));
       }},
      {"read a chunk that the metaserver has given to the client",
       [=](Asker& who) {
         auto opened = who.meta.Ask<pb::OpenResponse>(pb::OPEN, OpenOf(shared, O_RDONLY));
         return opened ? ReadChunkAs(who, extent, opened->message.extents(0).pass()) : opened.error().code;
       }},
      {"read any other chunk", [=](Asker& who) { return ReadChunkAs(who, extent, ""); }},
      {"use another client's session",
       [this](Asker& who) {
         pb::GetAttrRequest request;
         request.mutable_caller()->set_session(admin_.session);
         request.set_inode(kRootInode.value);
         return CodeOf(who.meta.Ask<pb::AttrResponse>(pb::GET_ATTR, request));
       }},
      {"ask for the cluster's status",
       [](Asker& who) {
         return CodeOf(who.meta.Ask<pb::ClusterStatusResponse>(pb::CLUSTER_STATUS, pb::ClusterStatusRequest()));
       }},
      {"ask where a file's copies are (`shoal stat`)",
       [=](Asker& who) {
         pb::StatPathRequest request;
         request.set_inode(shared.value);
         return CodeOf(who.meta.Ask<pb::StatPathResponse>(pb::STAT_PATH, request));
       }},
      {"administer it",
       [](Asker& who) { return CodeOf(who.meta.Ask<pb::SetModeResponse>(pb::SET_MODE, pb::SetModeRequest())); }},
      {"copy the metadata",
       [](Asker& who) {
         return CodeOf(who.meta.Ask<pb::MetaBackupOpenResponse>(pb::META_BACKUP_OPEN, pb::MetaBackupOpenRequest()));
       }},
      {"make, list or revoke keys",
       [](Asker& who) { return CodeOf(who.meta.Ask<pb::ListKeysResponse>(pb::LIST_KEYS, pb::ListKeysRequest())); }},
  };
  const auto documented = DocumentedRights();
  EXPECT_EQ(documented.size(), requests.size());
  for (const auto& [text, cells] : documented) {
    const auto request = requests.find(text);
    ASSERT_TRUE(request != requests.end() && cells.size() == askers.size()) << text;
    for (size_t i = 0; i < askers.size(); ++i)
      EXPECT_EQ(CellOf(request->second(*askers[i])), cells[i]) << text << ", column " << i + 1;
  }
}

// Sends each RPC method that a client key is not allowed to call to both the metaserver and a chunkserver. Both must
// refuse it.
TEST_F(RightsTest, WhatIsForNobodyElseTakesTheClustersKey) {
  Asker any(cluster_, MakeKey(Rights("any", false, false))), reader(cluster_, MakeKey(Rights("reader", false, true)));
  const auto* methods = pb::Method_descriptor();
  for (int i = 0; i < methods->value_count(); ++i) {
    const auto method = static_cast<pb::Method>(methods->value(i)->number());
    const bool to_read = HasTrait(method, kForClients), to_write = HasTrait(method, kForWriters);
    if (method == pb::HELLO || method == pb::PROVE || to_read) continue;
    for (Asker* who : {&any, &reader}) {
      if (to_write && who == &any) continue;
      for (Raw* at : {&who->meta, &who->chunk}) {
        EXPECT_EQ(ErrorName(CodeOf(at->Ask<pb::PingResponse>(method, pb::PingRequest()))),
                  std::string(to_write ? "READ_ONLY" : "ACCESS_DENIED"))
            << methods->value(i)->name();
      }
    }
  }
}

// A request can claim that its file is already open, and that permissions were checked then. If the client's key
// restricts it to one user, the metaserver must not believe that.
TEST_F(RightsTest, AClientsWordCountsForNothing) {
  const InodeId shared = File("shared", 04644), secret = File("secret", 0600), locked = Directory("private", 0700, 0);
  const InodeId linked = File("linked", 0644, locked);
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  pb::OpenRequest open = OpenOf(secret, O_RDONLY);
  open.set_answered(true);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::OpenResponse>(pb::OPEN, open)), ErrorCode::kAccessDenied);
  pb::GetExtentsRequest extents;
  extents.set_inode(secret.value);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::GetExtentsResponse>(pb::GET_EXTENTS, extents)), ErrorCode::kAccessDenied);
  pb::FindExtentRequest find;
  find.set_inode(secret.value);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::FindExtentResponse>(pb::FIND_EXTENT, find)), ErrorCode::kAccessDenied);
  pb::SetAttrRequest attr;
  attr.set_inode(shared.value);
  attr.set_opened_for_write(true);
  attr.set_kill_suid_sgid(true);
  // chown(2) with both ids -1 sends such a request too, so it succeeds. But it must not clear the set-id bits.
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::AttrResponse>(pb::SET_ATTR, attr)), ErrorCode::kOk);
  attr.set_size(0);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::AttrResponse>(pb::SET_ATTR, attr)), ErrorCode::kAccessDenied);
  auto now = root_.Run(root_.engine().GetAttr(root_.cred(), shared));
  ASSERT_TRUE(now);
  EXPECT_EQ(now->mode & 07777, 04644u);
  EXPECT_EQ(now->size, 8192u);
  // The user may open a file by inode number only if at least one of its current names is in a directory that the user
  // can search.
  EXPECT_EQ(OpenAs(user, linked, O_RDONLY), ErrorCode::kAccessDenied);
  ASSERT_TRUE(root_.Run(root_.engine().Link(root_.cred(), linked, kRootInode, "second")));
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  EXPECT_EQ(OpenAs(user, linked, O_RDONLY), ErrorCode::kOk);
  Asker other(cluster_, MakeKey(Rights("other", true, false)));
  ASSERT_TRUE(root_.Run(root_.engine().Unlink(root_.cred(), kRootInode, "second")));
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  EXPECT_EQ(OpenAs(other, linked, O_RDONLY), ErrorCode::kAccessDenied);
}

// A client that resends a CREATE after losing its leases (`late`) names the inode that the first try created. Naming
// another user's file in that way must not give access to it.
TEST_F(RightsTest, AFileSaidToBeMadeBeforeNeedsThePermission) {
  const InodeId secret = File("secret", 0600), mine = File("mine", 0400, kRootInode, kUser);
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  pb::CreateRequest create;
  create.mutable_caller()->set_late(true);
  create.set_parent(kRootInode.value);
  create.set_name("new");
  create.set_open(true);
  for (int flags : {O_RDONLY, O_WRONLY, O_RDWR}) {
    create.set_open_flags(static_cast<uint32_t>(flags));
    create.set_inode(secret.value);
    EXPECT_EQ(CodeOf(user.meta.Ask<pb::OpenResponse>(pb::CREATE, create)), ErrorCode::kAccessDenied) << flags;
    create.set_inode(mine.value);
    EXPECT_EQ(CodeOf(user.meta.Ask<pb::OpenResponse>(pb::CREATE, create)), ErrorCode::kOk) << flags;
  }
  pb::GetExtentsRequest extents;
  extents.set_inode(secret.value);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::GetExtentsResponse>(pb::GET_EXTENTS, extents)), ErrorCode::kAccessDenied);
  pb::GrantWriteRequest grant;
  grant.set_inode(secret.value);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant)), ErrorCode::kAccessDenied);
}

TEST_F(RightsTest, AnImmutableFileIsSafeFromItsOwner) {
  const InodeId mine = File("mine", 0600, kRootInode, kUser);
  const auto set_flags = [&](uint32_t flags) {
    return root_.Run(root_.engine().SetXattr(root_.cred(), mine, kFlagsXattr, FlagsValue(flags), 0));
  };
  ASSERT_TRUE(set_flags(FS_IMMUTABLE_FL));
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  pb::OpenRequest open = OpenOf(mine, O_RDWR);
  open.set_answered(true);
  pb::CreateRequest create;
  create.mutable_caller()->set_late(true);
  create.set_parent(kRootInode.value);
  create.set_name("mine");
  create.set_inode(mine.value);
  create.set_open(true);
  create.set_open_flags(O_RDWR);
  pb::GrantWriteRequest grant;
  grant.set_inode(mine.value);
  pb::CommitWriteRequest commit;
  commit.set_inode(mine.value);
  commit.set_end(1 << 20);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::OpenResponse>(pb::OPEN, open)), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::OpenResponse>(pb::CREATE, create)), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant)), ErrorCode::kNotPermitted);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::CommitWriteResponse>(pb::COMMIT_WRITE, commit)), ErrorCode::kNotPermitted);
  // A file that was opened for writing before it became immutable stays writable.
  ASSERT_TRUE(set_flags(0));
  EXPECT_EQ(OpenAs(user, mine, O_RDWR), ErrorCode::kOk);
  ASSERT_TRUE(set_flags(FS_IMMUTABLE_FL));
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant)), ErrorCode::kOk);
}

// A client that resumes its session lists the locks that it held. The metaserver must not restore a lock on a file that
// the key's user may not open.
TEST_F(RightsTest, ALockSaidToBeHeldNeedsThePermission) {
  const InodeId secret = File("secret", 0600), shared = File("shared", 0644);
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  auto resumed = user.meta.Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, user.meta.Resumption({secret, shared}));
  ASSERT_TRUE(resumed && resumed->message.resumed());
  EXPECT_FALSE(IsLocked(secret));
  EXPECT_TRUE(IsLocked(shared));
}

// When a session resumes after a restart, the metaserver checks its locks one by one, and reads each file's inode from
// disk. A lock that the client releases during these checks must stay released.
TEST_F(RightsTest, ALockGivenUpWhileTheyAreCheckedStaysFree) {
  std::vector<InodeId> files;
  for (int i = 0; i < 20; ++i) {
    HandlePtr file = root_.Create("locked-" + std::to_string(i));
    files.push_back(file->inode());
    root_.Close(std::move(file));
  }
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  cluster_.StopMeta();
  cluster_.StartMeta();
  // Resume this session too, because a restarted metaserver grants no new locks until it stops waiting for its former
  // clients.
  admin_.OpenSession();
  pb::StatPathRequest root;
  root.set_path("/");
  // This request is answered only once the metaserver has stopped waiting for clients to return. The unlock below is
  // then not delayed by that wait.
  ASSERT_TRUE(admin_.Ask<pb::StatPathResponse>(pb::STAT_PATH, root));
  pb::SetLockRequest unlock;
  unlock.mutable_caller()->set_session(user.meta.session);
  unlock.set_inode(files.back().value);
  unlock.set_owner(1);
  unlock.set_unlock(true);
  EXPECT_EQ(user.meta.AskBoth(pb::OPEN_SESSION, user.meta.Resumption(files), pb::SET_LOCK, unlock),
            std::pair(ErrorCode::kOk, ErrorCode::kOk));
  EXPECT_TRUE(IsLocked(files.front()));
  EXPECT_FALSE(IsLocked(files.back()));
}

// A client reports which secret of its key it uses only in keep-alives. Until the first one, LIST_KEYS must show the id
// 0 for it, since nobody knows yet whether it has a renewed key.
TEST_F(RightsTest, TheListOfKeysShowsClientsThatHaveNotToldTheirs) {
  const ClusterKey key = MakeKey(Rights("user", true, false));
  Asker user(cluster_, key);
  const auto keys = [this] {
    auto listed = admin_.Ask<pb::ListKeysResponse>(pb::LIST_KEYS, pb::ListKeysRequest());
    EXPECT_TRUE(listed && listed->message.clients_size() == 1);
    const auto& told = listed->message.clients(0).keys();
    return std::vector<uint64_t>(told.begin(), told.end());
  };
  EXPECT_EQ(keys(), std::vector<uint64_t>{0});
  pb::KeepAliveRequest keep;
  keep.set_session(user.meta.session);
  keep.add_keys(KeyId(key.bytes));
  ASSERT_TRUE(user.meta.Ask<pb::KeepAliveResponse>(pb::KEEP_ALIVE, keep));
  EXPECT_EQ(keys(), std::vector<uint64_t>{KeyId(key.bytes)});
}

// A client must not be able to create a file with an inode number that is reserved for another session, which may
// already have used it.
TEST_F(RightsTest, NobodyTakesNumbersReservedForAnother) {
  const InodeId home = Directory("home", 0755, kUser);
  const ClusterKey key = MakeKey(Rights("user", true, false));
  Asker first(cluster_, key), second(cluster_, key);
  pb::KeepAliveRequest keep;
  keep.set_session(first.meta.session);
  keep.set_inodes(true);
  auto kept = first.meta.Ask<pb::KeepAliveResponse>(pb::KEEP_ALIVE, keep);
  ASSERT_TRUE(kept && kept->message.inodes() > 0);
  pb::CreateRequest create;
  create.set_parent(home.value);
  create.set_name("new");
  create.set_inode(kept->message.first_inode());
  EXPECT_EQ(CodeOf(second.meta.Ask<pb::OpenResponse>(pb::CREATE, create)), ErrorCode::kInvalidArgument);
  EXPECT_EQ(CodeOf(first.meta.Ask<pb::OpenResponse>(pb::CREATE, create)), ErrorCode::kOk);
}

// Simulates `chmod 700 closed; ls closed/inner`, where chmod returns before the metaserver has executed it. Even if the
// listing arrives first, its path must be checked after the chmod.
TEST_F(RightsTest, TheWayIsCheckedAfterEarlierRequests) {
  const InodeId closed = Directory("closed", 0, kUser);
  auto inner = root_.Run(root_.engine().Mkdir(root_.cred(), closed, "inner", 0755));
  ASSERT_TRUE(inner) << ToString(inner.error());
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  Asker user(cluster_, MakeKey(Rights("user", true, false)));
  pb::ReadDirRequest list;
  list.mutable_caller()->set_session(user.meta.session);
  list.set_inode(inner->inode.value);
  list.set_max_entries(100);
  list.set_max_bytes(1 << 16);
  EXPECT_EQ(CodeOf(user.meta.Ask<pb::ReadDirResponse>(pb::READ_DIR, list)), ErrorCode::kAccessDenied);
  list.mutable_caller()->set_after(1);
  pb::SetAttrRequest change;
  change.mutable_caller()->set_session(user.meta.session);
  change.mutable_caller()->set_early(1);
  change.mutable_caller()->set_now_ns(WallClock());
  change.set_inode(closed.value);
  change.set_mode(0700);
  const auto [listed, changed] = user.meta.AskBoth(pb::READ_DIR, list, pb::SET_ATTR, change);
  EXPECT_EQ(changed, ErrorCode::kOk);
  EXPECT_EQ(listed, ErrorCode::kOk);
}

TEST_F(RightsTest, AnUnlinkedFileStaysClosedWhenItsDirectoryIsRemoved) {
  const InodeId closed = Directory("closed", 0700, 0), open = Directory("open", 0755, 0);
  const InodeId secret = File("secret", 0644, closed), shown = File("shown", 0644, open);
  Asker holder(cluster_, ClusterKey::ForTest()), user(cluster_, MakeKey(Rights("user", true, false)));
  ASSERT_EQ(OpenAs(holder, secret, O_RDONLY), ErrorCode::kOk);
  ASSERT_EQ(OpenAs(user, shown, O_RDONLY), ErrorCode::kOk);
  ASSERT_TRUE(root_.Run(root_.engine().Unlink(root_.cred(), closed, "secret")));
  ASSERT_TRUE(root_.Run(root_.engine().Unlink(root_.cred(), open, "shown")));
  for (const char* name : {"closed", "open"})
    ASSERT_TRUE(root_.Run(root_.engine().Rmdir(root_.cred(), kRootInode, name)));
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  EXPECT_EQ(OpenAs(user, secret, O_RDONLY), ErrorCode::kAccessDenied);
  EXPECT_EQ(OpenAs(user, shown, O_RDONLY), ErrorCode::kOk);
}

// With a client key, chunkservers must allow a read or write only if it carries a pass: an access token that the
// metaserver issued for that key and chunk.
TEST_F(RightsTest, ChunksOnlyWithTheMetaserversPass) {
  const InodeId shared = File("shared", 0644), mine = File("mine", 0644, kRootInode, kUser);
  ASSERT_TRUE(root_.Run(root_.engine().SyncAll(root_.cred())));
  const ClusterKey key = MakeKey(Rights("user", true, false)), other = MakeKey(Rights("other", true, false));
  Raw client(cluster_.meta_address(), key), admin(cluster_.meta_address(), ClusterKey::ForTest());
  client.OpenSession();
  auto opened = client.Ask<pb::OpenResponse>(pb::OPEN, OpenOf(shared, O_RDONLY));
  ASSERT_TRUE(opened && opened->message.extents_size() == 1);
  const pb::Extent extent = opened->message.extents(0);
  const Address server = *Address::Parse(extent.replicas(0).address(), 0);
  Raw at(server, key), another(server, other), whole(server, ClusterKey::ForTest());

  pb::ReadChunkRequest read;
  read.set_chunk(extent.chunk());
  read.set_version(extent.version());
  read.set_instance(extent.replicas(0).instance());
  read.set_length(4096);
  const auto ask = [&](Raw& from) { return CodeOf(from.Ask<pb::ReadChunkResponse>(pb::READ_CHUNK, read)); };
  EXPECT_EQ(ask(whole), ErrorCode::kOk);
  EXPECT_EQ(ask(at), ErrorCode::kAccessDenied);
  read.set_pass(extent.pass());
  EXPECT_EQ(ask(at), ErrorCode::kOk);
  EXPECT_NE(ask(another), ErrorCode::kOk);

  pb::GrantWriteRequest grant;
  grant.set_inode(shared.value);
  EXPECT_EQ(CodeOf(client.Ask<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant)), ErrorCode::kAccessDenied);
  grant.set_inode(mine.value);
  auto granted = client.Ask<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant);
  ASSERT_TRUE(granted) << ToString(granted.error());
  const pb::Extent own = granted->message.extents(0);
  const std::string bytes(4096, 'y');
  pb::WriteChunkRequest write;
  write.set_chunk(own.chunk());
  write.set_version(own.version());
  write.set_instance(own.replicas(0).instance());
  write.set_lease(own.lease());
  write.set_session(client.session);
  write.set_write_id(1);
  write.add_segments()->set_length(4096);
  write.add_checksums(BlockChecksum(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()));
  for (int i = 1; i < own.replicas_size(); ++i) *write.add_chain() = own.replicas(i);
  Raw head(*Address::Parse(own.replicas(0).address(), 0), key);
  const auto send = [&](const pb::WriteChunkRequest& request) {
    return CodeOf(head.Ask<pb::WriteChunkResponse>(pb::WRITE_CHUNK, request, {Buffer::CopyOf(bytes)}));
  };
  EXPECT_EQ(send(write), ErrorCode::kAccessDenied);
  write.set_pass(own.write_pass());
  pb::WriteChunkRequest elsewhere = write, later = write, source = write;
  elsewhere.mutable_chain(0)->set_address("127.0.0.1:1");
  EXPECT_NE(send(elsewhere), ErrorCode::kOk);
  later.set_number(1);
  EXPECT_NE(send(later), ErrorCode::kOk);
  EXPECT_EQ(send(write), ErrorCode::kOk);

  // Ask the chunkserver to copy the data from the other file's chunk. That must work only with both the token for
  // reading that chunk (`pass`) and the metaserver's signature of the source server's address (`proof`).
  source.set_write_id(2);
  source.clear_checksums();
  source.add_checksums(BlockChecksum(reinterpret_cast<const uint8_t*>(std::string(4096, 'x').data()), 4096));
  pb::WriteSource* from = source.mutable_source();
  from->set_chunk(extent.chunk());
  from->set_version(extent.version());
  from->set_instance(extent.replicas(1).instance());
  from->set_address(extent.replicas(1).address());
  const auto copies = [&] {
    auto copied = head.Ask<pb::WriteChunkResponse>(pb::WRITE_CHUNK, source);
    return copied && !copied->message.no_source();
  };
  EXPECT_FALSE(copies());
  from->set_pass(extent.pass());
  EXPECT_FALSE(copies());
  from->set_proof(extent.replicas(0).proof());
  EXPECT_FALSE(copies());
  from->set_proof(extent.replicas(1).proof());
  EXPECT_TRUE(copies());

  // Soon after the key is revoked, the chunkserver must refuse reads with it.
  ASSERT_EQ(Revoke("user"), ErrorCode::kOk);
  EXPECT_TRUE(Eventually([&] { return ask(at) == ErrorCode::kAccessDenied; }));
  EXPECT_EQ(ask(whole), ErrorCode::kOk);
}

TEST_F(RightsTest, OneUserWorksAsUsual) {
  const InodeId home = Directory("home", 0755, kUser);
  Client user(cluster_.meta_address(), MakeKey(Rights("user", true, false)));
  Engine& e = user.engine();
  // Whichever user calls the client, the files must be created as the key's user, even when the client answers without
  // waiting for the metaserver.
  std::vector<InodeId> files;
  for (int i = 0; i < 20; ++i) {
    auto made = user.Run(e.Create(user.cred(), home, "f" + std::to_string(i), 0444, O_RDWR | O_EXCL));
    ASSERT_TRUE(made) << ToString(made.error());
    EXPECT_EQ(made->attr.uid, geteuid() ? geteuid() : kUser);
    user.Write(*made->handle, 0, "data " + std::to_string(i));
    EXPECT_TRUE(user.Run(e.Fsync(*made->handle, false)));
    files.push_back(made->handle->inode());
    user.Close(std::move(made->handle));
  }
  EXPECT_EQ(user.metrics().counter("shoal_client_write_errors_total", "").value(), 0u);
  Client check(cluster_);
  for (size_t i = 0; i < files.size(); ++i) {
    auto attr = check.Run(check.engine().GetAttr(check.cred(), files[i]));
    ASSERT_TRUE(attr);
    EXPECT_EQ(attr->uid, kUser);
    HandlePtr file = check.Open(files[i], O_RDONLY);
    EXPECT_EQ(check.Read(*file, 0, 10), "data " + std::to_string(i));
    check.Close(std::move(file));
  }
  // A file that is open for writing must stay writable across a restart of the metaserver, although its mode is
  // read-only.
  auto kept = user.Run(e.Create(user.cred(), home, "kept", 0400, O_RDWR));
  ASSERT_TRUE(kept);
  user.Write(*kept->handle, 0, "before");
  cluster_.StopMeta();
  cluster_.StartMeta();
  user.Write(*kept->handle, 6, " after");
  Status synced = user.Run(e.Fsync(*kept->handle, false));
  EXPECT_TRUE(synced) << ToString(synced.error());
  EXPECT_EQ(user.Read(*kept->handle, 0, 12), "before after");
  user.Close(std::move(kept->handle));
}

TEST_F(RightsTest, TheEndOfAKeyIsHeard) {
  File("shared", 0644);
  const ClusterKey reader = MakeKey(Rights("reader", false, true));
  Client laptop(cluster_.meta_address(), reader);
  const auto look = [](Client& client) {
    return client.Run(client.engine().Lookup(client.cred(), kRootInode, "shared"));
  };
  ASSERT_TRUE(look(laptop));
  pb::ClientRights short_lived = Rights("batch", false, false);
  short_lived.set_until_ns(WallClock() + 3'000'000'000);
  Client batch(cluster_.meta_address(), MakeKey(short_lived));
  ASSERT_TRUE(look(batch));
  EXPECT_EQ(CodeOf(laptop.Run(laptop.engine().Mkdir(laptop.cred(), kRootInode, "d", 0755))), ErrorCode::kReadOnly);
  ASSERT_EQ(Revoke("reader"), ErrorCode::kOk);
  EXPECT_EQ(Revoke("reader"), ErrorCode::kNotFound);
  EXPECT_TRUE(Eventually([&] { return CodeOf(look(laptop)) == ErrorCode::kAccessDenied; }));
  EXPECT_NE(look(laptop).error().message.find("the key 'reader' was revoked"), std::string::npos);
  EXPECT_TRUE(Eventually([&] { return CodeOf(look(batch)) == ErrorCode::kAccessDenied; }));
  EXPECT_NE(look(batch).error().message.find("the key 'batch' expired"), std::string::npos);
  // A revoked key's name can be reused. Both the new key and the revocation must survive a restart of the metaserver.
  const ClusterKey again = MakeKey(Rights("reader", false, true));
  cluster_.StopMeta();
  cluster_.StartMeta();
  Client second(cluster_.meta_address(), again);
  EXPECT_TRUE(look(second));
  EXPECT_EQ(CodeOf(look(laptop)), ErrorCode::kAccessDenied);
}

}  // namespace
}  // namespace shoal::client
