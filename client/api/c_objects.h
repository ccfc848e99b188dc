// What the sources of the C interface share: its objects, and how errors reach the caller. No exception leaves it.
#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <initializer_list>
#include <memory>
#include <new>
#include <string>
#include <string_view>
#include <utility>

#include "client/include/shoal/file_system.h"
#include "client/include/shoal/shoal.h"

// Owner of each: the program, until it calls the function that ends it. Any thread, several at once, but for
// shoal_options.
struct shoal_options {
  shoal::ConnectOptions options;
  shoal::CacheOptions cache;
  std::optional<bool> flush_on_close, atime;
  bool connects = false;  // something was set that is of a connection
};

// `process`: whose object it is. Its connections and threads are not in a child of that process.
struct shoal_fs {
  std::unique_ptr<shoal::FileSystem> fs;
  std::string cluster;
  pid_t process;
};

// The same of an open file.
struct shoal_file {
  shoal::File file;
  pid_t process;
};

namespace shoal::c_api {

extern thread_local FsError last_error;  // what shoal_error() tells

// errno last: whatever allocates memory may change it.
inline int Report(const FsError& error) {
  last_error = error;
  errno = error.number;
  return -1;
}

inline int Report(int number, const char* code, const char* message) {
  return Report(FsError{number, code, message, false});
}

inline int Report(const FsStatus& status) { return status ? 0 : Report(status.error()); }

// Of a size, an offset or a count.
inline ssize_t ReportSize(const FsResult<uint64_t>& size) {
  return size ? static_cast<ssize_t>(*size) : Report(size.error());
}

inline int Refuse(const char* message) { return Report(EINVAL, "INVALID_ARGUMENT", message); }

// What `work` gives; `failed` if it throws.
template <typename T, typename Work>
T Catching(T failed, Work work) noexcept {
  try {
    return work();
  } catch (const std::bad_alloc&) {
    last_error.number = ENOMEM;
  } catch (...) {
    last_error.number = EIO;
  }
  last_error.code.clear();
  last_error.message.clear();
  errno = last_error.number;
  return failed;
}

// The same, if the object may be used here.
template <typename T, typename Object, typename Work>
T With(const Object* object, T failed, Work work) noexcept {
  return Catching(failed, [&]() -> T {
    if (!object) {
      Refuse("the object is NULL");
      return failed;
    }
    if (object->process != getpid()) {
      Report(ENOTCONN, "CANCELLED",
             "it belongs to the process that this one was forked from: connect anew after fork()");
      return failed;
    }
    return work();
  });
}

// The same, with arguments that must not be NULL.
template <typename T, typename Object, typename Work>
T With(const Object* object, T failed, std::initializer_list<const char*> texts, Work work) noexcept {
  return With(object, failed, [&]() -> T {
    for (const char* text : texts) {
      if (!text) return Refuse("an argument is NULL"), failed;
    }
    return work();
  });
}

// A text or list of the file system in a caller's buffer, as getxattr(2) does it.
inline ssize_t Store(std::string_view text, void* to, size_t size) {
  if (size == 0) return static_cast<ssize_t>(text.size());
  if (text.size() > size) return Report(ERANGE, "RANGE", "the buffer is too small");
  std::memcpy(to, text.data(), text.size());
  return static_cast<ssize_t>(text.size());
}

inline int64_t ToNs(FileTime time) { return time.time_since_epoch().count(); }
inline FileTime FromNs(int64_t ns) { return FileTime(std::chrono::nanoseconds(ns)); }
inline std::string_view OrEmpty(const char* text) { return text ? text : ""; }

// A later version may give these a meaning, which this one must not ignore.
template <typename Struct>
bool UsesReserved(const Struct& given) {
  return std::ranges::any_of(given.reserved, [](uint64_t word) { return word != 0; });
}

// A struct and its `texts`, for shoal_free.
template <typename Struct>
Struct* InOneBlock(Struct value, std::initializer_list<const char * Struct::*> texts) {
  size_t size = sizeof value;
  for (const auto text : texts) size += std::strlen(value.*text) + 1;
  void* const block = ::operator new(size);
  char* next = static_cast<char*>(block) + sizeof value;
  for (const auto text : texts) {
    const char* const original = std::exchange(value.*text, next);
    next = std::copy_n(original, std::strlen(original) + 1, next);
  }
  return new (block) Struct(value);
}

struct shoal_stat ToStat(const FileInfo& info);
// Fills `into`, or reports the error.
int StoreSpace(const FsResult<SpaceInfo>& space, struct shoal_statfs* into);

}  // namespace shoal::c_api
