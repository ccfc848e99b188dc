// What an error of a call on a data directory is to others than this server.
#pragma once

#include <utility>

#include "common/base/result.h"

namespace shoal {

// A client that is told kNotFound or kAccessDenied takes it for the answer to its own request, and gives up although
// other replicas are good. From a disk it says that the disk, or what somebody has done to it, is at fault: kIo; of a
// name that is taken already, only that replica: kCorrupt.
inline Error DiskError(Error why) {
  const bool an_answer = why.code < ErrorCode::kIo && why.code != ErrorCode::kNoSpace &&
                         why.code != ErrorCode::kReadOnly && why.code != ErrorCode::kNotSupported;
  if (an_answer) why.code = why.code == ErrorCode::kExists ? ErrorCode::kCorrupt : ErrorCode::kIo;
  return why;
}

template <typename T>
Result<T> OfDisk(Result<T> result) {
  if (!result) return Fail(DiskError(std::move(result).error()));
  return result;
}

}  // namespace shoal
