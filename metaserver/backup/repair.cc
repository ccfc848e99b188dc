#include "metaserver/backup/repair.h"

#include <fmt/format.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <vector>

#include "common/os/files.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/db/replace_state.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/state_db.h"
#include "metaserver/db/table_reader.h"
#include "metaserver/db/verified.h"
#include "metaserver/standby/member_file.h"

namespace shoal::meta {
namespace {

constexpr size_t kRepairBatch = 4 << 20;

// A range of keys that can't be read in one table.
struct DamagedPart {
  uint64_t table = 0;
  KeyRange keys;
};

std::string TableName(uint64_t number) { return fmt::format("{:06}.ldb", number); }

Status CheckTable(Files& files, const std::string& path, uint64_t number, const KeyRange& keys,
                  std::vector<DamagedPart>* damaged) {
  Result<std::unique_ptr<TableReader>> table = TableReader::Open(files, path);
  if (!table) {
    if (!IsDamage(table.error()) && table.error().code != ErrorCode::kNotFound) return Fail(table.error());
    damaged->push_back({number, keys});
    return {};
  }
  for (const TableReader::Block& block : (*table)->blocks()) {
    Status good = (*table)->Check(block);
    if (good) continue;
    if (!IsDamage(good.error())) return good;
    damaged->push_back({number, block.keys});
  }
  return {};
}

Result<std::vector<DamagedPart>> FindDamage(Files& files, const std::string& db, const RepairOptions& options) {
  TRY_ASSIGN(std::string path, CurrentManifest(files, db));
  TRY_ASSIGN(Manifest manifest, ReadManifest(files, path));
  if (manifest.damaged_at && !manifest.only_its_end) return Fail(ErrorCode::kCorrupt, path + " is damaged");
  std::vector<DamagedPart> damaged;
  uint64_t done = 0;
  for (const auto& [number, keys] : manifest.tables) {
    TRY(CheckTable(files, db + "/" + TableName(number), number, keys, &damaged));
    if (options.progress) options.progress("looking for damage", ++done, manifest.tables.size());
  }
  return damaged;
}

template <typename T>
Result<T> ReadHeadRecord(leveldb::DB* db, const Key& key) {
  std::string value;
  T record;
  leveldb::Status read = db->Get(Verified(), SliceOf(key), &value);
  if (read.ok() && record.ParseFromString(value)) return record;
  return Fail(ErrorCode::kCorrupt, "the " + key.ToString() + " of the metadata can't be read: " + read.ToString());
}

struct Owner {
  std::string cluster;
  uint32_t incarnation = 0;
};

// Returns the cluster id and the incarnation (restore count) of the database. If those records are damaged, takes both
// from the file in `dir` in which the metadata scrubber saves its progress.
Result<Owner> ReadOwner(leveldb::DB* db, const std::string& dir) {
  Result<pb::ClusterRecord> cluster = ReadHeadRecord<pb::ClusterRecord>(db, ClusterKeyOf());
  Result<pb::LifeRecord> life = ReadHeadRecord<pb::LifeRecord>(db, LifeKey());
  if (cluster && life) return Owner{cluster->uuid(), life->incarnation()};
  if (Result<std::string> text = ReadSmallFile(RealFiles(), dir + "/" + kScrubFile)) {
    Result<MetadataScrubPosition> kept = MetadataScrubPosition::Decode(*text);
    if (kept) return Owner{kept->cluster, kept->incarnation};
  }
  return Fail(cluster ? life.error() : cluster.error());
}

// Checks that the backup is of this database, and recent enough to have the content of all damaged tables.
Status CheckBackup(const BackupHeader& backup, leveldb::DB* db, const std::vector<DamagedPart>& damaged,
                   const RepairOptions& options) {
  const uint64_t newest = std::ranges::max(damaged, {}, &DamagedPart::table).table;
  if (newest > backup.newest_file) {
    return Fail(ErrorCode::kStale,
                fmt::format("{} is older than {}, which is damaged, so it may lack some of what was there",
                            options.backup, TableName(newest)));
  }
  TRY_ASSIGN(Owner owner, ReadOwner(db, options.dir));
  if (owner.cluster != backup.cluster_uuid) {
    return Fail(ErrorCode::kWrongCluster,
                fmt::format("{} contains the metadata of cluster {}, but the backup is of cluster {}", options.dir,
                            owner.cluster, backup.cluster_uuid));
  }
  if (owner.incarnation == backup.incarnation) return {};
  return Fail(ErrorCode::kStale, fmt::format("{} was made before the metadata was restored", options.backup));
}

// Merges the readable records of the damaged database with the backup, in key order, into a new database.
class Merger {
 public:
  Merger(leveldb::DB* left, BackupReader& backup, const std::vector<DamagedPart>& damaged, StateDb& fresh,
         RepairResult& result)
      : left_(left), backup_(backup), damaged_(damaged), fresh_(fresh), result_(result) {}

