#include "metaserver/db/database.h"

#include <fmt/format.h>
#include <leveldb/cache.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/uuid.h"
#include "metaserver/db/advice.h"
#include "metaserver/db/cursor.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/log_check.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/state_db.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {
namespace {

constexpr size_t kBlockCache = 64 << 20;

// Returns whether `status` was caused by errno `error`. LevelDB keeps only the error's text, so this compares text.
// LevelDB's own message for a lock already held by this process counts as EAGAIN.
bool IsErrno(const leveldb::Status& status, int error) {
  const std::string text = status.ToString();
  return text.contains(::strerror(error)) || (error == EAGAIN && text.ends_with("already held by process"));
}

Status Translate(const leveldb::Status& status, const std::string& dir) {
  if (status.ok()) return {};
  std::string text = status.ToString();
  if (IsErrno(status, EAGAIN)) {
    return Fail(ErrorCode::kBusy, fmt::format("{} is in use by another program: stop it first ({})", dir, text));
  }
  if (status.IsCorruption()) {
    return Fail(ErrorCode::kCorrupt, fmt::format("the metadata in {} is damaged: {}; {}", dir, text, HowToRepair(dir)));
  }
  const bool owner = IsErrno(status, EACCES);
  return Fail(
      ErrorCode::kIo,
      fmt::format("opening the metadata in {}: {}{}", dir, text,
                  owner ? "; if the files belong to another user, give them to the metaserver's with chown -R" : ""));
}

// Creates the data directory, durably, if it is missing. Refuses a directory that has no metadata but has other files:
// it is either somebody else's, or has lost its metadata and must not get a new, empty file system.
Status PrepareDirectory(Files& files, const std::string& dir) {
  TRY(MakeDirectories(files, dir));
  if (HasState(dir, files)) return {};
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  for (const std::string& name : names) {
    if (name == "db" || name == "lock" || name == "lost+found" || name.starts_with(".")) continue;
    std::string what =
        fmt::format("contains other files (\"{}\") and no metadata: name an empty or new directory", name);
    if (name.starts_with("events") || name.starts_with("check")) {
      what = "contained metadata, but its directory db is missing or empty: put it back, or " + HowToRestore(dir) +
             "; to start anew, with an empty file system: shoal meta init --dir " + Quoted(dir);
    }
    if (name.starts_with("db."))
      what = fmt::format("contains no metadata, but {}: a restore was interrupted, run it again", name);
    return Fail(ErrorCode::kInvalidArgument, dir + " " + what);
  }
  return {};
}

Result<std::unique_ptr<DiskFile>> LockDirectory(Files& files, const std::string& dir) {
  Result<std::unique_ptr<DiskFile>> lock = files.Lock(dir + "/lock");
  if (lock) return lock;
  if (lock.error().code == ErrorCode::kBusy) {
    return Fail(ErrorCode::kBusy, dir + " is in use by another metaserver: stop it first");
  }
  return Fail(lock.error().code, fmt::format("the data directory {} can't be used: {}; check its owner and mode", dir,
                                             lock.error().message));
}

Status ReadRecord(leveldb::DB* db, const std::string& dir, const Key& key, Message* into, bool* found) {
  std::string value;
  leveldb::Status status = db->Get(Verified(), SliceOf(key), &value);
  *found = status.ok();
  if (status.IsNotFound()) return {};
  TRY(Translate(status, dir));
  if (!into->ParseFromString(value)) return Fail(ErrorCode::kCorrupt, key.ToString() + " can't be parsed");
  return {};
}

}  // namespace

Database::Database(const MetaServerOptions& options) : dir_(options.data_dir + "/db"), log_(dir_, options.files) {}
Database::~Database() { log_.compactions().Guard(nullptr); }

Result<std::unique_ptr<Database>> Database::Open(const MetaServerOptions& options) {
  if (options.data_dir.empty()) return Fail(ErrorCode::kInvalidArgument, "no data directory was given");
  Files& files = *options.files.files;
  TRY(PrepareDirectory(files, options.data_dir));
  std::unique_ptr<Database> database(new Database(options));
  TRY_ASSIGN(database->lock_, LockDirectory(files, options.data_dir));
  const std::string& dir = database->dir_;
  TRY(MakeDirectories(files, dir));
  TRY_ASSIGN(bool there, CheckFiles(files, dir));
  TRY(CheckLogs(dir, options.files));
  TRY(database->OpenLevelDb(options.write_buffer_bytes, !there));
  TRY(database->ReadHead());
  TRY(database->CheckMark(options));
  if (!database->format_) {
    TRY_ASSIGN(bool empty, database->Empty());
    if (!empty) {
      return Fail(ErrorCode::kCorrupt, dir + " is a LevelDB database, but not a metaserver's");
    }
    if (!options.may_create) {
      return Fail(ErrorCode::kCorrupt,
                  fmt::format("{} has lost all its records: put it back, or {}", dir, HowToRestore(dir)));
    }
    TRY(database->CreateFileSystem(options));
  }
  if (!options.cluster_uuid.empty() && options.cluster_uuid != database->cluster_.uuid()) {
    return Fail(ErrorCode::kWrongCluster, fmt::format("{} belongs to cluster {}, not to {}", dir,
                                                      database->cluster_.uuid(), options.cluster_uuid));
  }
  database->mark_ = std::make_unique<DurableMark>(
      files, options.data_dir, DurableMark::Mark{database->cluster_.uuid(), database->life_.incarnation()});
  return database;
}

