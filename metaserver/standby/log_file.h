// A metaserver's replication log on disk: files DIR/log.1, DIR/log.2 and so on (docs/internals/formats.md).
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "common/base/mutex.h"
#include "common/os/files.h"
#include "metaserver/standby/group_log.h"

namespace shoal::meta::standby {

// The replication log on disk. Its files are append-only: uncommitted entries are discarded by appending a record that
// names the position to continue from. Owner: MemberDisk. Append and Forget must not run concurrently; Sync may run on
// any thread at any time. A failed write or sync is final: every later Append or Sync returns the same error.
class LogFile {
 public:
  // Reads the log, or starts one in the existing directory `dir`. `state` is the last position applied to the database;
  // a log that ends before it restarts there. Without `state` the log is taken as it is. A tail damaged by a power cut
  // is durably truncated, and damaged() is then true. Fails with kCorrupt if a file other than the last is damaged, or
  // if the log goes beyond `state` without containing it.
  static Result<std::unique_ptr<LogFile>> Open(Files& files, std::string dir, std::optional<Position> state,
                                               uint64_t max_bytes = 64 << 20);
  // Renames the files of a log that Open has refused to log.N.damaged, so that the next Open begins a new one.
  static Status SetAside(Files& files, const std::string& dir);

  const GroupLog& found() const { return found_; }  // the entries that Open has read
  GroupLog TakeFound() { return std::exchange(found_, GroupLog()); }
  bool damaged() const { return damaged_; }

  // Discards the entries after position `after`, and appends `groups`. If the log lacks that position, it restarts
  // there. On return the data survives a crash of the process, but is not synced.
  Status Append(Position after, std::span<const Group> groups);
  // Returns whether the next Append will start a new file, which makes it wait for a sync.
  bool IsFull() const { return size_ >= max_; }
  // Makes everything appended before the call survive a power cut.
  Status Sync();
  // Deletes the old log files that have no entries after `through`.
  Status Forget(Position through);

 private:
  LogFile(Files& files, std::string dir, uint64_t max_bytes) : files_(files), dir_(std::move(dir)), max_(max_bytes) {}
  std::string Path(uint64_t number) const { return dir_ + "/log." + std::to_string(number); }
  Status Load();
  Result<bool> Read(uint64_t number);
  Status Begin(uint64_t number);
  Status Write(Position after, std::span<const Group> groups);
  Status Final(Status status);

  // A log file's number, and the position of its last entry.
  struct Part {
    uint64_t number = 0;
    Position last;
  };

  Files& files_;
  const std::string dir_;
  const uint64_t max_;
  GroupLog found_;
  bool damaged_ = false;
  std::deque<Part> parts_;  // the log files, oldest first; appends go to the last
  uint64_t size_ = 0;       // bytes in the last file
  uint64_t chain_ = 0;      // checksum of the last file's last record; seeds the next one

  Mutex mutex_;  // guards what follows
  std::shared_ptr<DiskFile> file_;
  Status health_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal::meta::standby
