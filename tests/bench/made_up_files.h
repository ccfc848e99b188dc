// Writes synthetic ("made-up") files straight into a new metaserver database, for benchmarks that need millions.
#pragma once

#include <fmt/format.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>

#include "common/base/clock.h"
#include "common/cluster/name_hash.h"
#include "metaserver/db/database.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/put_record.h"
#include "metaserver/db/slice.h"
#include "tests/bench/made_up_layout.h"

namespace shoal::meta {

// Computes the inode numbers, names and database keys of `count` synthetic files. They are in directories of 1,000
// files each, directly below the root.
struct MadeUpFiles {
  static constexpr uint64_t kPerDirectory = MadeUpLayout::kPerDirectory;
  static constexpr uint32_t kFirstOwner = 100'000;
  uint64_t count = 0;
  uint64_t hash_seed = 0;
  uint32_t hash_bits = MetaServerOptions().dentry_hash_bits;

  uint64_t directories() const { return (count + kPerDirectory - 1) / kPerDirectory; }
  static InodeId IdOf(uint64_t number) { return InodeId(uint64_t{1} << 48 | (2 + number)); }
  static InodeId DirectoryOf(uint64_t file) { return IdOf(file / kPerDirectory); }
  InodeId InodeOf(uint64_t file) const { return IdOf(directories() + file); }
  static std::string NameOf(uint64_t file) { return MadeUpLayout::FileName(file); }
  uint64_t Bucket(std::string_view name) const { return FirstCookieOf(name, hash_seed, hash_bits); }
  Key KeyOf(uint64_t file) const { return DentryKey(DirectoryOf(file), Bucket(NameOf(file))); }
};

// Writes the records of the synthetic files into a metaserver's database. It writes them in key order, so that LevelDB
// has nothing to merge. Aborts on errors.
class MadeUpWriter {
 public:
  MadeUpWriter(Database& database, const MadeUpLayout& layout, uint32_t owners)
      : database_(database), layout_(layout), owners_(owners), files_{layout.files, database.cluster().hash_seed()} {}

  MadeUpFiles Run() {
    PutCounters();
    PutInodes();
    PutNames();
    if (layout_.servers > 0) {
      PutChunks();
      PutServers();
    }
    Flush();
    // CompactRange empties LevelDB's write-ahead log. The batches written above have no transaction numbers, so a
    // metaserver that found them in the log would report corruption.
    const Key commit = CommitKey();
    const leveldb::Slice first = SliceOf(commit);
    database_.db()->CompactRange(&first, &first);
    return files_;
  }

 private:
  static constexpr size_t kBatchBytes = 1 << 20;

  void Put(const Key& key, const google::protobuf::MessageLite& record) {
    PutRecord(&batch_, key, record);
    if (batch_.ApproximateSize() >= kBatchBytes) Flush();
  }

  void Flush() {
    CHECK(database_.db()->Write({}, &batch_).ok());
    batch_.Clear();
  }

  void PutCounters() {
    const uint64_t inodes = 1 + files_.directories() + files_.count;
    pb::CommitRecord last = database_.last();
    pb::IdRanges ids = database_.ids();
    last.set_inodes(static_cast<int64_t>(inodes));
    ids.set_inode(1 + inodes);
    if (layout_.servers > 0) {
      last.set_chunks(static_cast<int64_t>(files_.count));
      last.set_file_bytes(static_cast<int64_t>(files_.count * MadeUpLayout::kFileBytes));
      ids.set_chunk(1 + files_.count);
      ids.set_instance(1 + files_.count * MadeUpLayout::kCopies);
      ids.set_server(1 + layout_.servers);
    }
    Put(CommitKey(), last);
    Put(IdRangesKey(), ids);
  }

  pb::InodeRecord Inode(uint32_t mode, InodeId parent) const {
    pb::InodeRecord inode;
    inode.set_mode(mode);
    inode.set_nlink(S_ISDIR(mode) ? 2 : 1);
    for (auto set : {&pb::InodeRecord::set_atime_ns, &pb::InodeRecord::set_mtime_ns, &pb::InodeRecord::set_ctime_ns,
                     &pb::InodeRecord::set_btime_ns})
      (inode.*set)(WallClock());
    inode.set_change(1);
    inode.set_copies(layout_.servers > 0 ? MadeUpLayout::kCopies : 1);
    inode.set_parent(parent.value);
    if (S_ISDIR(mode)) {
      inode.set_size(kBlockSize);
    } else if (layout_.servers > 0) {
      inode.set_size(MadeUpLayout::kFileBytes);
      inode.set_extents(1);
      inode.set_written_chunks(1);
      inode.set_counted_chunks(1);
      inode.set_blocks(1);
    }
    return inode;
  }

