#include "metaserver/areas/snapshot_reaper.h"

#include "common/base/fault_point.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/versioned.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {
namespace {

constexpr size_t kPassedInOneBatch = 32;

Status PassOnAll(const Namespace& ns, View& view, const std::vector<ScannedRecord>& records) {
  for (const ScannedRecord& record : records) {
    const Key live = LiveKey(record.key);
    view.Want<pb::VersionList>(VersionsKey(live));
    WithRecordType(live.kind(), [&]<typename T>(T*) { view.Want<T>(record.key); });
    if (pb::ExtentRecord extent; live.kind() == KeyKind::kExtent && extent.ParseFromString(record.value))
      view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(extent.chunk())));
  }
  for (const ScannedRecord& record : records) {
    TRY_ASSIGN(const ChunkId freed, PassOnVersion(view, record.key));
    if (freed) {
      TRY(ns.chunks.DropReference(view, freed));
    }
  }
  return {};
}

Task<Status> ReapSnapshot(const Namespace& ns, const Background& background, uint64_t number) {
  for (KeyKind kind : kVersionedKinds) {
    Pages pages(ns.store, Key(PastKindOf(kind), number), kPassedInOneBatch);
    while (pages.more()) {
      if (background.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
      CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
      auto pass = [&](View& view) { return PassOnAll(ns, view, page); };
      CO_TRY(co_await ns.driver.Execute(pass));
      FAULT_POINT("snapshot:reaped-some");
    }
  }
  auto end = [number](View& view) {
    view.Delete(SnapshotKey(number));
    return Status();
  };
  CO_TRY(co_await ns.driver.Execute(end));
  co_return Status();
}

}  // namespace

Task<Status> ReapSnapshots(const Namespace& ns, const AreaTable& areas, const Background& background) {
  Status all;
  const std::vector<uint64_t> numbers(areas.deleting().begin(), areas.deleting().end());
  for (uint64_t number : numbers) {
    Status reaped = co_await ReapSnapshot(ns, background, number);
    if (!reaped) all = std::move(reaped);
  }
  co_return all;
}

}  // namespace shoal::meta
