// BackupStore: the backups of the metadata that this server keeps.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/disk.h"
#include "common/proto/backup.pb.h"

namespace shoal {

// Stores backups of the metaserver's database: one per incarnation (a number that rises with each restore), in
// DIR/metadata/INCARNATION on one of the disks. A new backup's files are collected in DIR/metadata/incoming. Once all
// are durable, the new backup's index file replaces the old backup's. Files are identified only by size and checksum.
// See backup.proto for the contracts. Owned by the Node. The calls block, and must run on queue().
class BackupStore {
 public:
  BackupStore(const std::vector<std::unique_ptr<Disk>>& disks, std::string server_uuid)
      : disks_(disks), server_uuid_(std::move(server_uuid)) {}
  WorkQueue& queue() { return queue_; }

  // Returns the files of the offered backup that are missing here. If none is missing, makes it the current backup.
  // Also rereads the stored backup's index and some of its table files, to detect damage.
  Result<pb::OfferBackupResponse> Offer(const pb::OfferBackupRequest& offer);
  Result<pb::WriteBackupResponse> Write(const pb::WriteBackupRequest& piece);
  Result<pb::DropBackupResponse> Drop(const pb::DropBackupRequest& request);
  Result<pb::ListBackupsResponse> List(const pb::ListBackupsRequest& request);
  Result<pb::ReadBackupResponse> Read(const pb::ReadBackupRequest& request);

 private:
  std::vector<Disk*> DisksFor(uint32_t incarnation) const;
  Result<pb::OfferBackupResponse> OfferTo(Disk& disk, const pb::OfferBackupRequest& offer);
  void ScrubSome(Disk& disk, const pb::OfferBackupRequest& offer);
  Status DropExceptOn(const Disk* kept, uint32_t incarnation);

  const std::vector<std::unique_ptr<Disk>>& disks_;
  const std::string server_uuid_;
  Disk* receiving_ = nullptr;          // the disk that receives the files missing from the last offer, or null
  std::unique_ptr<DiskFile> partial_;  // the file being received; kept open so that its sync reports every failed write
  std::string scrubbed_;               // name of the LevelDB table file that ScrubSome last verified
  std::set<std::string> damaged_;      // names of corrupt table files, which are kept until replacements arrive
  WorkQueue queue_{"backups", 16, 1, Duration{0}};
};

}  // namespace shoal
