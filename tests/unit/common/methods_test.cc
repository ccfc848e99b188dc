// Tests the table of RPC methods and their traits, by listing the expected methods for each trait. A trait removed by
// mistake might otherwise show only after a power cut, or with a client of another version.
#include "common/rpc/methods.h"

#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <string>

namespace shoal {
namespace {

std::string Those(MethodTrait trait) {
  std::string names;
  const google::protobuf::EnumDescriptor* all = pb::Method_descriptor();
  for (int i = 0; i < all->value_count(); ++i) {
    if (HasTrait(static_cast<pb::Method>(all->value(i)->number()), trait)) names += " " + all->value(i)->name();
  }
  return names;
}

TEST(Methods, HaveTheirTraits) {
  EXPECT_EQ(Those(kChanges),
            " SET_ATTR CREATE MKDIR MKNOD SYMLINK LINK UNLINK RMDIR RENAME OPEN SET_XATTR REMOVE_XATTR REMOVE_TREE "
            "FALLOCATE SET_AREA UNDELETE EMPTY_TRASH CLONE_RANGE DELETE_SNAPSHOT RENAME_SNAPSHOT SET_OWNER_QUOTA");
  EXPECT_EQ(Those(kFreesSpace), " UNLINK RMDIR REMOVE_TREE SET_AREA EMPTY_TRASH DELETE_SNAPSHOT SET_OWNER_QUOTA");
  EXPECT_EQ(Those(kHandedIn),
            " SET_ATTR CREATE MKDIR MKNOD SYMLINK LINK UNLINK RMDIR RENAME OPEN SET_XATTR REMOVE_XATTR GRANT_WRITE "
            "COMMIT_WRITE UNDELETE");
  EXPECT_EQ(
      Those(kDuringHandIn),
      " OPEN_SESSION KEEP_ALIVE HAND_IN RELEASE LIST_CLIENTS CLUSTER_STATUS LIST_SERVERS EVENTS TOP REGISTER HEARTBEAT "
      "REPORT_BAD_REPLICA MARKS");
  EXPECT_EQ(Those(kRepeatable),
            " SET_ATTR OPEN SET_LOCK REMOVE_TREE RETURN_LOCKS FSYNC REPORT_REPLICA FALLOCATE SYNC_ALL "
            "SET_AREA EMPTY_TRASH CLONE_RANGE CREATE_SNAPSHOT DELETE_SNAPSHOT RENAME_SNAPSHOT SET_OWNER_QUOTA");
  EXPECT_EQ(Those(kMayDiscard), " SET_ATTR OPEN FALLOCATE CLONE_RANGE");
  EXPECT_EQ(
      Those(kReadsSnapshots),
      " LOOKUP GET_ATTR READLINK READ_DIR OPEN GET_XATTR LIST_XATTR GET_EXTENTS REPORT_REPLICA FIND_EXTENT STAT_PATH");
  EXPECT_EQ(Those(kWritesOut), " GRANT_WRITE COMMIT_WRITE FSYNC REPORT_REPLICA");
  EXPECT_EQ(Those(kOpens), " CREATE OPEN");
  EXPECT_EQ(Those(kOrder),
            " COMPARE_REPLICAS FREEZE_REPLICA SET_VERSION DROP_REPLICA REPLICATE SYNC_REPLICAS BUILD ORDERS "
            "SCRUB_REPLICA OFFER_BACKUP WRITE_BACKUP DROP_BACKUP");
  // The next three lists say what client keys may call. Any other method needs the cluster key, or in some cases a
  // monitoring key.
  EXPECT_EQ(Those(kForManagers),
            " SET_AREA CREATE_SNAPSHOT DELETE_SNAPSHOT RENAME_SNAPSHOT BLAME READ_FEED SET_OWNER_QUOTA");
  EXPECT_EQ(
      Those(kForClients),
      " PROVE PING OPEN_SESSION KEEP_ALIVE CLOSE_SESSION HAND_IN LOOKUP GET_ATTR SET_ATTR READLINK READ_DIR OPEN "
      "RELEASE GET_XATTR LIST_XATTR STAT_FS GET_LOCK SET_LOCK RETURN_LOCKS GET_EXTENTS FSYNC REPORT_REPLICA SYNC_ALL "
      "FIND_EXTENT GET_AREAS LIST_TRASH LIST_SNAPSHOTS LIST_CHANGES LEND_KEY LIST_OWNERS "
      "ACQUIRE_LEASE DELAY_RECALL WHO_LEADS READ_CHUNK SYNC_CHUNK VERIFY_CHUNK READ_TABLE");
  EXPECT_EQ(Those(kForWriters),
            " CREATE MKDIR MKNOD SYMLINK LINK UNLINK RMDIR RENAME SET_XATTR REMOVE_XATTR REMOVE_TREE "
            "GRANT_WRITE COMMIT_WRITE FALLOCATE GET_CREDIT UNDELETE EMPTY_TRASH CLONE_RANGE WRITE_CHUNK");
}

TEST(Methods, OfALaterVersionHaveNone) { EXPECT_EQ(TraitsOf(static_cast<pb::Method>(60000)), 0u); }

}  // namespace
}  // namespace shoal
