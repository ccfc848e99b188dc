// The present permissions that a reader of snapshots or the trash must pass, besides those of then (gates.h). So a
// chmod, or a move to a private place, also closes the old versions.
//
// A removed inode keeps its last permissions. Whatever has its name now counts too, since editors save by replacing a
// file. A user passes an inode that it owns now, as it could change the mode, and the stand-in of one that it owned.
#pragma once

#include <string>
#include <vector>

#include "metaserver/txn/view.h"

namespace shoal::meta {

class Driver;

// All functions here run inside a metadata operation. `access` has the bits of permission.h; with 0, the caller need
// only reach the inode. They fail with kAccessDenied.

// Checks the caller's access to the live inode `id`, and its way there from the root, or from the top of its key or
// mount. The view must read the live tree.
Status CheckLiveRights(View& view, const pb::Caller& caller, InodeId id, uint32_t access);

// Checks the stand-ins of a removed inode, or one in the trash, that was called `name` in `directory`. That directory
// may be in the trash too. The view must read the live tree.
Status CheckStandIns(View& view, const pb::Caller& caller, InodeId directory, const std::string& name,
                     const pb::InodeRecord& inode, uint32_t access);

// Checks the present rights for inode `id` of the snapshot that `view` reads. Passes if the view reads the live tree.
Status CheckRightsSinceSnapshot(Driver& driver, Store& store, View& view, const pb::Caller& caller, InodeId id,
                                uint32_t access);
// Returns Attr.rights_changed for the record `then` of the snapshot that `view` reads.
Result<bool> HaveRightsChanged(View& view, InodeId id, const pb::InodeRecord& then);

}  // namespace shoal::meta
