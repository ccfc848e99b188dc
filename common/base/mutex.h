// A mutex whose use clang checks (-Wthread-safety, in tools/lint). That of libstdc++ lacks the annotations.
#pragma once

#include <mutex>

#ifdef __clang__
#define THREAD_SAFETY(attribute) __attribute__((attribute))
#else
#define THREAD_SAFETY(attribute)
#endif
#define SHOAL_GUARDED_BY(mutex) THREAD_SAFETY(guarded_by(mutex))
#define SHOAL_REQUIRES(mutex) THREAD_SAFETY(requires_capability(mutex))

namespace shoal {

// A std::mutex with thread-safety annotations. It can be locked only through a MutexLock.
class THREAD_SAFETY(capability("mutex")) Mutex {
  friend class MutexLock;
  std::mutex mutex_;
};

// A std::lock_guard for Mutex.
class THREAD_SAFETY(scoped_lockable) MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) THREAD_SAFETY(acquire_capability(mutex)) : lock_(mutex.mutex_) {}
  ~MutexLock() THREAD_SAFETY(release_capability()) {}

 private:
  std::lock_guard<std::mutex> lock_;
};

}  // namespace shoal
