#include "metaserver/areas/changes.h"

#include <sys/stat.h>

#include <unordered_map>

#include "metaserver/db/scans.h"
#include "metaserver/db/versioned.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/namespace/key_root.h"

namespace shoal::meta {
namespace {

constexpr size_t kChangesInPage = 2048;
constexpr Duration kFlushAllTime = 300ms;  // after that, only the clients that write in the directory are awaited

// Of the directories met so far: whether each is below the one that was asked for.
using Directories = std::unordered_map<InodeId, bool>;

Status AddWay(View& view, InodeId directory, Directories* known) {
  std::vector<InodeId> way;
  bool below = false;
  TRY(WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord&) {
    const auto found = known->find(id);
    if (found == known->end()) way.push_back(id);
    else below = found->second;
    return found == known->end();
  }));
  for (InodeId id : way) (*known)[id] = below;
  return {};
}

Status BlameName(View& view, const pb::BlameRequest& request, pb::BlameResponse& response) {
  const FileSystem& file_system = view.file_system();
  const Key key =
      DentryKey(InodeId(request.parent()), BucketOf(file_system.hash_seed, file_system.hash_bits, request.name()));
  TRY_ASSIGN(const pb::VersionList* list, view.Get<pb::VersionList>(VersionsKey(key)));
  const auto* version = VersionIn(list, request.from());
  if (version && version->has_ended_by() && (!request.to() || version->holder() < request.to()))
    *response.mutable_removed_by() = version->ended_by();
  TRY_ASSIGN(const pb::DentryBucket* bucket, view.Get<pb::DentryBucket>(key));
  for (int i = 0; !bucket && response.has_removed_by() && i < list->versions_size(); ++i) {  // the last one counts
    const pb::VersionList::Version& later = list->versions(i);
    if (later.has_ended_by() && (!request.to() || later.holder() < request.to()))
      *response.mutable_removed_by() = later.ended_by();
  }
  if (bucket && bucket->editor().since() > request.from()) *response.mutable_named_by() = bucket->editor();
  return {};
}

Status Blame(View& view, const pb::BlameRequest& request, pb::BlameResponse& response) {
  TRY(view.areas().NeedSnapshot(request.from()));
  TRY(view.ReadAt(request.to()));
  if (request.parent()) {
    TRY(BlameName(view, request, response));
  }
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(InodeId(request.inode())));
  for (int i = 0; inode && i < inode->editors_size(); ++i) {
    if (inode->editors(i).since() > request.from()) *response.add_editors() = inode->editors(i);
  }
  return {};
}

}  // namespace

void ChangeOps::Register() {
  ns_.driver.OnTask(pb::LIST_CHANGES, this, &ChangeOps::List);
  ns_.driver.On(pb::BLAME, OpKind::kRead, Blame);
}

uint64_t ChangeOps::HolderBelow(uint64_t number) const {
  const auto behind = areas_.snapshots().lower_bound(number);
  return behind == areas_.snapshots().begin() ? 0 : std::prev(behind)->first;
}

// From the newest holder down, which is the way that records move when a snapshot is deleted meanwhile.
Task<Result<TxnId>> ChangeOps::List(CallInfo, const pb::ListChangesRequest& request,
                                    pb::ListChangesResponse& response) {
  CO_TRY(areas_.NeedSnapshot(request.from()));
  if (request.to() && request.to() < request.from())
    co_return Fail(ErrorCode::kInvalidArgument, "the older snapshot comes first");
  if (!request.to() && !request.place().holder()) {
    Status flushed = co_await credit_.FlushClients(Now() + kFlushAllTime);
    if (!flushed) flushed = co_await maker_.Flush(request.caller(), InodeId(request.inode()));
    CO_TRY(flushed);
  }
  const uint64_t holder =
      request.place().holder() ? request.place().holder() : HolderBelow(request.to() ? request.to() : UINT64_MAX);
  Store::ScanResult page;
  if (holder >= request.from()) {
    Store::ScanOptions options;
    options.start = Key(KeyKind::kPastInode, holder, request.place().key());
    options.end = Key(KeyKind::kPastInode, holder).PrefixEnd();
    options.max_records = kChangesInPage;
    CO_TRY_ASSIGN(page, co_await ns_.store.Scan(std::move(options)));
  }
  Directories directories;
  directories[InodeId(request.inode())] = true;
  bool any = false;
  for (const ScannedRecord& record : page.records) {
    CO_TRY_ASSIGN(const auto inode, ParseScanned<pb::InodeRecord>(record));
    if (inode.since() > request.from() || inode.nlink() == 0) continue;
    const uint64_t id = record.key.number(1);
    std::vector<uint64_t> ways(inode.other_parents().begin(), inode.other_parents().end());
    ways.push_back(S_ISDIR(inode.mode()) ? id : inode.parent());
    bool below = ways.back() == 0 && WasInRoot(areas_, request.caller(), inode);
    if (below) response.set_anywhere(true);
    for (uint64_t way : ways) {
      auto add = [&](View& view) -> Status {
        TRY(view.ReadAt(request.from()));
        return AddWay(view, InodeId(way), &directories);
      };
      if (!directories.contains(InodeId(way))) {
        CO_TRY(co_await ns_.driver.Execute(add));
        co_await ns_.driver.loop().Yield();
      }
      below |= directories[InodeId(way)];
    }
    if (below && !S_ISDIR(inode.mode())) response.add_inodes(id);
    any |= below;
  }
  for (const auto& [id, below] : directories) {
    if (below && any) response.add_inodes(id.value);
  }
  if (const uint64_t next = page.next.empty() ? HolderBelow(holder) : holder; next >= request.from()) {
    response.mutable_next()->set_holder(next);
    if (!page.next.empty()) response.mutable_next()->set_key(page.next.number(1));
  }
  CO_TRY(areas_.NeedSnapshot(request.from()));  // else some of its records may have gone
  co_return TxnId();
}

}  // namespace shoal::meta