// Fails if the database ends before the last transaction that a separate file records as durable. A database without a
// cluster record is checked too, since it may have lost all its records.
Status Database::CheckMark(const MetaServerOptions& options) const {
  const std::optional<DurableMark::Mark> mark = DurableMark::Read(*options.files.files, options.data_dir);
  if (!mark || last_.txn() >= mark->txn) return {};
  if (format_ && (mark->cluster != cluster_.uuid() || mark->incarnation != life_.incarnation())) return {};
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the metadata in {} ends at transaction {}, but {} was on the disk: its files were cut short "
                          "or replaced by older ones. Put the right ones back, or {}. To go on with what is left, make "
                          "that backup first: shoal meta backup BACKUP --dir {}",
                          dir_, last_.txn(), mark->txn, HowToRestore(dir_), Quoted(options.data_dir)));
}

Status Database::OpenLevelDb(size_t write_buffer_bytes, bool create) {
  cache_.reset(leveldb::NewLRUCache(kBlockCache));
  leveldb::Options options = LevelDbOptions(log_, cache_.get(), write_buffer_bytes);
  options.create_if_missing = create;
  leveldb::DB* db = nullptr;
  leveldb::Status status = leveldb::DB::Open(options, dir_, &db);
  if (db) db_ = damage_.Watch(std::unique_ptr<leveldb::DB>(db));
  return Translate(status, dir_);
}

Status Database::ReadHead() {
  bool found;
  TRY(ReadRecord(db_.get(), dir_, ClusterKeyOf(), &cluster_, &found));
  if (!found) return {};
  TRY_ASSIGN(format_, MetadataFormat::Of(cluster_, "the metadata in " + dir_));
  TRY(ReadRecord(db_.get(), dir_, LifeKey(), &life_, &found));
  if (!found) return Fail(ErrorCode::kCorrupt, dir_ + " has no incarnation record; " + HowToRestore(dir_));
  TRY(ReadRecord(db_.get(), dir_, IdRangesKey(), &ids_, &found));
  if (!found) return Fail(ErrorCode::kCorrupt, dir_ + " has no id ranges; " + HowToRestore(dir_));
  TRY(ReadRecord(db_.get(), dir_, CommitKey(), &last_, &found));
  if (!found) return Fail(ErrorCode::kCorrupt, dir_ + " has no commit record; " + HowToRestore(dir_));
  return {};
}

Status Database::SetHasStandbys(bool has_standbys) {
  if (std::exchange(format_->has_standbys, has_standbys) == has_standbys) return {};
  format_->WriteTo(&cluster_);
  leveldb::WriteOptions write;
  write.sync = true;
  return Translate(db_->Put(write, SliceOf(ClusterKeyOf()), cluster_.SerializeAsString()), dir_);
}

Result<bool> Database::Empty() {
  const Cursor first({db_.get()}, ScanRange());
  TRY(Translate(first.db_status(), dir_));
  return !first.valid();
}

Status Database::CreateFileSystem(const MetaServerOptions& options) {
  int64_t now = WallClock();
  uint64_t seed;
  CHECK(::getrandom(&seed, sizeof seed, 0) == sizeof seed);
  format_ = MetadataFormat();
  format_->WriteTo(&cluster_);
  cluster_.set_uuid(options.cluster_uuid.empty() ? RandomUuid() : options.cluster_uuid);
  cluster_.set_hash_seed(seed);
  cluster_.set_created_ns(now);
  cluster_.set_default_copies(options.replicas);
  life_.set_incarnation(1);
  life_.set_parents_known(true);
  life_.set_clock_ns(now);
  ids_.set_inode(2);
  last_.set_txn(1);
  last_.set_inodes(1);
  pb::InodeRecord root;
  root.set_mode(S_IFDIR | 0755);
  root.set_nlink(2);
  root.set_uid(options.root_uid.value_or(::geteuid()));
  root.set_gid(options.root_gid.value_or(::getegid()));
  root.set_size(kBlockSize);
  root.set_atime_ns(now);
  root.set_mtime_ns(now);
  root.set_ctime_ns(now);
  root.set_btime_ns(now);
  root.set_change(1);
  root.set_copies(options.replicas);
  root.set_parent(kRootInode.value);
  leveldb::WriteBatch batch;
  PutRecord(&batch, ClusterKeyOf(), cluster_);
  PutRecord(&batch, LifeKey(), life_);
  PutRecord(&batch, IdRangesKey(), ids_);
  PutRecord(&batch, CommitKey(), last_);
  PutRecord(&batch, InodeKey(kRootInode), root);
  leveldb::WriteOptions write;
  write.sync = true;
  TRY(Translate(db_->Write(write, &batch), dir_));
  LogInfo("created a new file system in {}: cluster {}, {} copies", dir_, cluster_.uuid(), options.replicas);
  return {};
}

}  // namespace shoal::meta
