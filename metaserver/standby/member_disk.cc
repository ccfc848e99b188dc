#include "metaserver/standby/member_disk.h"

#include <leveldb/write_batch.h>

#include <random>

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "metaserver/db/replace_state.h"
#include "metaserver/db/state_db.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/standby/changes.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr uint64_t kLogFileBytes = 16 << 20;
// With fewer free inodes than this, the disk counts as nearly full, since a LevelDB compaction may need that many.
constexpr uint64_t kFewInodes = 32;
// How often the database is synced. After a crash, later changes are reapplied from the replication log.
constexpr Duration kStateSync = 5s;

Position PositionOf(const Database& database) { return {database.last().term(), database.last().txn()}; }

bool IsShort(const MetaServerOptions& options, const FileSystemSpace& space) {
  return space.free_bytes < 2 * ReservedBytes(options, space) || (space.inodes != 0 && space.free_inodes < kFewInodes);
}

}  // namespace

MemberDisk::MemberDisk(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics)
    : loop_(loop), options_(options), metrics_(metrics), files_(*options.files.files) {}

MemberDisk::~MemberDisk() = default;

Result<std::unique_ptr<MemberDisk>> MemberDisk::Open(EventLoop& loop, const MetaServerOptions& options,
                                                     Metrics& metrics) {
  std::unique_ptr<MemberDisk> disk(new MemberDisk(loop, options, metrics));
  TRY(disk->Load());
  return disk;
}

Status MemberDisk::Load() {
  const std::string &data = options_.data_dir, directory = MemberDirectory(data);
  Result<std::unique_ptr<DiskFile>> lock = files_.Lock(directory + "/lock");
  if (!lock && lock.error().code == ErrorCode::kBusy)
    return Fail(ErrorCode::kBusy, data + " is in use by another metaserver: stop it first");
  TRY_ASSIGN(lock_, std::move(lock));
  TRY_ASSIGN(member_, LoadMember(files_, data));
  TRY(LoadDatabase());
  TRY(LoadLog());
  given_ = state_ = database_ ? PositionOf(*database_) : log_->found().base();
  applied_txn_ = state_.txn;
  member_.set_run(member_.run() + 1 + std::random_device()() % kRunStep);
  return SaveMember(files_, data, member_);
}

Status MemberDisk::LoadDatabase() {
  const std::string& data = options_.data_dir;
  Status opened;
  if (HasState(data, files_)) {
    opened = OpenDatabase();
    member_.set_has_state(true);
  } else if (member_.has_state()) {  // it had a database, which the other metaservers may rely on
    opened = Fail(ErrorCode::kCorrupt, data + "/db is missing or empty");
  }
  if (opened || opened.error().code != ErrorCode::kCorrupt || member_.record().members_size() < 2) return opened;
  LogError("{}. That is not needed if another metaserver has the metadata: this one then copies it",
           opened.error().message);
  member_.set_damage(data + "/db can't be opened: see the metaserver's log");
  return {};
}

// Opens the log. If it is corrupt and there are other metaservers, starts an empty one: this metaserver then catches up
// like one that was down for a while.
Status MemberDisk::LoadLog() {
  const std::string directory = MemberDirectory(options_.data_dir);
  const std::optional<Position> state = database_             ? PositionOf(*database_)
                                        : member_.has_state() ? std::optional<Position>()
                                                              : Position{};
  const uint64_t file_bytes = std::min(kLogFileBytes, options_.standby_log_bytes);
  auto log = LogFile::Open(files_, directory, state, file_bytes);
  if (!log && log.error().code == ErrorCode::kCorrupt && member_.record().members_size() > 1) {
    LogWarning("{}: the log is kept as log.N.damaged, and begins anew", log.error().message);
    TRY(LogFile::SetAside(files_, directory));
    log = LogFile::Open(files_, directory, state, file_bytes);
  }
  TRY_ASSIGN(log_, std::move(log));
  return {};
}

Status MemberDisk::OpenDatabase() {
  TRY_ASSIGN(std::unique_ptr<Database> database, Database::Open(options_));
  if (database->cluster().uuid() != member_.cluster_uuid() || database->life().incarnation() != member_.incarnation()) {
    return Fail(ErrorCode::kWrongCluster,
                fmt::format("{}/db is not the metadata with which this metaserver has become one of several. While "
                            "another metaserver serves, it is enough to {}",
                            options_.data_dir, HowToJoinAgain(options_.data_dir)));
  }
  // Refuse a database whose last term is from a later epoch (etcd cluster) than this metaserver knows, because it would
  // count as newer than all other metaservers' data.
  if (EpochOf(database->last().term()) > EpochOf(std::max(member_.term(), member_.record().term())))
    return Fail(ErrorCode::kCorrupt,
                options_.data_dir + "/db has changes of a term that this metaserver has never heard of");
  TRY(database->SetHasStandbys(true));
  database_ = std::move(database);
  return {};
}

