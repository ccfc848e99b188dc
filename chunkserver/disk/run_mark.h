// DIR/run: in which run a data directory is, and whether the last process stopped cleanly.
#pragma once

#include <string>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal {

// The content of DIR/run, a text file: "shoal run", "format 1", "run NUMBER" (hexadecimal), "open" or "clean",
// "history" and "index NUMBER", one a line. A run begins with a start that does not follow a clean stop: from then on,
// what an earlier one wrote and did not sync may be lost, whatever the operating system says of itself (a disk that was
// cut off, a file system that forgot). It goes on over a clean stop. A plain value.
struct RunMark {
  uint64_t run = 0;
  bool clean = false;
  bool history = true;  // its process kept DIR/history, as earlier versions do not
  // Only a DIR/index of this number counts. Earlier versions drop it, and so void that file: they don't make durable
  // the times by which it is judged.
  uint64_t index = 0;

  std::string Encode() const;
  static Result<RunMark> Decode(const std::string& text);
};

// The run of a process that starts now, durably marked as open: the mark is `clean` if it goes on after a clean stop.
// Nothing may have been written to a replica before. The names in the directory are durable, too. On a full file system
// there is no mark. `history` is that of the run before. Without `believe` no clean stop counts.
Result<RunMark> BeginRun(Files& files, const std::string& directory, bool believe = true);
// The same, but nothing is written.
RunMark NextRun(Files& files, const std::string& directory, bool believe);
// What the last process left.
Result<RunMark> ReadRunMark(Files& files, const std::string& directory);
// Everything in the directory is durable: the next start goes on in the same run. Durable when it returns.
Status EndRunCleanly(Files& files, const std::string& directory, uint64_t run, uint64_t index = 0);

}  // namespace shoal
