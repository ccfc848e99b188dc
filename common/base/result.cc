#include "common/base/result.h"

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace shoal {
namespace {

struct Row {
  ErrorCode code;
  const char* name;
  int errno_value;
  bool retryable;
};

constexpr Row kTable[] = {
    {ErrorCode::kOk, "OK", 0, false},
    {ErrorCode::kNotFound, "NOT_FOUND", ENOENT, false},
    {ErrorCode::kExists, "EXISTS", EEXIST, false},
    {ErrorCode::kNotDirectory, "NOT_DIRECTORY", ENOTDIR, false},
    {ErrorCode::kIsDirectory, "IS_DIRECTORY", EISDIR, false},
    {ErrorCode::kNotEmpty, "NOT_EMPTY", ENOTEMPTY, false},
    {ErrorCode::kAccessDenied, "ACCESS_DENIED", EACCES, false},
    {ErrorCode::kNotPermitted, "NOT_PERMITTED", EPERM, false},
    {ErrorCode::kInvalidArgument, "INVALID_ARGUMENT", EINVAL, false},
    {ErrorCode::kNameTooLong, "NAME_TOO_LONG", ENAMETOOLONG, false},
    {ErrorCode::kTooManyLinks, "TOO_MANY_LINKS", EMLINK, false},
    {ErrorCode::kCrossDevice, "CROSS_DEVICE", EXDEV, false},
    {ErrorCode::kNoData, "NO_DATA", ENODATA, false},
    {ErrorCode::kRange, "RANGE", ERANGE, false},
    {ErrorCode::kNoSpace, "NO_SPACE", ENOSPC, false},
    {ErrorCode::kFileTooBig, "FILE_TOO_BIG", EFBIG, false},
    {ErrorCode::kTooManySymlinks, "TOO_MANY_SYMLINKS", ELOOP, false},
    {ErrorCode::kReadOnly, "READ_ONLY", EROFS, false},
    {ErrorCode::kStale, "STALE", ESTALE, false},
    {ErrorCode::kNotSupported, "NOT_SUPPORTED", EOPNOTSUPP, false},
    {ErrorCode::kBusy, "BUSY", EBUSY, false},
    {ErrorCode::kInterrupted, "INTERRUPTED", EINTR, false},
    {ErrorCode::kDeadlock, "DEADLOCK", EDEADLK, false},
    {ErrorCode::kWouldBlock, "WOULD_BLOCK", EAGAIN, false},
    {ErrorCode::kBadHandle, "BAD_HANDLE", EBADF, false},
    {ErrorCode::kNoDevice, "NO_DEVICE", ENXIO, false},
    {ErrorCode::kListTooBig, "LIST_TOO_BIG", E2BIG, false},
    {ErrorCode::kQuota, "QUOTA_EXCEEDED", EDQUOT, false},
    {ErrorCode::kTextBusy, "TEXT_BUSY", ETXTBSY, false},
    {ErrorCode::kIo, "IO_ERROR", EIO, false},
    {ErrorCode::kCorrupt, "CORRUPT", EIO, false},
    {ErrorCode::kChecksumMismatch, "CHECKSUM_MISMATCH", EIO, true},
    {ErrorCode::kUnavailable, "UNAVAILABLE", EIO, true},
    {ErrorCode::kTimeout, "TIMEOUT", ETIMEDOUT, true},
    // Programs get these when the timeout is over. They would take EAGAIN for "no data yet", and keep a part of a file.
    {ErrorCode::kOverloaded, "OVERLOADED", ETIMEDOUT, true},
    {ErrorCode::kNotReady, "NOT_READY", ETIMEDOUT, true},
    {ErrorCode::kVersionMismatch, "VERSION_MISMATCH", EIO, false},
    {ErrorCode::kNoReplica, "NO_REPLICA", EIO, false},
    {ErrorCode::kLeaseLapsed, "LEASE_LAPSED", EIO, true},
    {ErrorCode::kWrongCluster, "WRONG_CLUSTER", EPERM, false},
    {ErrorCode::kAuthFailed, "AUTH_FAILED", EPERM, false},
    {ErrorCode::kSessionEnded, "SESSION_ENDED", EIO, false},
    {ErrorCode::kUnknownMethod, "UNKNOWN_METHOD", ENOSYS, false},
    {ErrorCode::kBadMessage, "BAD_MESSAGE", EBADMSG, false},
    {ErrorCode::kTooLarge, "TOO_LARGE", EMSGSIZE, false},
    {ErrorCode::kInternal, "INTERNAL", EIO, false},
    {ErrorCode::kCancelled, "CANCELLED", ECANCELED, false},
    {ErrorCode::kChainFailed, "CHAIN_FAILED", EIO, true},
    {ErrorCode::kNotEnoughServers, "NOT_ENOUGH_SERVERS", EIO, true},
    {ErrorCode::kOldIncarnation, "OLD_INCARNATION", ESTALE, false},
    {ErrorCode::kRestored, "RESTORED", ESTALE, false},
};

const Row* Find(ErrorCode code) {
  for (const Row& row : kTable) {
    if (row.code == code) return &row;
  }
  return nullptr;
}

}  // namespace

Error::Error() = default;
Error::Error(ErrorCode code) : code(code) {}
Error::Error(ErrorCode code, std::string message, ErrorReason reason)
    : code(code), message(std::move(message)), reason(reason) {}
Error::Error(const Error&) = default;
Error::Error(Error&&) noexcept = default;
Error& Error::operator=(const Error&) = default;
Error& Error::operator=(Error&&) noexcept = default;
Error::~Error() = default;

std::unexpected<Error> Fail(ErrorCode code, std::string_view message, ErrorReason reason) {
  return Fail(Error(code, std::string(message), reason));
}
std::unexpected<Error> Fail(const Error& error) { return std::unexpected<Error>(error); }
std::unexpected<Error> Fail(Error&& error) { return std::unexpected<Error>(std::move(error)); }

std::string_view ErrorName(ErrorCode code) {
  const Row* row = Find(code);
  return row ? row->name : "INTERNAL";
}

int ErrorErrno(ErrorCode code) {
  const Row* row = Find(code);
  return row ? row->errno_value : EIO;
}

bool IsRetryable(ErrorCode code) {
  const Row* row = Find(code);
  return row && row->retryable;
}

bool IsSentAgain(ErrorCode code) {
  switch (code) {
    case ErrorCode::kUnavailable:
    case ErrorCode::kTimeout:
    case ErrorCode::kOverloaded:
    case ErrorCode::kNotReady:
    case ErrorCode::kNotEnoughServers:
    case ErrorCode::kSessionEnded:
    case ErrorCode::kOldIncarnation: return true;
    default: return false;
  }
}

ErrorCode ErrorFromWire(uint32_t number) {
  auto code = static_cast<ErrorCode>(number);
  return Find(code) ? code : ErrorCode::kInternal;
}

// Of local system calls. Only what says something of the name or the request is taken from the table: what a disk or a
// file system says of itself must not look like a message of the wire (EBADMSG, ETIMEDOUT, EMSGSIZE) or an xattr that
// is not there (ENODATA). The block layer's are in blk_errors (block/blk-core.c): EOPNOTSUPP, ETIMEDOUT, ENOSPC,
// ENOLINK, EREMOTEIO, EBADE, ENODATA, EILSEQ, ENOMEM, EBUSY, EAGAIN, ENODEV, ETIME, EINVAL, EIO; ext4 and XFS add
// EBADMSG and EUCLEAN for what does not match its checksum or makes no sense.
ErrorCode ErrorFromErrno(int error) {
  switch (error) {
    case EAGAIN:
    case EMFILE:
    case ENFILE:
    case ENOBUFS:
    case ENOMEM: return ErrorCode::kOverloaded;  // passes, and says nothing of the file or the disk
    case EDQUOT: return ErrorCode::kNoSpace;
    case ENOSYS: return ErrorCode::kNotSupported;
    case ENODATA:
    case ENXIO:
    case ESTALE: return ErrorCode::kIo;
    default: break;
  }
  for (const Row& row : kTable) {
    if (row.errno_value == error && row.code < ErrorCode::kIo) return row.code;
  }
  return ErrorCode::kIo;
}

Error ErrnoError(int error, std::string_view what) {
  return Error{ErrorFromErrno(error), std::string(what) + ": " + std::strerror(error)};
}

std::string ToString(const Error& error) {
  std::string text(ErrorName(error.code));
  return error.message.empty() ? text : text + ": " + error.message;
}

void CheckFailed(const char* condition, const char* file, int line) {
  std::fprintf(stderr, "%s:%d: CHECK failed: %s\n", file, line, condition);
  std::fflush(stderr);
  std::abort();
}

}  // namespace shoal
