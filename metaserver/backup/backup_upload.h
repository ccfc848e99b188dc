// BackupUpload: sends one metadata backup to chunkservers.
#pragma once

#include <map>
#include <optional>

#include "common/base/ids.h"
#include "common/base/work_queue.h"
#include "common/proto/backup.pb.h"
#include "metaserver/backup/pinned_tables.h"
#include "metaserver/chunks/context.h"

namespace shoal::meta {

inline constexpr Duration kBackupCallTime = 30s;

// Sends a metadata backup to chunkservers straight from LevelDB's files, without a local copy. Runs on the namespace
// thread, and reads the files on `pool`.
class BackupUpload : ChunkContext {
 public:
  BackupUpload(const ChunkContext& context, Database& database, WorkQueue& pool)
      : ChunkContext(context), database_(database), pool_(pool) {}

  // Captures the database's current state as the backup's content, and verifies the LevelDB table files whose checksums
  // are not yet in `known`.
  Task<Status> Prepare(int64_t time_ns, PinnedTables::Checksums* known);
  const pb::OfferBackupRequest& offer() const { return offer_; }
  uint64_t highest_chunk() const { return highest_chunk_; }
  uint64_t sent_bytes() const { return sent_bytes_; }
  // Sends the backup's files that `server` lacks. On success, the server has verified and synced the backup. Calls may
  // run concurrently.
  Task<Status> SendTo(ServerId server);
  // Lets LevelDB delete the backup's tables again. Call it after Prepare, even if Prepare failed.
  Task<void> Close();

 private:
  Task<Status> OnPool(FunctionRef<Status()> job);
  Status MakeIndex(int64_t time_ns);
  Status ReadPiece(pb::WriteBackupRequest* piece) const;

  Database& database_;
  WorkQueue& pool_;
  std::optional<PinnedTables> pinned_;
  std::string index_;
  pb::OfferBackupRequest offer_;
  std::map<uint64_t, std::string> paths_;  // the paths of the LevelDB table files, by checksum
  TxnId logged_;
  uint64_t highest_chunk_ = 0, sent_bytes_ = 0;
};

}  // namespace shoal::meta
