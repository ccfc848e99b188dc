#include "fuse/proc/own_threads.h"

#include <fmt/format.h>
#include <unistd.h>

#include "fuse/proc/files.h"

namespace shoal::fuse {

bool IsBlocked(uint32_t thread) {
  const std::string stat = ReadProc(static_cast<uint32_t>(getpid()), fmt::format("task/{}/stat", thread).c_str());
  return ParseState(stat).value_or('D') == 'D';
}

}  // namespace shoal::fuse
