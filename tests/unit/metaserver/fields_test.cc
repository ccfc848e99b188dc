// Every number in a request that a client key may send is declared to be an inode or its session (txn/fields.h), or is
// classified here or in request_fields.h.
#include "metaserver/txn/fields.h"

#include "common/rpc/methods.h"
#include "tests/unit/metaserver/harness.h"
#include "tests/unit/metaserver/request_fields.h"

namespace shoal::meta {
namespace {

// Inodes that the driver does not check, by their path in the request.
const std::set<std::string> kUncheckedInodes = {
    "AcquireLeaseRequest.alone",       // counts only where the session holds a lease already
    "CloneRangeRequest.source",        // checked in its snapshot (CheckWay)
    "GetAreasRequest.after",           // only a place in a list
    "StatFsRequest.inode",             // tells only sums, as statfs(2) does
    "KeepAliveRequest.released",       // ends the session's own opens
    "ReleaseRequest.inodes",           // the same
    "ReleaseRequest.written",          // ends the session's own writing
    "OpenSessionRequest.open_inodes",  // keeps a removed file, and permits nothing (Session::permitted)
    "OpenSessionRequest.shared",       // a lease permits nothing; others wait for it at most the session timeout
    "OpenSessionRequest.exclusive",    // the same
    "OpenSessionRequest.locks.inode",  // checked one by one (CheckLock)
    "RenameRequest.replaced",          // only compared with what the new name is
    "ReturnLocksRequest.file",         // ignored unless the session keeps its locks, for which SET_LOCK was checked
    "ReturnLocksRequest.locks.inode",  // ignored unless it is that file
    "SetAttrRequest.atimes.inode",     // checked one by one (LazyAtimes)
};

// Whether the driver finds a number that is put there in an empty request.
bool IsDeclared(Call& call, const FieldPath& path) {
  constexpr uint64_t kNumber = 4711;
  const Field* last = path.back();
  if (last->cpp_type() != Field::CPPTYPE_UINT64) return false;
  RequestOf(call).Clear();
  PutNumber(&RequestOf(call), path, kNumber);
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
    if (!IsForClientKeys(method)) continue;
    const std::unique_ptr<Call> call = h.parts().driver.NewCall(method);
    if (!call) continue;  // of the handshake, or a chunkserver's
    std::vector<FieldPath> paths;
    FindIntegers(*RequestOf(*call).GetDescriptor(), {}, &paths);
    for (const FieldPath& path : paths) {
      const std::string name = path.back()->containing_type()->name() + "." + path.back()->name();
      const size_t classes = IsDeclared(*call, path) + no_inodes.count(name) + kUncheckedInodes.count(PathText(path));
      EXPECT_EQ(classes, 1u) << PathText(path)
                             << " must be in one of: metaserver/txn/fields.h, request_fields.h, this test";
      unused.erase(name);
      unused.erase(PathText(path));
    }
  }
  EXPECT_EQ(unused, std::set<std::string>()) << "no request has these";
}

}  // namespace
}  // namespace shoal::meta
