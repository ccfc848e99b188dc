// The file DIR/run, which records whether the last chunkserver process stopped cleanly, and holds an id that changes
// after each unclean stop.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// The content of the text file DIR/run. Its lines are "shoal run", "format 1", "run NUMBER", "open" or "clean",
// "history" and "index NUMBER", with hexadecimal numbers.
//
// A "run" is the life of a data directory from one unclean stop to the next; it continues across clean stops. What an
// earlier run wrote but did not sync may be lost, even if the machine has not rebooted: the disk alone may have lost
// power, or the file system may have dropped the writes.
struct RunMark {
  uint64_t run = 0;
  bool clean = false;
  bool history = true;  // whether the process that wrote the file also maintained DIR/history; old releases don't
  // The id that DIR/index, the cache of replica headers, must carry to be valid. Old releases drop this line and so
  // invalidate the cache. That is needed, because they don't sync the file times by which cache entries are checked.
  uint64_t index = 0;

  std::string Encode() const;
  static Result<RunMark> Decode(const std::string& text);
};

// Durably records in DIR/run that the directory is in use, and syncs the directory. Call before writing to any replica.
// If the file system is full, removes DIR/run instead.
//
// Returns the run number to use, which is new unless the last stop was clean. The result's `clean` and `history`
// describe the previous process. If `believe` is false, a clean stop is ignored, unless a release without DIR/history
// recorded it.
Result<RunMark> BeginRun(Files& files, const std::string& directory, bool believe = true);
// Returns what BeginRun would return, but writes nothing.
RunMark NextRun(Files& files, const std::string& directory, bool believe);
// Reads and decodes DIR/run.
Result<RunMark> ReadRunMark(Files& files, const std::string& directory);
// Durably records a clean stop, so that the next process keeps the same run number. Requires that everything in the
// directory is already durable.
Status EndRunCleanly(Files& files, const std::string& directory, uint64_t run, uint64_t index = 0);

}  // namespace shoal