OnDisk MemberDisk::Start(Listener listener) {
  listener_ = std::move(listener);
  UseDatabase();
  // Always assume that log entries may have been lost: a disk can lose power while the machine keeps running.
  return {.run = member_.run(), .term = member_.term(), .state = state_, .log = log_->TakeFound(), .in_doubt = true};
}

void MemberDisk::Stop() {
  loop_.Sync([this] {
    stopping_ = true;
    writer_.reset();
  });
  for (WorkQueue* thread : {&appender_, &syncer_, &keeper_}) thread->Finish();
  scrubber_.reset();
  if (const Status synced = log_->Sync(); !synced) LogError("the log could not be synced: {}", synced.error().message);
  loop_.Sync([] {});  // run the callbacks that the threads have posted
}

void MemberDisk::Run(WorkQueue& thread, std::move_only_function<Status()> job, Callback done) {
  if (stopping_) return;
  thread.Push([this, job = std::move(job), done = std::move(done)]() mutable {
    loop_.Post([this, status = job(), done = std::move(done)]() mutable {
      if (stopping_) return;
      if (!status) return listener_.failed(status.error());
      if (done) done();
    });
  });
}

// ---- the log ----

void MemberDisk::RunInOrder(std::move_only_function<Status()> job, Callback done) {
  ++in_order_;
  Run(appender_, std::move(job), [this, done = std::move(done)]() mutable {
    --in_order_;
    if (done) done();
  });
}

void MemberDisk::Do(Write write) {
  const uint64_t number = last_write_ = write.number;
  if (in_order_ == 0 && !log_->IsFull()) return Written(number, log_->Append(write.after, write.groups));
  RunInOrder([this, write = std::move(write)] { return log_->Append(write.after, write.groups); },
             [this, number] { Written(number, {}); });
}

void MemberDisk::Written(uint64_t number, const Status& status) {
  if (!status) return listener_.failed(status.error());
  FAULT_POINT("standby:written");
  written_ = number;
  SyncIfDue();
  listener_.written(number);
}

void MemberDisk::Do(Sync) {
  wanted_sync_ = last_write_;
  SyncIfDue();
}

void MemberDisk::SyncIfDue() {
  if (syncing_ || wanted_sync_ <= synced_ || written_ <= synced_) return;
  syncing_ = true;
  Run(
      syncer_, [this] { return log_->Sync(); },
      [this, number = written_] {
        syncing_ = false;
        synced_ = number;
        SyncIfDue();
        listener_.durable(number);
      });
}

void MemberDisk::Forget(Position through) {
  RunInOrder([this, through] { return log_->Forget(through); }, {});
}

void MemberDisk::Tick() {
  Do(Sync{});
  if (std::exchange(looking_, true)) return;
  auto space = std::make_shared<Result<FileSystemSpace>>();
  auto kept = std::make_shared<std::string>(member_.kept());
  Run(
      keeper_,
      [this, space, kept] {
        *space = files_.Space(options_.data_dir);
        if (!kept->empty() && files_.Exists(*kept).value_or(true)) kept->clear();
        return Status();
      },
      [this, space, gone = kept] {
        looking_ = false;
        if (*space) short_of_space_ = IsShort(options_, **space);
        if (*gone == member_.kept()) member_.clear_kept();
      });
}

// ---- the member file ----

void MemberDisk::Save(Callback done) {
  Run(
      keeper_, [this, member = member_] { return SaveMember(files_, options_.data_dir, member); }, std::move(done));
}

void MemberDisk::Do(KeepTerm keep) {
  member_.set_term(keep.term);
  Save([this, term = keep.term] {
    FAULT_POINT("standby:term-kept");
    listener_.term_kept(term);
  });
}

void MemberDisk::KeepRecord(const Record& record) {
  ToWire(record, member_.mutable_record());
  Save({});
}

// ---- the database ----

