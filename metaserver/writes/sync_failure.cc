#include "metaserver/writes/sync_failure.h"

#include "metaserver/chunks/records.h"

namespace shoal::meta {

Task<Result<bool>> IsSyncedElsewhere(Driver& driver, Store& store, const KnownDamage& damage, ServerId failed,
                                     const std::set<ServerId>* synced) {
  auto if_others_died = [&](const pb::ReplicaRecord& r) {
    return ReplicaFacts{synced->contains(ServerId(r.server())) ? Presence::kLive : Presence::kDead,
                        damage.IntegrityOf(InstanceId(r.instance()))};
  };
  bool all = true;
  auto look = [&](const Key&, const pb::ChunkRecord& record) {
    if (record.unsynced() && Redundancy(record, if_others_died).good() == 0) all = false;
  };
  Pages pages(store, Key(KeyKind::kByServer, failed.value), 256);
  while (all && pages.more()) {
    CO_TRY(co_await VisitNextChunks(driver, pages, look));
  }
  co_return all;
}

}  // namespace shoal::meta
