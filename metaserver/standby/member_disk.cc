#include "metaserver/standby/member_disk.h"

#include <leveldb/write_batch.h>

#include "common/fault_point.h"
#include "common/log.h"
#include "metaserver/backup/replace_state.h"
#include "metaserver/backup/state_db.h"
#include "metaserver/mode.h"
#include "metaserver/standby/changes.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr uint64_t kLogFileBytes = 16 << 20;
constexpr Duration kStateSync = 5s;  // the log has it until then

Position PositionOf(const Database& database) { return {database.last().term(), database.last().txn()}; }

}  // namespace

MemberDisk::MemberDisk(EventLoop& loop, const MetaServerOptions& options)
    : loop_(loop), options_(options), files_(*options.files.files) {}

MemberDisk::~MemberDisk() = default;

Result<std::unique_ptr<MemberDisk>> MemberDisk::Open(EventLoop& loop, const MetaServerOptions& options) {
  std::unique_ptr<MemberDisk> disk(new MemberDisk(loop, options));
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
  const auto with_way_out = [&data](const Error& error) {
    if (error.code != ErrorCode::kCorrupt) return Fail(error);
    return Fail(error.code, fmt::format("{}. While another metaserver serves, it is enough to {}", error.message,
                                        HowToJoinAgain(data)));
  };
  if (HasState(data, files_)) {
    if (const Status opened = OpenDatabase(); !opened) return with_way_out(opened.error());
    member_.set_has_state(true);
  } else if (member_.has_state()) {  // the others may count on what it had
    return with_way_out({ErrorCode::kCorrupt, data + "/db is missing or empty"});
  }
  given_ = state_ = database_ ? PositionOf(*database_) : Position{};
  applied_txn_ = state_.txn;
  auto log = LogFile::Open(files_, directory, state_, std::min(kLogFileBytes, options_.standby_log_bytes));
  if (!log) return with_way_out(log.error());
  log_ = std::move(*log);
  member_.set_run(member_.run() + 1);
  return SaveMember(files_, data, member_);
}

Status MemberDisk::OpenDatabase() {
  TRY_ASSIGN(database_, Database::Open(options_));
  if (database_->cluster().uuid() != member_.cluster_uuid() ||
      database_->life().incarnation() != member_.incarnation()) {
    return Fail(ErrorCode::kCorrupt,
                options_.data_dir + "/db is not the metadata with which this metaserver has become one of several");
  }
  return database_->SetFormat(kFormatWithStandbys);
}

OnDisk MemberDisk::Start(Listener listener) {
  listener_ = std::move(listener);
  StartWriter();
  // Always in doubt: a disk can lose its power while the machine goes on.
  return {.run = member_.run(), .term = member_.term(), .state = state_, .log = log_->TakeFound(), .in_doubt = true};
}

void MemberDisk::Stop() {
  loop_.Sync([this] {
    stopping_ = true;
    writer_.reset();
  });
  for (ReaderPool* thread : {&appender_, &syncer_, &keeper_}) thread->Stop();
  if (const Status synced = log_->Sync(); !synced) LogError("the log could not be synced: {}", synced.error().message);
  loop_.Sync([] {});  // what the threads have posted
}

void MemberDisk::Run(ReaderPool& thread, std::move_only_function<Status()> job, Callback done) {
  if (stopping_) return;
  thread.Run([this, job = std::move(job), done = std::move(done)]() mutable {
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
  Run(
      keeper_,
      [this, space] {
        *space = files_.Space(options_.data_dir);
        return Status();
      },
      [this, space] {
        looking_ = false;
        if (*space) short_of_space_ = (*space)->free_bytes < 2 * ReservedBytes(options_, **space);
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

void MemberDisk::StartWriter() {
  if (!database_) return;
  writer_ = std::make_unique<DbWriter>(loop_, database_->db(), database_->log(), kStateSync);
  const auto logged = [this](TxnId txn) {
    applied_txn_ = std::max(applied_txn_, txn.value);
    if (writer_) listener_.applied();  // else it is being stopped
  };
  const auto durable = [this](TxnId txn) {
    for (; !unsynced_.empty() && unsynced_.front().txn <= txn.value; unsynced_.pop_front()) state_ = unsynced_.front();
  };
  writer_->Start({.logged = logged, .durable = durable, .failed = listener_.failed});
}

void MemberDisk::Apply(const std::vector<Group>& groups) {
  if (groups.empty() || stopping_) return;
  given_ = groups.back().at;
  leveldb::WriteBatch batch;
  std::optional<Position> last;  // only a group with changes leaves its position in the database
  for (const Group& group : groups) {
    if (!writer_ || !ReadChanges(*group.changes, &batch))
      return listener_.failed({ErrorCode::kCorrupt, "a committed group does not fit this metaserver's metadata"});
    if (!group.changes->empty()) last = group.at;
  }
  if (!last) return;
  FAULT_POINT("standby:committed");
  unsynced_.push_back(*last);
  writer_->Write(TxnId(last->txn), batch);
}

void MemberDisk::Install(Position at, Callback done) {
  writer_.reset();
  RunInOrder([this, at] { return Switch(at); },
             [this, at, done = std::move(done)]() mutable {
               given_ = state_ = at;
               applied_txn_ = at.txn;
               unsynced_.clear();
               StartWriter();
               member_.set_has_state(true);
               Save(std::move(done));
             });
}

// On a thread. The log follows the database: one that lacks its position begins anew at the next start.
Status MemberDisk::Switch(Position at) {
  const std::string& data = options_.data_dir;
  // Of another epoch it may have what the member that was forced to go on lacked.
  const bool keep = database_ && EpochOf(given_.term) != EpochOf(at.term);
  database_.reset();
  TRY_ASSIGN(const std::string before, SwitchState(files_, data));
  FAULT_POINT("standby:switched");
  if (keep) {
    LogWarning("the metadata of before is kept in {}; delete it if nothing is missing", before);
  } else if (!before.empty()) {
    TRY(RemoveTree(files_, before));
  }
  TRY(OpenDatabase());
  TRY(log_->Append(at, {}));
  return log_->Sync();
}

}  // namespace shoal::meta::standby
