// Database: opens LevelDB as the metaserver uses it, or makes a new file system in it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/os/durable_mark.h"
#include "common/os/files.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/damage_watch.h"
#include "metaserver/db/meta_env.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/options.h"

namespace leveldb {
class Cache;
class DB;
}  // namespace leveldb

namespace shoal::meta {

// The open database, and the records that are read at the start. Owner: Core, or a member's disk; opened and closed on
// a plain thread, when nothing else uses it. While it is open no other process can open it.
class Database {
 public:
  // Errors name the directory and the next step: in use by another process, of another program, a newer format or
  // feature, damaged, with files missing. A new file system is made only where there was none.
  static Result<std::unique_ptr<Database>> Open(const MetaServerOptions& options);
  ~Database();

  // Reads those records again, while nothing is written. Refuses the same formats as Open.
  Status ReadHead();
  // Right after Open. Durable when it returns.
  Status SetHasStandbys(bool has_standbys);

  leveldb::DB* db() { return db_.get(); }
  LogTracker* log() { return &log_; }
  DamageWatch& damage() { return damage_; }
  DurableMark& mark() { return *mark_; }
  const pb::ClusterRecord& cluster() const { return cluster_; }
  const MetadataFormat& format() const { return *format_; }
  const pb::LifeRecord& life() const { return life_; }
  const pb::IdRanges& ids() const { return ids_; }
  const pb::CommitRecord& last() const { return last_; }

 private:
  explicit Database(const MetaServerOptions& options);
  Status OpenLevelDb(size_t write_buffer_bytes, bool create);
  Status CreateFileSystem(const MetaServerOptions& options);
  Result<bool> Empty();
  Status CheckMark(const MetaServerOptions& options) const;

  const std::string dir_;
  std::unique_ptr<DiskFile> lock_;
  LogTracker log_;
  DamageWatch damage_;
  std::unique_ptr<DurableMark> mark_;
  std::unique_ptr<leveldb::Cache> cache_;
  std::unique_ptr<leveldb::DB> db_;
  pb::ClusterRecord cluster_;
  std::optional<MetadataFormat> format_;  // none: there is no cluster record
  pb::LifeRecord life_;
  pb::IdRanges ids_;
  pb::CommitRecord last_;
};

}  // namespace shoal::meta