  void PutInodes() {
    pb::InodeRecord root = Inode(S_IFDIR | 0755, kRootInode);
    root.set_entries(files_.directories());
    root.set_nlink(static_cast<uint32_t>(2 + files_.directories()));
    Put(InodeKey(kRootInode), root);
    for (uint64_t first = 0; first < files_.count; first += MadeUpFiles::kPerDirectory) {
      pb::InodeRecord directory = Inode(S_IFDIR | 0755, kRootInode);
      directory.set_entries(std::min(MadeUpFiles::kPerDirectory, files_.count - first));
      Put(InodeKey(MadeUpFiles::DirectoryOf(first)), directory);
    }
    for (uint64_t file = 0; file < files_.count; ++file) {
      pb::InodeRecord inode = Inode(S_IFREG | 0644, MadeUpFiles::DirectoryOf(file));
      if (owners_ > 0) inode.set_uid(MadeUpFiles::kFirstOwner + static_cast<uint32_t>(file % owners_));
      inode.set_gid(inode.uid());
      Put(InodeKey(files_.InodeOf(file)), inode);
    }
  }

  void PutNames() {
    std::map<uint64_t, pb::DentryBucket> buckets;
    auto add = [&](const std::string& name, InodeId id, uint32_t type) {
      pb::DentryBucket& bucket = buckets[files_.Bucket(name)];
      pb::DentryRecord* entry = bucket.add_entries();
      entry->set_collision(bucket.entries_size() - 1);
      entry->set_name(name);
      entry->set_inode(id.value);
      entry->set_type(type);
    };
    auto put_directory = [&](InodeId directory) {
      for (const auto& [hash, bucket] : std::exchange(buckets, {})) Put(DentryKey(directory, hash), bucket);
    };
    for (uint64_t first = 0; first < files_.count; first += MadeUpFiles::kPerDirectory)
      add(MadeUpLayout::DirectoryName(first), MadeUpFiles::DirectoryOf(first), S_IFDIR);
    put_directory(kRootInode);
    for (uint64_t file = 0; file < files_.count; ++file) {
      add(MadeUpFiles::NameOf(file), files_.InodeOf(file), S_IFREG);
      if ((file + 1) % MadeUpFiles::kPerDirectory == 0 || file + 1 == files_.count)
        put_directory(MadeUpFiles::DirectoryOf(file));
    }
  }

  void PutChunks() {
    pb::ExtentRecord extent;
    for (uint64_t file = 0; file < files_.count; ++file) {
      extent.set_chunk(MadeUpLayout::ChunkOf(file).value);
      Put(ExtentKey(files_.InodeOf(file), 0), extent);
    }
    pb::ChunkRecord chunk;
    chunk.set_version(1);
    chunk.set_copies(MadeUpLayout::kCopies);
    chunk.set_written(true);
    chunk.set_blocks(1);
    for (uint64_t file = 0; file < files_.count; ++file) {
      chunk.set_inode(files_.InodeOf(file).value);
      chunk.set_created_ns(WallClock());
      chunk.clear_replicas();
      for (uint32_t copy = 0; copy < MadeUpLayout::kCopies; ++copy) {
        pb::ReplicaRecord* replica = chunk.add_replicas();
        replica->set_server(1 + layout_.ServerOf(file, copy));
        replica->set_instance(MadeUpLayout::InstanceOf(file, copy).value);
      }
      Put(ChunkKey(MadeUpLayout::ChunkOf(file)), chunk);
    }
  }

  void PutServers() {
    pb::ByServerRecord by_server;
    by_server.set_version(1);
    for (uint32_t server = 0; server < layout_.servers; ++server) {
      for (uint64_t stripe = 0; stripe < layout_.stripes(); ++stripe) {
        for (uint32_t copy = 0; copy < MadeUpLayout::kCopies; ++copy) {
          const uint64_t file = layout_.FileOf(server, stripe, copy);
          by_server.set_instance(MadeUpLayout::InstanceOf(file, copy).value);
          Put(ByServerKey(ServerId(1 + server), MadeUpLayout::ChunkOf(file)), by_server);
        }
      }
    }
    for (uint32_t server = 0; server < layout_.servers; ++server) {
      pb::ServerRecord record;
      record.set_uuid(MadeUpLayout::ServerName(server));
      record.set_name(record.uuid());
      record.set_host(record.uuid());
      record.set_host_given(true);
      record.set_rack(MadeUpLayout::RackName(server));
      record.set_registered_ns(WallClock());
      record.set_last_seen_ns(WallClock());
      Put(ServerKey(ServerId(1 + server)), record);
    }
  }

  Database& database_;
  const MadeUpLayout layout_;
  const uint32_t owners_;
  const MadeUpFiles files_;
  leveldb::WriteBatch batch_;
};

// Writes `count` synthetic files into `database`, which must be new. If `servers` is not 0, each file gets a chunk,
// placed as MadeUpLayout says. If `owners` is not 0, the files belong round-robin to that many users, starting at uid
// kFirstOwner, and each gid equals the uid.
inline MadeUpFiles MakeUpFiles(Database& database, uint64_t count, uint32_t servers = 0, uint32_t owners = 0) {
  return MadeUpWriter(database, {.files = count, .servers = servers}, owners).Run();
}

}  // namespace shoal::meta
