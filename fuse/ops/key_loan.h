// Lends a process a key for no more than it can do through the mount (metaserver/sessions/key_loans.h).
#pragma once

#include <string>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

// `directory`: a descriptor of the caller's, which becomes the key's root. Gives the text of a key file. kAccessDenied
// says why there is none. On the mount's loop.
Task<Result<std::string>> LendKeyTo(MountFs& fs, client::Cred caller, int directory);

}  // namespace shoal::fuse
