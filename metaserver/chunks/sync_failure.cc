#include "metaserver/chunks/sync_failure.h"

#include <algorithm>

namespace shoal::meta {

Task<Result<bool>> IsSyncedElsewhere(Driver& driver, Store& store, const KnownDamage& damage, ServerId failed,
                                     const std::set<ServerId>* synced) {
  auto is_safe = [&](const pb::ReplicaRecord& r) {
    return synced->contains(ServerId(r.server())) && !damage.IsBad(InstanceId(r.instance()));
  };
  bool all = true;
  Store::ScanOptions options;
  options.start = Key(KeyKind::kByServer, failed.value);
  options.end = options.start.PrefixEnd();
  options.max_records = 256;
  while (all && !options.start.empty()) {
    CO_TRY_ASSIGN(const Store::ScanResult found, co_await store.Scan(options));
    auto look = [&](View& view) -> Status {
      for (const ScannedRecord& r : found.records) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(r.key.number(1))));
      for (const ScannedRecord& r : found.records) {
        TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(r.key.number(1))));
        if (record && record->unsynced() && std::ranges::none_of(record->replicas(), is_safe)) all = false;
      }
      return {};
    };
    CO_TRY(co_await driver.Execute(look));
    options.start = found.next;
  }
  co_return all;
}

}  // namespace shoal::meta
