// The log of a member on its disk: files DIR/log.1, DIR/log.2 and so on (docs/internals/formats.md).
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "common/os/files.h"
#include "metaserver/standby/group_log.h"

namespace shoal::meta::standby {

// Groups are appended, and those that no primary could commit are cut off by the next record: nothing in a file is ever
// changed. Owner: the member's disk. Append and Forget are called one at a time, Sync on any, also meanwhile. A failed
// write or sync is final: every later call gives the same error.
class LogFile {
 public:
  // Reads the log, or begins one in an existing directory. `state`: where the member's state ends; the log has that
  // place or begins anew there. What a power cut has left damaged at the end is cut off, durably; then `damaged` is
  // true. kCorrupt: files are missing or damaged that a power cut can't have touched. Without a `state` the log is
  // taken as it is.
  static Result<std::unique_ptr<LogFile>> Open(Files& files, std::string dir, std::optional<Position> state,
                                               uint64_t max_bytes = 64 << 20);
  // Renames the files of a log that Open has refused to log.N.damaged, so that the next Open begins a new one.
  static Status SetAside(Files& files, const std::string& dir);

  const GroupLog& found() const { return found_; }  // by Open
  GroupLog TakeFound() { return std::exchange(found_, GroupLog()); }
  bool damaged() const { return damaged_; }

  // Cuts off what is behind `after`, and appends. A log that does not have that place begins anew there. When it
  // returns, the operating system has it: it survives the process.
  Status Append(Position after, std::span<const Group> groups);
  // The next Append begins a new file, and syncs for that.
  bool IsFull() const { return size_ >= max_; }
  // What was appended before the call survives a power cut.
  Status Sync();
  // Deletes files that have nothing behind this place.
  Status Forget(Position through);

 private:
  LogFile(Files& files, std::string dir, uint64_t max_bytes) : files_(files), dir_(std::move(dir)), max_(max_bytes) {}
  std::string Path(uint64_t number) const { return dir_ + "/log." + std::to_string(number); }
  Status Load();
  Result<bool> Read(uint64_t number);
  Status Begin(uint64_t number);
  Status Write(Position after, std::span<const Group> groups);
  Status Final(Status status);

  // A file, and the last group in it.
  struct Part {
    uint64_t number = 0;
    Position last;
  };

  Files& files_;
  const std::string dir_;
  const uint64_t max_;
  GroupLog found_;
  bool damaged_ = false;
  std::deque<Part> parts_;  // the last one is written
  uint64_t size_ = 0;       // of that
  uint64_t chain_ = 0;      // the checksum of its last record

  std::mutex mutex_;  // guards what follows
  std::shared_ptr<DiskFile> file_;
  Status health_;
};

}  // namespace shoal::meta::standby
