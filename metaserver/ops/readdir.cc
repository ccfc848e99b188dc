// READ_DIR: a part of a directory in the order of its cookies, read from a snapshot on the pool's threads; so an
// entry that exists all the while is listed exactly once whatever else changes.
#include <sys/stat.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/buckets.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/live_rights.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kMaxEntries = 4096;
constexpr size_t kMaxBytes = 1 << 20;
constexpr size_t kEntryBytes = 32;  // of an entry beside its name
constexpr size_t kAttrBytes = 110;
constexpr size_t kXattrsAtOnce = 32;  // records that one step reads: each may have 256 KiB
constexpr Duration kOthersTell = 1s;  // what other clients have not told by then is left out

// `attributes`: whether those of what is in it may be told. A mount's kernel asks that by itself.
Status CheckDirectory(const Namespace& ns, View& view, const pb::ReadDirRequest& request, pb::ReadDirResponse& response,
                      bool* attributes) {
  TRY(view.ReadAt(request.caller().snapshot()));
  TRY(CheckInRoot(view, request.caller(), InodeId(request.inode())));  // also for REMOVE_TREE
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, InodeId(request.inode())));
  if (!S_ISDIR(inode->mode())) return Fail(ErrorCode::kNotDirectory);
  TRY(ns.leases.ReadNames(view, SessionId(request.caller().session()), InodeId(request.inode())));
  // As with open(2): who began to read may go on.
  if (request.cookie() == 0 || request.caller().squashed()) {
    TRY(CheckAccess(request.caller(), *inode, kRead));
  }
  *attributes =
      request.with_attr() && (!request.caller().squashed() || CheckAccess(request.caller(), *inode, kExecute));
  // While the names keep changing, each is looked up anyway, and leases on the files would only have to be recalled.
  if (!view.snapshot() && ns.leases.IsContended(InodeId(request.inode()))) *attributes = false;
  if (*attributes) {
    const Status searchable =
        CheckRightsSinceSnapshot(ns.driver, ns.store, view, request.caller(), InodeId(request.inode()), kExecute);
    if (view.abandoned()) return searchable;
    *attributes = searchable.has_value();
  }
  TRY_ASSIGN(const InodeId up, ParentInRoot(view, request.caller(), InodeId(request.inode()), *inode));
  response.set_parent(up.value);
  return {};
}

// False: the answer is full.
bool AddBucket(const Key& key, const pb::DentryBucket& bucket, const pb::ReadDirRequest& request, uint32_t max_entries,
               size_t max_bytes, size_t* bytes, pb::ReadDirResponse& response) {
  for (const auto& entry : bucket.entries()) {
    uint64_t cookie = key.number(1) | entry.collision();
    if (cookie <= request.cookie()) continue;
    size_t size = kEntryBytes + entry.name().size() + (request.with_attr() ? kAttrBytes : 0);
    bool full = response.entries_size() >= static_cast<int>(max_entries) || *bytes + size > max_bytes;
    if (full && response.entries_size() > 0) return false;
    *bytes += size;
    pb::DirEntry* out = response.add_entries();
    out->set_name(entry.name());
    out->set_cookie(cookie);
    out->set_inode(entry.inode());
    out->set_type(entry.type());
  }
  return true;
}

Status HearOthers(const Namespace& ns, View& view, SessionId session, const pb::ReadDirResponse& response) {
  std::vector<InodeId> listed;
  for (const auto& entry : response.entries()) listed.emplace_back(entry.inode());
  for (InodeId id : listed) view.Want<pb::InodeRecord>(InodeKey(id));
  return ns.leases.TellLater(view, session, listed);
}

// How far the entries of an answer have got their attributes. A plain value.
struct Filled {
  int entries = 0;
  size_t xattr_bytes = 0;
};

// Goes on from `filled`, as far as one step may read. Ends the answer where its xattrs exceed `max_bytes`.
Status FillAttrs(const Namespace& ns, View& view, const pb::Caller& caller, size_t max_bytes, Filled* filled,
                 pb::ReadDirResponse& response) {
  const SessionId session(caller.session());
  view.ActFor(&caller);
  const auto id_at = [&](int place) { return InodeId(response.entries(place).inode()); };
  for (int i = filled->entries; i < response.entries_size(); ++i) view.Want<pb::InodeRecord>(InodeKey(id_at(i)));
  int end = filled->entries;
  for (size_t records = 0; end < response.entries_size() && records < kXattrsAtOnce; ++end) {
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id_at(end)));
    if (IsGone(inode) || !inode->has_xattrs()) continue;
    view.WantOptional<pb::XattrsRecord>(XattrsKey(id_at(end)));
    ++records;
  }
  for (; filled->entries < end; ++filled->entries) {
    if (filled->xattr_bytes >= max_bytes) {
      response.mutable_entries()->DeleteSubrange(filled->entries, response.entries_size() - filled->entries);
      response.set_end(false);
      break;
    }
    const InodeId id = id_at(filled->entries);
    response.mutable_entries(filled->entries)->clear_attr();  // of an attempt before
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    if (IsGone(inode)) continue;  // removed since the snapshot: listed without attributes
    TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
    if (!within) continue;  // or moved out
    pb::Attr attr;
    TRY(FillAttrAndXattrs(view, caller, id, *inode, &attr));
    // So is what another client may be writing: who wants to know asks for it.
    std::optional<LeaseMode> lease = view.snapshot() ? LeaseMode::kNone : ns.leases.TellNow(session, id);
    if (!lease) continue;
    attr.set_lease(static_cast<uint32_t>(*lease));
    if (attr.has_xattrs()) filled->xattr_bytes += attr.xattrs().ByteSizeLong();
    *response.mutable_entries(filled->entries)->mutable_attr() = std::move(attr);
  }
  return {};
}

