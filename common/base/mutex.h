// A mutex whose use clang checks (-Wthread-safety, in tools/lint). That of libstdc++ lacks the annotations.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#ifdef __clang__
#define THREAD_SAFETY(attribute) __attribute__((attribute))
#else
#define THREAD_SAFETY(attribute)
#endif
#define SHOAL_GUARDED_BY(mutex) THREAD_SAFETY(guarded_by(mutex))
#define SHOAL_REQUIRES(mutex) THREAD_SAFETY(requires_capability(mutex))

namespace shoal {

// A std::mutex with thread-safety annotations. It can be unlocked only through a MutexLock.
class THREAD_SAFETY(capability("mutex")) Mutex {
 public:
  // Locks the mutex if it is free. After a success, the caller must hand it to a MutexLock with std::adopt_lock.
  [[nodiscard]] bool TryLock() THREAD_SAFETY(try_acquire_capability(true)) { return mutex_.try_lock(); }

 private:
  friend class MutexLock;
  std::mutex mutex_;
};

// A std::unique_lock for Mutex.
class THREAD_SAFETY(scoped_lockable) MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) THREAD_SAFETY(acquire_capability(mutex)) : lock_(mutex.mutex_) {}
  MutexLock(Mutex& mutex, std::adopt_lock_t) SHOAL_REQUIRES(mutex) : lock_(mutex.mutex_, std::adopt_lock) {}
  ~MutexLock() THREAD_SAFETY(release_capability()) {}

  void Unlock() THREAD_SAFETY(release_capability()) { lock_.unlock(); }
  void Lock() THREAD_SAFETY(acquire_capability()) { lock_.lock(); }

 private:
  friend class CondVar;
  std::unique_lock<std::mutex> lock_;
};

// A std::condition_variable for Mutex. A wait may end spuriously, so the caller tests its condition in a loop. The
// waits take no predicate, because clang can't see that a lambda runs with the mutex held.
class CondVar {
 public:
  using Clock = std::chrono::steady_clock;

  // Returns the deadline for a wait of `duration` that begins now.
  static Clock::time_point After(Clock::duration duration) { return Clock::now() + duration; }

  void Wait(MutexLock& lock) { changed_.wait(lock.lock_); }
  // Returns false if `deadline` has passed. The caller's condition may have become true all the same.
  bool WaitUntil(MutexLock& lock, Clock::time_point deadline) {
    return changed_.wait_until(lock.lock_, deadline) == std::cv_status::no_timeout;
  }
  void NotifyOne() { changed_.notify_one(); }
  void NotifyAll() { changed_.notify_all(); }

 private:
  std::condition_variable changed_;
};

}  // namespace shoal
