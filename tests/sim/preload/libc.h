// How the library replaces functions of libc, and reaches the originals.
#pragma once

#include <dlfcn.h>
#include <sys/syscall.h>

#include <cerrno>
#include <cstdarg>

// Begins the definition of libc's `name`. The C++ name differs, so that it need not match the system's declaration.
#define REPLACE(type, name, ...)                                                          \
  extern "C" [[gnu::visibility("default")]] type replaced_##name(__VA_ARGS__) asm(#name); \
  type replaced_##name(__VA_ARGS__)

// Exports a replacement of the same file under a second name.
#define ALIAS(name, original)                            \
  extern "C" [[gnu::visibility("default"), gnu::nothrow, \
               gnu::alias(#original)]] decltype(replaced_##original) replaced_##name asm(#name)

// The function that a replacement hides.
#define ORIGINAL(name)                                          \
  ([] {                                                         \
    static void* found;                                         \
    if (!found) found = dlsym(RTLD_NEXT, #name);                \
    return reinterpret_cast<decltype(&replaced_##name)>(found); \
  }())

namespace shoal::sim {

inline long (*original_syscall)(long, ...);

// A real system call. Returns -1 and sets errno if it fails.
template <typename... Arguments>
long Kernel(long number, Arguments... arguments) {
  return original_syscall(number, (long)arguments...);
}

inline int Fail(int error) {
  errno = error;
  return -1;
}

}  // namespace shoal::sim
