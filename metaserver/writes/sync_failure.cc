#include "metaserver/writes/sync_failure.h"

namespace shoal::meta {

Task<Result<bool>> IsSyncedElsewhere(Driver& driver, Store& store, const KnownDamage& damage, ServerId failed,
                                     const std::set<ServerId>* synced) {
  auto if_others_died = [&](const pb::ReplicaRecord& r) {
    return ReplicaFacts{synced->contains(ServerId(r.server())) ? Presence::kLive : Presence::kDead,
                        damage.IntegrityOf(InstanceId(r.instance()))};
  };
  bool all = true;
  auto options = Store::ScanOptions::Of(Key(KeyKind::kByServer, failed.value), 256);
  while (all && !options.start.empty()) {
    CO_TRY_ASSIGN(const Store::ScanResult found, co_await store.Scan(options));
    auto look = [&](View& view) -> Status {
      for (const ScannedRecord& r : found.records) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(r.key.number(1))));
      for (const ScannedRecord& r : found.records) {
        TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(r.key.number(1))));
        if (record && record->unsynced() && Redundancy(*record, if_others_died).good() == 0) all = false;
      }
      return {};
    };
    CO_TRY(co_await driver.Execute(look));
    options.start = found.next;
  }
  co_return all;
}

}  // namespace shoal::meta
