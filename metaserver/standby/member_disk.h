// MemberDisk: what a primary or standby keeps in its data directory: the log, the metadata, and the member file.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "common/base/work_queue.h"
#include "common/proto/standby.pb.h"
#include "metaserver/db/database.h"
#include "metaserver/db/db_writer.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/standby/log_file.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Carries out the disk actions that the replication Protocol requests. Log entries are normally appended on the event
// loop, as that is one system call that does not wait; other work runs on background threads. Owner: the node. All
// public methods except Open, Stop and the destructor run on the loop.
class MemberDisk {
 public:
  // Callbacks that run on the event loop, possibly from within a call to MemberDisk.
  struct Listener {
    std::function<void(uint64_t number)> written, durable;
    std::function<void(uint64_t term)> term_kept;
    std::function<void()> applied;             // more log entries have been applied to the database
    std::function<void(const Error&)> failed;  // nothing more can be written
    // Reports damage in the database, and again if the database becomes unusable. The damage is also recorded in
    // member().damage(), unless there is no other metaserver to copy the database from.
    std::function<void(const std::string& what)> damaged;
  };

  // Opens a data directory that has a member file. Error messages tell the operator what to do. Damage is not an error
  // if there are other metaservers: a damaged log is restarted, and a damaged database waits to be replaced by a copy.
  static Result<std::unique_ptr<MemberDisk>> Open(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics);
  ~MemberDisk();
  // Starts calling `listener`, and returns the state that Open found on the disk.
  OnDisk Start(Listener listener);
  // Finishes the pending writes, and syncs the log.
  void Stop();

  const pb::MemberFile& member() const { return member_; }
  Database* database() { return database_.get(); }  // this and scrubber() require is_usable()
  MetadataScrubber& scrubber() { return *scrubber_; }
  bool is_verifying() const { return usable_ && member_.damage().empty() && !scrubber_->IsVerified(); }
  // Returns whether there is a database to which committed entries can be applied. Parts of it may be damaged.
  bool is_usable() const { return usable_; }
  void GiveUpDatabase(const Error& why);
  bool has_state() const { return member_.has_state(); }
  bool short_of_space() const { return short_of_space_; }

  void Do(Write write);
  void Do(Sync);
  void Do(KeepTerm keep);
  // Syncs the log and checks the free space. Call it every second.
  void Tick();
  // Saves the leadership record in the member file, for the next start.
  void KeepRecord(const Record& record);

  // Applies committed log entries to the database. They must follow given(), the last position passed here. Reports a
  // failure instead if they use a feature that this version lacks.
  void Apply(const std::vector<Group>& groups);
  Position given() const { return given_; }
  uint64_t applied_txn() const { return applied_txn_; }
  bool has_applied_all() const { return unsynced_.empty() || applied_txn_ >= unsynced_.back().txn; }
  // Returns the position up to which the database is durable. This metaserver no longer needs the log before it.
  Position state() const { return state_; }
  void Forget(Position through);

  // Replaces the database by the copy that PrepareState has made, and restarts the log at `at`, the copy's position.
  // Make no other request until `done` is called. The old database is kept aside if it may have changes that the copy
  // lacks; pass `lacks` as true if that is already known.
  void Install(Position at, bool lacks, Callback done);

 private:
  MemberDisk(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics);
  Status Load();
  Status LoadDatabase();
  Status LoadLog();
  Status OpenDatabase();
  void UseDatabase();
  void Damaged(const std::string& what);
  void Written(uint64_t number, const Status& status);
  void SyncIfDue();
  void Save(Callback done);
  Result<std::string> Switch(Position at, bool keep);
  // Runs `job` on `thread`, then `done` on the loop if the job succeeded.
  void Run(WorkQueue& thread, std::move_only_function<Status()> job, Callback done);
  void RunInOrder(std::move_only_function<Status()> job, Callback done);

  EventLoop& loop_;
  const MetaServerOptions& options_;
  Metrics& metrics_;
  Files& files_;
  Listener listener_;
  std::unique_ptr<DiskFile> lock_;
  pb::MemberFile member_;
  std::unique_ptr<LogFile> log_;
  std::unique_ptr<Database> database_;
  std::unique_ptr<DbWriter> writer_;
  std::unique_ptr<MetadataScrubber> scrubber_;
  bool usable_ = false;

  // Sequence numbers of log Write actions: the last one requested, written, asked to be synced, and synced.
  uint64_t last_write_ = 0, written_ = 0, wanted_sync_ = 0, synced_ = 0;
  int in_order_ = 0;  // the number of unfinished background jobs that later log writes must wait for
  bool syncing_ = false, looking_ = false, stopping_ = false, short_of_space_ = false;
  Position given_, state_;
  uint64_t applied_txn_ = 0;
  std::deque<Position> unsynced_;  // positions handed to the database that are not durable there yet
  WorkQueue appender_{"log-append"}, syncer_{"log-sync"}, keeper_{"log-keep"};
};

}  // namespace shoal::meta::standby
