// MemberDisk: all that a member keeps in its data directory: the log, the metadata, and the member file.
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

// Does what the protocol asks of a disk. Groups are appended to the log on the loop, where that is one system call that
// does not wait; all else has threads. Owner: the node. On the loop, but for Open, Stop and the destructor.
class MemberDisk {
 public:
  // Called on the loop, perhaps inside a call. Plain values.
  struct Listener {
    std::function<void(uint64_t number)> written, durable;
    std::function<void(uint64_t term)> term_kept;
    std::function<void()> applied;             // more is in the database
    std::function<void(const Error&)> failed;  // nothing more can be written
    // The database; again when it is no longer usable. member().damage() has it, unless there is no other member.
    std::function<void(const std::string& what)> damaged;
  };

  // Of a directory with a member file. Errors name the next step. Damage to the log or the database is no error while
  // there are other members: a log begins anew, and a database waits to be replaced.
  static Result<std::unique_ptr<MemberDisk>> Open(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics);
  ~MemberDisk();
  // Gives what it has found.
  OnDisk Start(Listener listener);
  // Writes and syncs what it was given.
  void Stop();

  const pb::MemberFile& member() const { return member_; }
  Database* database() { return database_.get(); }  // these two: while it is usable
  MetadataScrubber& scrubber() { return *scrubber_; }
  bool is_verifying() const { return usable_ && member_.damage().empty() && !scrubber_->IsVerified(); }
  // There is a database, and it takes what is committed. It may be damaged in parts.
  bool is_usable() const { return usable_; }
  void GiveUpDatabase(const Error& why);
  bool has_state() const { return member_.has_state(); }
  bool short_of_space() const { return short_of_space_; }
  // That of the metadata's format, with all that was applied.
  uint32_t least_level() const { return least_level_; }

  void Do(Write write);
  void Do(Sync);
  void Do(KeepTerm keep);
  // Every second: syncs, and looks at the free space.
  void Tick();
  // For the next start.
  void KeepRecord(const Record& record);

  // Committed groups, those behind given(). It fails before it applies a feature that this version lacks.
  void Apply(const std::vector<Group>& groups);
  Position given() const { return given_; }
  uint64_t applied_txn() const { return applied_txn_; }
  bool has_applied_all() const { return unsynced_.empty() || applied_txn_ >= unsynced_.back().txn; }
  // The database is durable up to here: the log need not keep it for this member.
  Position state() const { return state_; }
  void Forget(Position through);

  // What PrepareState has made takes the place of the database, and the log begins anew where that ends. Nothing else
  // may be asked for before `done`. The database of before is deleted only if it is known to have had nothing more;
  // `lacks`: it is known to have had more.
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
  // The job on that thread, then `done` on the loop if it has succeeded.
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
  uint32_t least_level_ = 0;

  uint64_t last_write_ = 0, written_ = 0, wanted_sync_ = 0, synced_ = 0;  // numbers of Writes
  int in_order_ = 0;                                                      // jobs that later Writes must wait for
  bool syncing_ = false, looking_ = false, stopping_ = false, short_of_space_ = false;
  Position given_, state_;
  uint64_t applied_txn_ = 0;
  std::deque<Position> unsynced_;  // what the database was given, and does not have durably
  WorkQueue appender_{"log-append"}, syncer_{"log-sync"}, keeper_{"log-keep"};
};

}  // namespace shoal::meta::standby
