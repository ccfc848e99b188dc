// How the library replaces functions of libc, and reaches the originals.
#pragma once

#include <dlfcn.h>
#include <sys/syscall.h>

#include <cerrno>
#include <cstdarg>

// Begins the definition of a function that replaces libc's `name`. Its symbol is `name`, but its C++ name is
// replaced_`name`, so that its signature need not match the system header's.
#define REPLACE(type, name, ...)                                                          \
  extern "C" [[gnu::visibility("default")]] type replaced_##name(__VA_ARGS__) asm(#name); \
  type replaced_##name(__VA_ARGS__)

// Exports the replacement of `original`, which must be defined in the same source file, under the symbol `name` too.
#define ALIAS(name, original)                            \
  extern "C" [[gnu::visibility("default"), gnu::nothrow, \
               gnu::alias(#original)]] decltype(replaced_##original) replaced_##name asm(#name)

// Evaluates to a pointer to libc's own function `name`, which this library has replaced.
#define ORIGINAL(name)                                          \
  ([] {                                                         \
    static void* found;                                         \
    if (!found) found = dlsym(RTLD_NEXT, #name);                \
    return reinterpret_cast<decltype(&replaced_##name)>(found); \
  }())

namespace shoal::sim {

inline long (*original_syscall)(long, ...);

// Makes a real system call, bypassing the simulation. Returns -1 and sets errno if it fails.
template <typename... Arguments>
long Kernel(long number, Arguments... arguments) {
  return original_syscall(number, (long)arguments...);
}

inline int Fail(int error) {
  errno = error;
  return -1;
}

}  // namespace shoal::sim
