#include "metaserver/survey/past_paths.h"

#include <fmt/format.h>

#include "metaserver/db/cursor.h"
#include "metaserver/db/versioned.h"

namespace shoal::meta {
namespace {

constexpr size_t kBucketsForNames = 1'000'000;
constexpr int kLongestWayUp = 100'000;

}  // namespace

Result<pb::InodeRecord> PastPaths::InodeIn(uint64_t snapshot, InodeId id) {
  TRY_ASSIGN(auto live, reader_.Read<pb::InodeRecord>(InodeKey(id)));
  if (snapshot == 0 || (live.mode() && live.since() <= snapshot)) return live;
  TRY_ASSIGN(const auto list, reader_.Read<pb::VersionList>(VersionsKey(InodeKey(id))));
  const auto* version = VersionIn(&list, snapshot);
  if (!version) return pb::InodeRecord();
  return reader_.Read<pb::InodeRecord>(PastKey(version->holder(), InodeKey(id)));
}

Result<bool> PastPaths::IsBelow(uint64_t snapshot, InodeId id, InodeId top) {
  for (int depth = 0; id && id != top && id != kRootInode && depth < kLongestWayUp; ++depth) {
    TRY_ASSIGN(const auto inode, InodeIn(snapshot, id));
    id = InodeId(inode.parent());
  }
  return id == top;
}

Result<std::string> PastPaths::PathBelow(uint64_t snapshot, InodeId id, InodeId top) {
  std::string path;
  while (id != top) {
    TRY_ASSIGN(const auto inode, InodeIn(snapshot, id));
    const InodeId parent(inode.parent());
    std::string name = inode.trash().name();
    if (name.empty() && buckets_read_ < kBucketsForNames && !names_.contains({snapshot, parent})) {
      Names* names = &names_[{snapshot, parent}];
      TRY(ReadNames(snapshot, parent, names));
    }
    if (const auto known = names_.find({snapshot, parent}); name.empty() && known != names_.end())
      name = known->second[id.value];
    path.insert(0, name.empty() ? fmt::format("/(inode {:#x})", id.value) : "/" + name);
    id = parent;
  }
  return path;
}

Status PastPaths::ReadNames(uint64_t snapshot, InodeId directory, Names* names) {
  auto add = [&](const Key&, const pb::DentryBucket& bucket) -> Status {
    ++buckets_read_;
    if (snapshot && bucket.since() > snapshot) return {};
    for (const pb::DentryRecord& entry : bucket.entries()) names->try_emplace(entry.inode(), entry.name());
    return {};
  };
  TRY(ForEachRecord<pb::DentryBucket>(reader_, Key(KeyKind::kDentry, directory.value), add));
  if (snapshot == 0) return {};
  auto add_past = [&](const Key& key, const pb::VersionList& list) -> Status {
    const auto* version = VersionIn(&list, snapshot);
    buckets_read_ += !version;
    if (!version) return {};
    TRY_ASSIGN(const auto past, reader_.Read<pb::DentryBucket>(PastKey(version->holder(), LiveKey(key))));
    return add(key, past);
  };
  return ForEachRecord<pb::VersionList>(reader_, Key(KeyKind::kDentryVersions, directory.value), add_past);
}

}  // namespace shoal::meta
