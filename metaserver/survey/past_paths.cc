#include "metaserver/survey/past_paths.h"

#include <fmt/format.h>

#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"
#include "metaserver/db/versioned.h"

namespace shoal::meta {
namespace {

constexpr size_t kBucketsForNames = 1'000'000;
constexpr int kLongestWayUp = 100'000;

}  // namespace

Result<ScannedRecord> PastPaths::ReadBytes(const Key& key) {
  ScannedRecord found{key, {}};
  const leveldb::Status read = db_->Get(Verified(state_), SliceOf(key), &found.value);
  if (read.ok() || read.IsNotFound()) return found;
  return Fail(ErrorCode::kIo, key.ToString() + ": " + read.ToString());
}

std::unique_ptr<leveldb::Iterator> PastPaths::From(const Key& first) {
  std::unique_ptr<leveldb::Iterator> it(db_->NewIterator(Verified(state_)));
  it->Seek(SliceOf(first));
  return it;
}

Status PastPaths::ForEach(const Key& prefix, FunctionRef<Status(const ScannedRecord&)> each) {
  const auto it = From(prefix);
  for (; it->Valid() && it->key().starts_with(SliceOf(prefix)); it->Next()) {
    TRY(each({Key::FromBytes(ViewOf(it->key())), it->value().ToString()}));
  }
  return it->status().ok() ? Status() : Fail(ErrorCode::kIo, "reading metadata: " + it->status().ToString());
}

Result<pb::InodeRecord> PastPaths::InodeIn(uint64_t snapshot, InodeId id) {
  TRY_ASSIGN(auto live, Read<pb::InodeRecord>(InodeKey(id)));
  if (snapshot == 0 || (live.mode() && live.since() <= snapshot)) return live;
  TRY_ASSIGN(const auto list, Read<pb::VersionList>(VersionsKey(InodeKey(id))));
  const auto* version = VersionIn(&list, snapshot);
  if (!version) return pb::InodeRecord();
  return Read<pb::InodeRecord>(PastKey(version->holder(), InodeKey(id)));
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
  auto add = [&](const ScannedRecord& record) -> Status {
    TRY_ASSIGN(const auto bucket, ParseScanned<pb::DentryBucket>(record));
    ++buckets_read_;
    if (snapshot && bucket.since() > snapshot) return {};
    for (const pb::DentryRecord& entry : bucket.entries()) names->try_emplace(entry.inode(), entry.name());
    return {};
  };
  TRY(ForEach(Key(KeyKind::kDentry, directory.value), add));
  if (snapshot == 0) return {};
  return ForEach(Key(KeyKind::kDentryVersions, directory.value), [&](const ScannedRecord& record) -> Status {
    TRY_ASSIGN(const auto list, ParseScanned<pb::VersionList>(record));
    const auto* version = VersionIn(&list, snapshot);
    buckets_read_ += !version;
    if (!version) return {};
    TRY_ASSIGN(const ScannedRecord past, ReadBytes(PastKey(version->holder(), LiveKey(record.key))));
    return add(past);
  });
}

}  // namespace shoal::meta
