// Checks that no inode number escapes the access check for restricted client keys. Each integer field of a request that
// such a client may send must be declared as an inode or session in metaserver/txn/fields.h, or be listed here or in
// request_fields.h.
#include "metaserver/txn/fields.h"

#include "common/rpc/methods.h"
#include "tests/unit/metaserver/harness.h"
#include "tests/unit/metaserver/request_fields.h"

namespace shoal::meta {
namespace {

// The inode fields that the metaserver's generic access check skips, by their path in the request, each with the reason
// why that is safe.
const std::set<std::string> kUncheckedInodes = {
    "AcquireLeaseRequest.alone",  // has an effect only on inodes on which the session already holds a lease
    "CloneRangeRequest.source",   // the operation checks access itself, in the source's snapshot (CheckWay)
    "GetAreasRequest.after",      // only a position from which to continue a listing
    "StatFsRequest.inode",        // reveals only totals, as statfs(2) does
    "KeepAliveRequest.released",  // only closes files that the session itself has open
    "ReleaseRequest.inodes",      // only closes files that the session itself has open
    "ReleaseRequest.written",     // only ends the session's own write access
    "ReleaseRequest.disowned",    // only ends the session's own hold on a removed file
    "ReleaseRequest.suspended",   // only weakens the session's own lease
    // Keeps a removed file from being freed, but grants no access (Session::permitted).
    "OpenSessionRequest.open_inodes",
    "OpenSessionRequest.known",        // grants no access; DropForeignClaims drops those outside the key's root
    "OpenSessionRequest.shared",       // a lease grants no access, and delays others by at most the session timeout
    "OpenSessionRequest.exclusive",    // an exclusive lease grants no access either
    "OpenSessionRequest.ranged",       // only weakens a lease in `exclusive`
    "OpenSessionRequest.locks.inode",  // the operation checks each lock itself (CheckLock)
    "RenameRequest.replaced",          // only compared with the inode that has the new name
    // Ignored unless the file's locks are delegated to the session, which requires a checked SET_LOCK.
    "ReturnLocksRequest.file",
    "ReturnLocksRequest.locks.inode",  // ignored unless it equals ReturnLocksRequest.file
    "SetAttrRequest.atimes.inode",     // the operation checks each inode itself (LazyAtimes)
};

// Returns whether the field at `path` is declared as an inode or as the session. To find out, sets only that field, and
// checks whether the call then reports its value as one of those.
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
    if (!call) continue;  // the method is part of the handshake, or is served by chunkservers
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
