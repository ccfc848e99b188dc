// Translates local disk errors into the errors that this server reports to others.
#pragma once

#include <utility>

#include "common/base/result.h"

namespace shoal {

// Returns the error to report for a failed disk call. A client would mistake a code such as kNotFound or kAccessDenied
// for the final answer to its request, and not try other replicas. So kExists becomes kCorrupt (only this replica is at
// fault), and the other such codes become kIo (the disk is at fault).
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
