// Per-message overloads through which the generic operation driver reads and clears fields of requests and responses.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/ids.h"
#include "common/proto/areas.pb.h"
#include "common/proto/lease.pb.h"
#include "common/proto/meta.pb.h"

namespace shoal::meta {

// The inode numbers that appear in a request; 0 means none. If the caller uses a restricted client key, its access to
// each of these inodes is checked (Check::kReach in gate.h). `shoal top` attributes the request to `inode` and
// `directory`.
struct NamedInodes {
  uint64_t inode = 0;
  uint64_t directory = 0;  // the directory in which the request looks up or changes a name
  uint64_t new_directory = 0;
  std::vector<uint64_t> more;

  // Returns the nonzero inode numbers, in the order of the fields above.
  std::vector<InodeId> All() const;
};

// Each overload returns the inode numbers in one type of request. The driver refuses to register a client method
// (common/rpc/methods.h) whose request has no overload here. If an overload omits a numeric field of its request,
// tests/unit/metaserver/fields_test.cc fails, unless the test says why that field needs no access check.
inline NamedInodes InodesOf(const pb::LookupRequest& r) { return {.directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::GetAttrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::SetAttrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::CreateRequest& r) { return {.inode = r.inode(), .directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::OpenRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::MkdirRequest& r) { return {.inode = r.inode(), .directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::MknodRequest& r) { return {.directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::SymlinkRequest& r) { return {.inode = r.inode(), .directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::ReadlinkRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::LinkRequest& r) { return {.inode = r.inode(), .new_directory = r.new_parent()}; }
inline NamedInodes InodesOf(const pb::UnlinkRequest& r) { return {.inode = r.inode(), .directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::RenameRequest& r) {
  return {.inode = r.inode(), .directory = r.parent(), .new_directory = r.new_parent()};
}
inline NamedInodes InodesOf(const pb::ReadDirRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GetXattrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::SetXattrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListXattrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::RemoveXattrRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GetLockRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::SetLockRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::AcquireLeaseRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::DelayRecallRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GetExtentsRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::FindExtentRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GrantWriteRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::CommitWriteRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::FsyncRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ReportReplicaRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::FallocateRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::StatPathRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListLeasesRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GetAreasRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::GetCreditRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::SetOwnerQuotaRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListOwnersRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::LendKeyRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListTrashRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::EmptyTrashRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::CloneRangeRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListSnapshotsRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::ListChangesRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::UndeleteRequest& r) { return {.directory = r.new_parent()}; }
inline NamedInodes InodesOf(const pb::SetAreaRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::CreateSnapshotRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::BlameRequest& r) { return {.inode = r.inode(), .directory = r.parent()}; }
inline NamedInodes InodesOf(const pb::ReadFeedRequest& r) { return {.inode = r.inode()}; }
NamedInodes InodesOf(const pb::RemoveTreeRequest& r);

inline NamedInodes InodesOf(const pb::OpenSessionRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::KeepAliveRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::CloseSessionRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::HandInRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::ReleaseRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::ReturnLocksRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::StatFsRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::SyncAllRequest& r) { return {.inode = r.inode()}; }
inline NamedInodes InodesOf(const pb::DeleteSnapshotRequest&) { return {}; }
inline NamedInodes InodesOf(const pb::RenameSnapshotRequest&) { return {}; }

// Returns the inode that a response describes. The request may have identified the file only by name.
inline InodeId InodeOf(const pb::AttrResponse& r) { return InodeId(r.attr().inode()); }
inline InodeId InodeOf(const pb::OpenResponse& r) { return InodeId(r.attr().inode()); }
inline InodeId InodeOf(const pb::UnlinkResponse& r) { return InodeId(r.attr().inode()); }

// Clears the response fields that may legitimately differ when a request is replayed after a metaserver crash. These
// are mainly fields that don't come from stored records (liveness and addresses of servers, data tied to a lease), and
// fields that change in the background (the wanted number of copies, the number of blocks with data). The driver
// refuses to register a mutating single-operation method whose response has no overload here.
void ClearIncidental(pb::AttrResponse* response);
void ClearIncidental(pb::OpenResponse* response);
void ClearIncidental(pb::UnlinkResponse* response);
void ClearIncidental(pb::RenameResponse* response);
void ClearIncidental(pb::GrantWriteResponse* response);
void ClearIncidental(pb::CommitWriteResponse* response);

}  // namespace shoal::meta
