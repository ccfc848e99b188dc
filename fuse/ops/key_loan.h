// Lends a process a client key that allows no more than the process can do through the mount
// (metaserver/sessions/key_loans.h).
#pragma once

#include <string>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

// Returns the text of a key file for `caller`. `directory` is a descriptor number in the caller's process; that
// directory becomes the key's root. Fails with kAccessDenied and the reason if no key may be lent. Call it on the
// mount's loop.
Task<Result<std::string>> LendKeyTo(MountFs& fs, client::Cred caller, int directory);

}  // namespace shoal::fuse
