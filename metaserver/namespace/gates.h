// Gates: the permissions on the way to a snapshot or a removed name, as they were then. What was private stays so when
// its directory is moved to a public place, or one above it is opened.
#pragma once

#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {

using Gates = google::protobuf::RepeatedPtrField<pb::Gate>;

// But for the first two, all are parts of operations.

// Whether PassesGates is true without a look at the tree.
bool IsOpenTo(const pb::Caller& caller, const Gates& gates);

// Adds one directory, unless it keeps out nobody whom the others let pass.
void AddGate(InodeId id, const pb::InodeRecord& directory, uint32_t access, Gates* gates);

// Adds `directory`, in which a user needs `access`, and those above it up to `top`. Those that keep nobody out only
// mark the way, with no `access`.
Status AddGates(View& view, InodeId directory, uint32_t access, InodeId top, Gates* gates);

// The view reads the live tree, in which `directory` is what the gates led to. A gate does not count if the caller has
// entered below it: it was above the key's root, or it is closed and the way from it is as it was, as for a mount of a
// subdirectory.
Result<bool> PassesGates(View& view, const pb::Caller& caller, const Gates& gates, InodeId directory);

// Whether the caller could have reached a directory of a snapshot when that was taken. The view reads the snapshot.
Result<bool> CouldReach(View& view, const pb::Caller& caller, InodeId directory);

}  // namespace shoal::meta
