// BackupStore: the backups of the metadata that this server keeps.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/disk.h"
#include "common/proto/backup.pb.h"

namespace shoal {

// Keeps one backup for each incarnation, in DIR/metadata/INCARNATION of a disk that it chooses. The files of the next
// one gather in DIR/metadata/incoming, and the new index takes the old one's place when all are durable. It knows files
// only by their sizes and checksums. backup.proto has the contracts. Owner: the Node. The calls block, and run on
// queue().
class BackupStore {
 public:
  BackupStore(const std::vector<std::unique_ptr<Disk>>& disks, std::string server_uuid)
      : disks_(disks), server_uuid_(std::move(server_uuid)) {}
  WorkQueue& queue() { return queue_; }

  // Also rereads the index and some of the tables that it has.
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
  Disk* receiving_ = nullptr;          // of the last offer, if that has missed files
  std::unique_ptr<DiskFile> partial_;  // stays open, so that its sync reports every failed write
  std::string scrubbed_;               // the table that was last reread
  std::set<std::string> damaged_;      // tables that stay until they are replaced
  WorkQueue queue_{"backups", 16, 1, Duration{0}};
};

}  // namespace shoal