  Status Run(const RepairOptions& options) {
    Cursor left({.db = left_, .fill_cache = false}, ScanRange());
    TRY_ASSIGN(bool more, backup_.Next(&key_, &value_));
    while (left.valid() || more) {
      const int order = !more ? -1 : !left.valid() ? 1 : left.key_bytes().compare(key_);
      const std::string key(order <= 0 ? left.key_bytes() : std::string_view(key_));
      if (IsDamaged(key)) {
        TRY(TakeDamaged(key, order >= 0));
      } else if (order <= 0) {
        TRY(Put(key, left.value()));
      }
      if (order <= 0) left.Next();
      if (order >= 0) {
        TRY_ASSIGN(more, backup_.Next(&key_, &value_));
      }
      if (batch_.ApproximateSize() < kRepairBatch) continue;
      TRY(fresh_.Write(batch_, false));
      if (options.progress) options.progress("reading the backup", backup_.so_far().bytes, backup_.file_bytes());
    }
    TRY(fresh_.Write(batch_, true));
    return fresh_.Sync();
  }

 private:
  bool IsDamaged(const std::string& key) const {
    return std::ranges::any_of(damaged_, [&](const DamagedPart& part) { return part.keys.Contains(key); });
  }

  // Copies the value of a key that lies in a damaged range. LevelDB searches from the newest file to the oldest, so Get
  // either returns the newest value or fails at the damage. If it fails, no newer file has the key, so the backup's
  // value is current. If the backup lacks the key too, the key was deleted, and values in older files are obsolete.
  Status TakeDamaged(const std::string& key, bool in_backup) {
    std::string value;
    leveldb::Status read = left_->Get(Verified(), key, &value);
    if (read.ok()) {
      TRY(Put(key, value));
    } else if (read.IsCorruption() && in_backup) {
      TRY(Put(key, value_));
      result_.from_backup++;
    } else if (!read.IsCorruption() && !read.IsNotFound()) {
      return Fail(ErrorCode::kIo, "reading the metadata: " + read.ToString());
    }
    return {};
  }

  Status Put(const std::string& key, std::string_view value) {
    // Check the cluster record's format here, where both the database's and the backup's records pass through.
    if (key == ClusterKeyOf().view()) {
      TRY(MetadataFormat::Parse(value, "the metadata"));
    }
    batch_.Put(key, {value.data(), value.size()});
    result_.records++;
    return {};
  }

  leveldb::DB* left_;
  BackupReader& backup_;
  const std::vector<DamagedPart>& damaged_;
  StateDb& fresh_;
  RepairResult& result_;
  leveldb::WriteBatch batch_;
  std::string key_, value_;  // the backup's current record
};

}  // namespace

Result<RepairResult> Repair(const RepairOptions& options) {
  Files& files = RealFiles();
  RepairResult result;
  TRY_ASSIGN(auto backup, BackupReader::Open(files, options.backup));
  result.header = backup->header();
  TRY(MetadataFormat::CheckNumber(result.header.state_format, "the backup's metadata"));
  TRY_ASSIGN(auto lock, LockStateDirectory(options.dir, files));
  TRY(standby::ExpectNoMember(files, options.dir));
  TRY_ASSIGN(std::string db, StateThatGoes(files, options.dir));
  if (db.empty()) return Fail(ErrorCode::kNotFound, options.dir + " contains no metadata");
  TRY_ASSIGN(std::vector<DamagedPart> damaged, FindDamage(files, db, options));
  result.damaged = damaged.size();
  if (damaged.empty()) return result;
  TRY_ASSIGN(auto scratch, ScratchDirectory::Make(options.dir, "check"));
  TRY_ASSIGN(auto left, StateDb::OpenCopy(db, scratch->path(), {}, StateDb::Part::kWhatIsLeft));
  TRY(CheckBackup(result.header, left->db(), damaged, options));
  auto fill = [&](StateDb& fresh) { return Merger(left->db(), *backup, damaged, fresh, result).Run(options); };
  const uint64_t newest = std::max(NewestFile(files, db), result.header.newest_file);
  TRY_ASSIGN(result.moved_to, ReplaceState({}, options.dir, fill, newest));
  return result;
}

}  // namespace shoal::meta
