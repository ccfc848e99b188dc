// How often this process has asked the operating system for a sync of any kind (files.h).
#pragma once

#include "common/base/metrics.h"

namespace shoal {

inline Counter syncs_of_process;

}  // namespace shoal