// After FillAttrs. Reads each kind of record in one turn, since OfferExtent takes only what is in the cache.
Status OfferExtents(const Namespace& ns, View& view, const pb::Caller& caller, pb::ReadDirResponse& response) {
  std::vector<pb::DirEntry*> files;
  for (int i = 0; i < std::min<int>(response.entries_size(), kLocatedAtOnce); ++i) {
    pb::DirEntry* entry = response.mutable_entries(i);
    entry->clear_extents();  // of an attempt before
    const pb::Attr& attr = entry->attr();
    if (!attr.lease() || !S_ISREG(attr.mode()) || attr.size() == 0 || attr.size() > kWholeFileBytes) continue;
    if (ns.leases.Held(SessionId(caller.session()), InodeId(entry->inode())) != LeaseMode::kNone)
      files.push_back(entry);
  }
  for (const pb::DirEntry* file : files) view.Want<pb::ExtentRecord>(ExtentKey(InodeId(file->inode()), 0));
  for (const pb::DirEntry* file : files) {
    TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(InodeId(file->inode()), 0));
    if (extent) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(extent->chunk())));
  }
  for (pb::DirEntry* file : files) {
    const InodeId id(file->inode());
    TRY(view.GetChunkAt(id, 0));
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    TRY_ASSIGN(const bool within, IsInRoot(view, caller, id));
    // A location comes with a pass to read the chunk.
    if (!within || IsGone(inode) || !CheckAccess(caller, *inode, kRead)) continue;
    TRY(ns.chunks.OfferExtent(view, caller, id, file->mutable_extents()));
  }
  return {};
}

}  // namespace

Task<Result<TxnId>> ReadDir(const Namespace& ns, const pb::ReadDirRequest& request, pb::ReadDirResponse& response) {
  bool attributes = false;
  NameHints* hints = nullptr;
  auto check = [&](View& view) {
    hints = &view.file_system().name_hints;
    return CheckDirectory(ns, view, request, response, &attributes);
  };
  CO_TRY(co_await ns.driver.Execute(check));

  const uint32_t max_entries = std::clamp<uint32_t>(request.max_entries(), 1, kMaxEntries);
  const size_t max_bytes = std::clamp<size_t>(request.max_bytes(), 512, kMaxBytes);
  auto options = Store::ScanOptions::Of({DentryKey(InodeId(request.inode()), request.cookie() & ~uint64_t{0xff}),
                                         Key(KeyKind::kDentry, request.inode()).PrefixEnd()},
                                        max_entries + 1);
  options.max_bytes = max_bytes;
  const TxnId submitted = ns.commit.submitted();
  size_t bytes = 0;
  while (true) {
    CO_TRY_ASSIGN(Store::ScanResult page,
                  co_await ScanBuckets(ns.driver, ns.store, options, request.caller().snapshot()));
    bool full = false;
    for (const ScannedRecord& record : page.records) {
      pb::DentryBucket bucket;
      if (!bucket.ParseFromString(record.value)) co_return Fail(ErrorCode::kCorrupt, record.key.ToString());
      full = !AddBucket(record.key, bucket, request, max_entries, max_bytes, &bytes, response);
      if (full) break;
    }
    if (full) break;
    if (page.next.empty()) {
      response.set_end(true);
      break;
    }
    options.start = page.next;
  }
  for (int i = 0; request.caller().snapshot() && i < response.entries_size(); ++i)
    hints->Note(InodeId(response.entries(i).inode()), response.entries(i).name(), InodeId(request.inode()));
  const SessionId session(request.caller().session());
  if (attributes && request.complete() && !request.caller().snapshot() && response.entries_size() > 0) {
    auto hear = [&](View& view) { return HearOthers(ns, view, session, response); };
    (void)co_await ns.driver.Execute(hear, CommitLevel::kLogged, Now() + kOthersTell);
  }
  Filled filled;
  while (attributes && filled.entries < response.entries_size()) {
    auto fill = [&](View& view) -> Status {
      TRY(view.ReadAt(request.caller().snapshot()));
      Filled further = filled;  // an attempt that is abandoned counts for nothing
      TRY(FillAttrs(ns, view, request.caller(), max_bytes, &further, response));
      view.OnApplied([&filled, further](TxnId) { filled = further; });
      return {};
    };
    CO_TRY(co_await ns.driver.Execute(fill));
  }
  if (attributes && request.may_read() && !request.caller().snapshot()) {
    auto offer = [&](View& view) { return OfferExtents(ns, view, request.caller(), response); };
    (void)co_await ns.driver.Execute(offer);  // a damaged record must not fail the listing
  }
  // The snapshot has seen what was submitted then.
  CO_TRY(co_await ns.commit.Wait(submitted, CommitLevel::kLogged));
  co_return submitted;
}

}  // namespace shoal::meta
