// Empty files that are written straight into a new database, for benchmarks that need millions.
#pragma once

#include <fmt/format.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "metaserver/db/database.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/put_record.h"
#include "metaserver/namespace/dentry.h"

namespace shoal::meta {

// So many files, in directories below the root. A plain value.
struct MadeUpFiles {
  static constexpr uint64_t kPerDirectory = 1000;
  uint64_t count = 0;
  uint64_t hash_seed = 0;
  uint32_t hash_bits = MetaServerOptions().dentry_hash_bits;

  uint64_t directories() const { return (count + kPerDirectory - 1) / kPerDirectory; }
  static InodeId IdOf(uint64_t number) { return InodeId(uint64_t{1} << 48 | (2 + number)); }
  static InodeId DirectoryOf(uint64_t file) { return IdOf(file / kPerDirectory); }
  static std::string NameOf(uint64_t file) { return fmt::format("document-{:07}.txt", file); }
  uint64_t Bucket(std::string_view name) const { return BucketOf(hash_seed, hash_bits, name); }
  Key KeyOf(uint64_t file) const { return DentryKey(DirectoryOf(file), Bucket(NameOf(file))); }
};

namespace made_up {

inline pb::InodeRecord Inode(uint32_t mode, InodeId parent) {
  pb::InodeRecord inode;
  inode.set_mode(mode);
  inode.set_nlink(S_ISDIR(mode) ? 2 : 1);
  if (S_ISDIR(mode)) inode.set_size(kBlockSize);
  for (auto set : {&pb::InodeRecord::set_atime_ns, &pb::InodeRecord::set_mtime_ns, &pb::InodeRecord::set_ctime_ns,
                   &pb::InodeRecord::set_btime_ns})
    (inode.*set)(WallClock());
  inode.set_change(1);
  inode.set_copies(1);
  inode.set_parent(parent.value);
  return inode;
}

inline void Name(leveldb::WriteBatch* batch, const MadeUpFiles& files, const std::string& name, InodeId id,
                 const pb::InodeRecord& inode) {
  PutRecord(batch, InodeKey(id), inode);
  pb::DentryBucket bucket;
  auto* entry = bucket.add_entries();
  entry->set_name(name);
  entry->set_inode(id.value);
  entry->set_type(inode.mode() & S_IFMT);
  PutRecord(batch, DentryKey(InodeId(inode.parent()), files.Bucket(name)), bucket);
}

}  // namespace made_up

// `database` is new. Aborts on errors.
inline MadeUpFiles MakeUpFiles(Database& database, uint64_t count) {
  const MadeUpFiles files{count, database.cluster().hash_seed()};
  const uint64_t directories = files.directories(), inodes = 1 + directories + count;
  leveldb::WriteBatch batch;
  for (uint64_t first = 0; first < count; first += MadeUpFiles::kPerDirectory) {
    const uint64_t end = std::min(count, first + MadeUpFiles::kPerDirectory);
    const InodeId home = MadeUpFiles::DirectoryOf(first);
    pb::InodeRecord directory = made_up::Inode(S_IFDIR | 0755, kRootInode);
    directory.set_entries(end - first);
    made_up::Name(&batch, files, fmt::format("from-{}", first), home, directory);
    for (uint64_t i = first; i < end; ++i) {
      made_up::Name(&batch, files, MadeUpFiles::NameOf(i), MadeUpFiles::IdOf(directories + i),
                    made_up::Inode(S_IFREG | 0644, home));
    }
    CHECK(database.db()->Write({}, &batch).ok());
    batch.Clear();
  }
  pb::InodeRecord root = made_up::Inode(S_IFDIR | 0755, kRootInode);
  root.set_entries(directories);
  root.set_nlink(static_cast<uint32_t>(2 + directories));
  PutRecord(&batch, InodeKey(kRootInode), root);
  pb::IdRanges ids = database.ids();
  ids.set_inode(1 + inodes);
  PutRecord(&batch, IdRangesKey(), ids);
  pb::CommitRecord last = database.last();
  last.set_inodes(static_cast<int64_t>(inodes));
  PutRecord(&batch, CommitKey(), last);
  CHECK(database.db()->Write({}, &batch).ok());
  database.db()->CompactRange(nullptr, nullptr);
  return files;
}

}  // namespace shoal::meta
