// Every number in a request that a client key may send is declared to be an inode or its session (txn/fields.h), or is
// classified here.
#include "metaserver/txn/fields.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

#include "common/rpc/methods.h"
#include "tests/unit/metaserver/harness.h"

namespace shoal::meta {
namespace {

using Field = google::protobuf::FieldDescriptor;
using FieldPath = std::vector<const Field*>;

// Numbers that are not inodes, by message.
const std::map<std::string, std::string> kNoInodes = {
    {"Caller", "slot sequence uid gid groups early after now_ns capabilities mapped_users mapped_groups snapshot"},
    {"ChangesPlace", "holder key"},
    {"CloneRangeRequest", "source_snapshot source_index index length"},
    {"CommitWriteRequest", "end mtime_ns written_indices chunk_ids expected_change"},
    {"CreateRequest", "mode open_flags umask"},
    {"EmptyTrashRequest", "before_ns"},
    {"FallocateRequest", "mode offset length"},
    {"FindExtentRequest", "first_index"},
    {"FsyncRequest", "synced_chunks"},
    {"GetCreditRequest", "bytes files"},
    {"GetExtentsRequest", "first_index count"},
    {"GetLockRequest", "owner"},
    {"GrantWriteRequest", "first_index count expected_change"},
    {"HandedIn", "txn method"},
    {"KeepAliveRequest", "keys"},
    {"LinkRequest", "change"},
    {"ListChangesRequest", "from to"},
    {"ListSnapshotsRequest", "after"},
    {"LockOwnerState", "owner"},
    {"LockRange", "start end pid"},
    {"MkdirRequest", "mode umask"},
    {"MknodRequest", "mode rdev umask"},
    {"Opening", "slot sequence"},
    {"OpenRequest", "flags"},
    {"OpenSessionRequest", "seen_txn durable_txn kept_txn"},
    {"ReadDirRequest", "cookie max_entries max_bytes"},
    {"RenameRequest", "flags replaced_change"},
    {"ReportReplicaRequest", "index chunk version server reason"},
    {"SetAttrRequest", "mode uid gid size atime_ns mtime_ns ctime_ns change"},
    {"SetLockRequest", "owner wait_id cancel"},
    {"SetXattrRequest", "flags"},
    {"TrashId", "area removed_ns inode"},  // a key; the way to its directory is checked
    {"TreePlace", "cookie"},
    {"UnlinkRequest", "change"},
    {"Unreachable", "reason"},
    {"WrittenChunk", "index chunk blocks"},
};

// Inodes that the driver does not check, by their path in the request.
const std::set<std::string> kUncheckedInodes = {
    "AcquireLeaseRequest.alone",       // counts only where the session holds a lease already
    "CloneRangeRequest.source",        // checked in its snapshot (CheckWay)
    "GetAreasRequest.after",           // counts only with the cluster's key
    "StatFsRequest.inode",             // tells only sums, as statfs(2) does
    "KeepAliveRequest.released",       // ends the session's own opens
    "ReleaseRequest.inodes",           // the same
    "OpenSessionRequest.open_inodes",  // keeps a removed file, and permits nothing (Session::permitted)
    "OpenSessionRequest.shared",       // a lease permits nothing; others wait for it at most the session timeout
    "OpenSessionRequest.exclusive",    // the same
    "OpenSessionRequest.locks.inode",  // checked one by one (CheckLock)
    "RenameRequest.replaced",          // only compared with what the new name is
    "ReturnLocksRequest.file",         // ignored unless the session keeps its locks, for which SET_LOCK was checked
    "ReturnLocksRequest.locks.inode",  // ignored unless it is that file
};

bool IsInteger(const Field& field) {
  const Field::CppType type = field.cpp_type();
  return type == Field::CPPTYPE_UINT64 || type == Field::CPPTYPE_INT64 || type == Field::CPPTYPE_UINT32 ||
         type == Field::CPPTYPE_INT32;
}

void FindIntegers(const google::protobuf::Descriptor& message, const FieldPath& above, std::vector<FieldPath>* found) {
  for (int i = 0; i < message.field_count(); ++i) {
    const Field* field = message.field(i);
    if (std::ranges::count(above, field) > 0) continue;  // a message that contains itself
    FieldPath path = above;
    path.push_back(field);
    if (IsInteger(*field)) found->push_back(path);
    if (field->message_type()) FindIntegers(*field->message_type(), path, found);
  }
}

std::string PathText(const FieldPath& path) {
  std::string text = path.front()->containing_type()->name();
  for (const Field* field : path) text += "." + field->name();
  return text;
}

std::set<std::string> NoInodes() {
  std::set<std::string> names;
  for (const auto& [message, fields] : kNoInodes) {
    std::istringstream words(fields);
    for (std::string field; words >> field;) names.insert(message + "." + field);
  }
  return names;
}

google::protobuf::Message& RequestOf(Call& call) { return dynamic_cast<google::protobuf::Message&>(call.request()); }

// Whether the driver finds a number that is put there in an empty request.
bool IsDeclared(Call& call, const FieldPath& path) {
  constexpr uint64_t kNumber = 4711;
  const Field* last = path.back();
  if (last->cpp_type() != Field::CPPTYPE_UINT64) return false;
  google::protobuf::Message* at = &RequestOf(call);
  at->Clear();
  for (const Field* field : path) {
    const google::protobuf::Reflection& reflection = *at->GetReflection();
    if (field != last) {
      at = field->is_repeated() ? reflection.AddMessage(at, field) : reflection.MutableMessage(at, field);
    } else if (field->is_repeated()) {
      reflection.AddUInt64(at, field, kNumber);
    } else {
      reflection.SetUInt64(at, field, kNumber);
    }
  }
  return call.session() == SessionId(kNumber) || call.named().All() == std::vector{InodeId(kNumber)};
}

TEST(FieldsTest, EveryNumberOfAClientsRequestIsClassified) {
  Harness h(MakeChunkService);
  h.Start();
  const std::set<std::string> no_inodes = NoInodes();
  std::set<std::string> unused = no_inodes;
  unused.insert(kUncheckedInodes.begin(), kUncheckedInodes.end());
  for (int number = pb::Method_MIN; number <= pb::Method_MAX; ++number) {
    const auto method = static_cast<pb::Method>(number);
    if (!HasTrait(method, kForClients) && !HasTrait(method, kForWriters)) continue;
    const std::unique_ptr<Call> call = h.parts().driver.NewCall(method);
    if (!call) continue;  // of the handshake, or a chunkserver's
    std::vector<FieldPath> paths;
    FindIntegers(*RequestOf(*call).GetDescriptor(), {}, &paths);
    for (const FieldPath& path : paths) {
      const std::string name = path.back()->containing_type()->name() + "." + path.back()->name();
      const size_t classes = IsDeclared(*call, path) + no_inodes.count(name) + kUncheckedInodes.count(PathText(path));
      EXPECT_EQ(classes, 1u) << PathText(path) << " must be in one of: metaserver/txn/fields.h, the lists of this test";
      unused.erase(name);
      unused.erase(PathText(path));
    }
  }
  EXPECT_EQ(unused, std::set<std::string>()) << "no request has these";
}

}  // namespace
}  // namespace shoal::meta
