#include "common/os/descriptors.h"

#include <sys/resource.h>

#include <algorithm>

namespace shoal {

size_t AllowDescriptors(size_t wanted) {
  constexpr size_t kAlways = 1024;  // Linux's default, assumed if getrlimit fails
  rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return kAlways;
  const rlim_t more = std::min<rlim_t>(wanted, limit.rlim_max);
  if (limit.rlim_cur < more) {
    rlimit raised{more, limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) limit.rlim_cur = more;
  }
  return limit.rlim_cur;
}

}  // namespace shoal
