#include "metaserver/check/check.h"

#include <fmt/format.h>
#include <leveldb/write_batch.h>

#include <map>

#include "metaserver/check/invariants.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/state_db.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {
namespace {

// One invariant. A plain value.
struct Invariant {
  const char* name;
  Status (*check)(CheckRun& run);
};

// Directories stand before links, which use their names; references and totals use what the others have counted.
constexpr Invariant kInvariants[] = {
    {"records", CheckRecords},
    {"areas", CheckAreas},
    {"policies", CheckPolicies},
    {"directories", CheckDirectories},
    {"inodes", CheckInodes},
    {"links", CheckLinks},
    {"file maps", CheckExtents},
    {"chunks", CheckChunks},
    {"past records", CheckPastRecords},
    {"snapshots", CheckSnapshotTrees},
    {"shared chunks", CheckReferences},
    {"trash", CheckTrash},
    {"quotas", CheckQuotas},
    {"index by server", CheckByServer},
    {"xattrs", CheckXattrs},
    {"unlinked files", CheckUnlinked},
    {"orders", CheckOrders},
    {"changes of copies", CheckCopies},
    {"sessions", CheckSessions},
    {"totals", CheckTotals},
};
constexpr uint64_t kPasses = 3;  // how often a record is looked at, more or less

Status ReadHead(CheckRun& run) {
  auto read = [&](const Key& key, auto& into) -> Status {
    TRY_ASSIGN(auto record, run.Get<std::remove_reference_t<decltype(into)>>(key));
    if (!record)
      return Fail(ErrorCode::kCorrupt,
                  fmt::format("this is not a metaserver's metadata: it has no {}", key.ToString()));
    into = std::move(*record);
    return {};
  };
  TRY(read(ClusterKeyOf(), run.cluster));
  TRY(MetadataFormat::Of(run.cluster, "the metadata"));
  TRY(read(LifeKey(), run.life));
  TRY(read(IdRangesKey(), run.ids));
  TRY(read(CommitKey(), run.commit));
  run.result.cluster_uuid = run.cluster.uuid();
  run.result.incarnation = run.life.incarnation();
  run.result.txn = run.commit.txn();
  if (run.commit.durable() > run.commit.txn()) {
    run.Problem("transactions", CommitKey(),
                fmt::format("transaction {} was durable, but the last one is {}: the end is missing",
                            run.commit.durable(), run.commit.txn()),
                "restore a backup");
  }
  return {};
}

}  // namespace

Result<CheckResult> CheckState(leveldb::DB* db, const leveldb::Snapshot* snapshot, const std::string& scratch_parent,
                               CheckProgress& progress, uint32_t hash_bits, CheckSplit split) {
  TRY_ASSIGN(auto scratch, ScratchDirectory::Make(scratch_parent, "check"));
  TRY_ASSIGN(auto sorted, StateDb::Open(scratch->path() + "/sorted", StateDb::Mode::kNew));
  std::optional<HeldSnapshot> own;
  CheckRun run(db, snapshot ? snapshot : own.emplace(db).get(), sorted->db(), progress);
  run.hash_bits = hash_bits;
  run.split = split;
  Status status = ReadHead(run);
  uint64_t records = static_cast<uint64_t>(std::max<int64_t>(0, 2 * run.commit.inodes() + 4 * run.commit.chunks()));
  progress.estimated = records * kPasses;
  for (const Invariant& invariant : kInvariants) {
    if (!status || !run.unreadable.empty()) break;
    run.Phase(invariant.name);
    status = invariant.check(run);
  }
  if (!status) return Fail(status.error());
  run.result.inodes = static_cast<uint64_t>(run.inodes);
  run.result.chunks = static_cast<uint64_t>(run.chunks);
  return std::move(run.result);
}

Status MendState(leveldb::DB* db, const CheckResult& result) {
  std::map<std::string, std::string> values;  // several mends may be of one record
  leveldb::Status read;
  auto current = [&](const Key& key) -> std::string& {
    std::string bytes(key.view());
    auto [it, fresh] = values.try_emplace(bytes);
    leveldb::Status got = fresh ? db->Get(Verified(), bytes, &it->second) : leveldb::Status::OK();
    if (!got.ok() && !got.IsNotFound()) read = got;
    return it->second;
  };
  leveldb::WriteBatch batch;
  for (const CheckResult::Mending& mending : result.mends) {
    if (!mending.mend) {
      batch.Put(SliceOf(mending.key), "");
      continue;
    }
    std::string& value = current(mending.key);
    value = mending.mend(value);
  }
  pb::CommitRecord commit;
  std::string& last = current(CommitKey());
  if (!commit.ParseFromString(last)) return Fail(ErrorCode::kCorrupt, "the commit record can't be parsed");
  if (!read.ok()) return Fail(ErrorCode::kCorrupt, "reading what is to be mended: " + read.ToString());
  commit.set_txn(commit.txn() + 1);
  commit.clear_previous();
  last = commit.SerializeAsString();
  for (const auto& [key, value] : values) {
    if (value.empty()) {
      batch.Delete(key);
    } else {
      batch.Put(key, value);
    }
  }
  leveldb::WriteOptions write;
  write.sync = true;
  leveldb::Status written = db->Write(write, &batch);
  if (!written.ok()) return Fail(ErrorCode::kIo, "mending: " + written.ToString());
  return {};
}

}  // namespace shoal::meta
