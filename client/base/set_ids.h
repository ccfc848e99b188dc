// Decides whether a caller's write leaves a file's setuid and setgid bits set.
#pragma once

#include <linux/capability.h>

#include "client/base/attr.h"

namespace shoal::client {

inline bool MayKeepSetIds(const Cred& cred) {
  return cred.uid == 0 || (cred.privileges && (cred.privileges->capabilities >> CAP_FSETID & 1));
}

}  // namespace shoal::client
