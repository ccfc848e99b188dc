#include "common/os/file_error.h"

#include <cerrno>

namespace shoal {

Error FileError(int error, std::string_view what) {
  Error judged = ErrnoError(error, what);
  switch (judged.code) {
    case ErrorCode::kNoSpace:
    case ErrorCode::kOverloaded:
    case ErrorCode::kReadOnly: break;
    default: judged.code = error == EBADF || error == EFAULT ? ErrorCode::kInternal : ErrorCode::kIo; break;
  }
  return judged;
}

Error SyncError(int error, std::string_view what) { return Error{ErrorCode::kIo, ErrnoError(error, what).message}; }

}  // namespace shoal
