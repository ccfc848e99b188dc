#include <fcntl.h>
#include <linux/capability.h>
#include <linux/falloc.h>

#include <algorithm>

#include "metaserver/chunks/records.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/parts.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/writes/data_ops.h"
#include "metaserver/writes/truncate.h"

namespace shoal::meta {
namespace {

// Returns true if more free space may be known soon, as after the metaserver starts: some chunkserver may be about to
// serve, or is live but has not reported its disks yet.
bool MayTellOfRoom(const Chunkservers& servers) {
  return std::ranges::any_of(servers.registry().all(), [&, now = BootNow()](const auto& one) {
    const ServerState state = servers.registry().State(one.second, now);
    return state == ServerState::kLive ? one.second.disks.empty()
                                       : state != ServerState::kDead && !one.second.suspended;
  });
}

}  // namespace

// Implements fallocate(2), but reserves no space: a plain allocation only checks that enough is free now, and extends
// the file. Punching a hole or zeroing a range deletes the chunks that lie wholly inside the range. The client has
// already zeroed the partial chunks at both ends.
Task<Result<TxnId>> DataOps::Fallocate(CallInfo, const pb::FallocateRequest& request, pb::AttrResponse& response) {
  InodeId id(request.inode());
  uint32_t mode = request.mode();
  bool keep_size = mode & FALLOC_FL_KEEP_SIZE;
  uint32_t what = mode & ~static_cast<uint32_t>(FALLOC_FL_KEEP_SIZE);
  bool zero = what == FALLOC_FL_ZERO_RANGE || (what == FALLOC_FL_PUNCH_HOLE && keep_size);
  if (what != 0 && !zero) {
    co_return Fail(ErrorCode::kNotSupported, fmt::format("fallocate mode {:#x} is not supported", mode));
  }
  if (request.length() == 0) co_return Fail(ErrorCode::kInvalidArgument, "the length is zero");
  uint64_t end = request.offset() + request.length();
  if (end < request.offset() || end > kMaxFileSize)
    co_return Fail(ErrorCode::kFileTooBig, "the range is beyond the maximum file size");

  auto check = [&](View& view) -> Status {
    const pb::InodeRecord* inode = nullptr;
    TRY(CheckMayWrite(view, id, request.caller(), &inode, WriteKind::kResize));
    // Check the immutable and append-only flags as Linux's vfs_fallocate() does. The kernel can't, because it does not
    // know the flags of files on a FUSE mount.
    TRY(CheckFlags(view, id, *inode, what == 0 ? FS_IMMUTABLE_FL : FS_IMMUTABLE_FL | FS_APPEND_FL));
    const uint64_t known = std::max(inode->size(), request.offset());
    if (!zero && end > known && end - known > RoomForCopies(servers_, CopiesOf(*inode, default_copies_)).bytes) {
      if (MayTellOfRoom(servers_)) return view.RetryAfter(20ms);
      return Fail(ErrorCode::kNoSpace, "there is not enough free space");
    }
    if (zero) view.MarkWritten(id);  // tell change feeds now, before any chunk is deleted
    return {};
  };
  CO_TRY(co_await driver_.Execute(check));

  uint64_t first = (request.offset() + kChunkSize - 1) / kChunkSize, behind = end / kChunkSize;
  if (zero && first < behind) {
    CO_TRY(co_await truncator_.DropBatches(id, first, behind - 1));
  }
  auto finish = [&](View& view) -> Status {
    const pb::InodeRecord* inode = nullptr;
    TRY(CheckMayWrite(view, id, request.caller(), &inode, WriteKind::kResize));
    TRY(DropCapability(view, id, *inode));
    if (!keep_size && end > inode->size()) {
      TRY(truncator_.ClearEnd(view, id));
    }
    auto* changed = view.MutableInode(id);
    if (!keep_size && end > changed->size()) changed->set_size(end);
    TouchModified(view, changed);
    view.MarkWritten(id);
    if (!IsCapable(request.caller(), CAP_FSETID)) ClearSetIds(request.caller(), changed);
    response.Clear();
    TRY(FillAttrAndXattrs(view, request.caller(), id, *changed, response.mutable_attr()));
    return {};
  };
  // The client can't replay this request after a power cut, so make the change durable before replying.
  co_return co_await driver_.Execute(finish, CommitLevel::kDurable);
}

}  // namespace shoal::meta