void MemberDisk::UseDatabase() {
  if (!database_) return;
  usable_ = true;
  database_->log()->ReportTo(metrics_);
  writer_ = std::make_unique<DbWriter>(loop_, database_->db(), database_->log(), kStateSync);
  const auto logged = [this](TxnId txn) {
    applied_txn_ = std::max(applied_txn_, txn.value);
    if (writer_) listener_.applied();  // `writer_` is null while it is being stopped
  };
  const auto durable = [this](TxnId txn) {
    for (; !unsynced_.empty() && unsynced_.front().txn <= txn.value; unsynced_.pop_front()) state_ = unsynced_.front();
  };
  // LevelDB refuses all writes once a compaction has hit a damaged table, so give the database up in that case.
  const auto failed = [this](const Error& why) {
    if (database_->damage().found().empty()) return listener_.failed(why);
    GiveUpDatabase({why.code, database_->damage().found()});
  };
  writer_->Raise(&database_->mark());
  writer_->Start({.logged = logged, .durable = durable, .failed = failed});
  database_->damage().Note(member_.damage());  // restore the note of damage that an earlier process saved
  database_->damage().Listen([this](const std::string& what) { loop_.Post([this, what] { Damaged(what); }); });
  scrubber_ = std::make_unique<MetadataScrubber>(*database_, options_, metrics_);
  scrubber_->StartForMember();
}

// Reports database damage and, if there are other metaservers, saves it in the member file. After a restart it might
// otherwise go unnoticed for hours.
void MemberDisk::Damaged(const std::string& what) {
  if (stopping_) return;
  if (member_.damage().empty() && member_.record().members_size() > 1) {
    member_.set_damage(what);
    Save({});
  }
  listener_.damaged(what);
}

void MemberDisk::GiveUpDatabase(const Error& why) {
  if (member_.record().members_size() < 2) return listener_.failed(why);
  usable_ = false;
  Damaged(why.message);
}

void MemberDisk::Apply(const std::vector<Group>& groups) {
  if (groups.empty() || stopping_) return;
  given_ = groups.back().at;
  if (!usable_ && member_.has_state()) return;  // the log keeps the entries until the database is replaced
  leveldb::WriteBatch batch;
  // The last entry that has changes. Empty entries don't advance the position stored in the database.
  std::optional<Position> last;
  std::string_view cluster;
  for (const Group& group : groups) {
    if (!writer_ || !ReadChanges(*group.changes, &batch, &cluster))
      return listener_.failed({ErrorCode::kCorrupt, "a committed group does not fit this metaserver's metadata"});
    if (!group.changes->empty()) last = group.at;
  }
  if (!last) return;
  if (!cluster.empty()) {
    const Result<MetadataFormat> format = MetadataFormat::Parse(cluster, "the primary's metadata");
    if (!format) return listener_.failed(format.error());
  }
  FAULT_POINT("standby:committed");
  unsynced_.push_back(*last);
  writer_->Write(TxnId(last->txn), batch);
}

void MemberDisk::Install(Position at, bool lacks, Callback done) {
  writer_.reset();
  // If the epochs differ, a takeover was forced since the old database was written, and that database may have changes
  // that the new primary lacked. Keep it then, but don't report a loss, since the operator accepted that risk.
  const bool forced = EpochOf(given_.term) != EpochOf(at.term), loses = database_ && !forced && (lacks || at < given_);
  const bool keep = !database_ || forced || loses;
  usable_ = false;
  auto kept = std::make_shared<std::string>();
  const auto switch_state = [this, at, keep, kept]() -> Status {
    TRY_ASSIGN(*kept, Switch(at, keep));
    return {};
  };
  RunInOrder(switch_state, [this, at, loses, kept, done = std::move(done)]() mutable {
    given_ = state_ = at;
    applied_txn_ = at.txn;
    unsynced_.clear();
    member_.set_has_state(true);
    member_.clear_damage();
    if (loses) member_.set_kept(*kept);
    UseDatabase();
    Save(std::move(done));
  });
}

// Replaces the database by the new copy, then restarts the log at `at`. If the process crashes between the two steps,
// the log is restarted at the next startup. Returns the directory of the old database if it is kept, else "". Runs on a
// background thread.
Result<std::string> MemberDisk::Switch(Position at, bool keep) {
  scrubber_.reset();
  database_.reset();
  TRY_ASSIGN(const std::string before, SwitchState(files_, options_.data_dir));
  FAULT_POINT("standby:switched");
  if (keep && !before.empty()) {
    LogWarning("the metadata of before is kept in {}", before);
  } else if (!before.empty()) {
    TRY(RemoveTree(files_, before));
  }
  TRY(OpenDatabase());
  TRY(log_->Append(at, {}));
  TRY(log_->Sync());
  return keep ? before : "";
}

}  // namespace shoal::meta::standby
