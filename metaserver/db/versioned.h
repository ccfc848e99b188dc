// Generic access to the four kinds of records that snapshots preserve: inodes, directory buckets, xattrs and extents.
#pragma once

#include <algorithm>

#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"

namespace shoal::meta {

// Calls `function` with a null pointer of the record type that is stored under keys of kind `versioned`, so that a
// generic lambda can deduce that type.
template <typename Function>
decltype(auto) WithRecordType(KeyKind versioned, Function function) {
  switch (versioned) {
    case KeyKind::kInode: return function(static_cast<pb::InodeRecord*>(nullptr));
    case KeyKind::kDentry: return function(static_cast<pb::DentryBucket*>(nullptr));
    case KeyKind::kXattrs: return function(static_cast<pb::XattrsRecord*>(nullptr));
    default: return function(static_cast<pb::ExtentRecord*>(nullptr));
  }
}

inline uint64_t SinceOf(KeyKind versioned, const google::protobuf::MessageLite& record) {
  return WithRecordType(versioned, [&]<typename T>(T*) { return static_cast<const T&>(record).since(); });
}

// Returns the old version in `list` that `snapshot` sees, or null if there is none. `list` may be null.
inline const pb::VersionList::Version* VersionIn(const pb::VersionList* list, uint64_t snapshot) {
  if (!list) return nullptr;
  const auto found = std::partition_point(list->versions().begin(), list->versions().end(),
                                          [=](const auto& version) { return version.holder() < snapshot; });
  return found != list->versions().end() && found->since() <= snapshot ? &*found : nullptr;
}

}  // namespace shoal::meta
