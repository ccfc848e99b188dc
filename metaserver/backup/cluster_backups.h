// ClusterBackups: keeps a recent backup of the metadata on three chunkservers (docs/internals/cluster-backups.md).
#pragma once

#include <map>
#include <set>

#include "common/base/clock.h"
#include "common/base/metrics.h"
#include "metaserver/backup/backup_upload.h"
#include "metaserver/db/backup_marks.h"
#include "metaserver/txn/driver.h"

namespace shoal::pb {
class ClusterBackupState;
}

namespace shoal::meta {

// Keeps metadata backups on chunkservers. Each round chooses the servers anew, updates their backups, and then deletes
// the backups on other servers. The metadata records only whether the feature is on; the chunkservers report which of
// them has a backup. Handles BACK_UP_TO_CLUSTER. Namespace thread; owner: ChunkService.
class ClusterBackups : ChunkContext {
 public:
  ClusterBackups(const ChunkContext& context, Metrics& metrics, Database& database, WorkQueue& pool,
                 BackupMarks& marks);
  void Register();
  void Tick();
  void Fill(pb::ClusterBackupState* out) const;
  // Describes a backup on a chunkserver that is newer than the one from which the metadata was last restored. Returns
  // "" if none is known.
  std::string NewerThanRestored() const;

 private:
  using Servers = std::set<ServerId>;
  // What is known about one chunkserver and the metadata backups that it stores.
  struct Keeper {
    uint64_t start_id = 0;
    bool surveyed = false;  // it was asked for its backups
    // The incarnations (restore counts) of the metadata for which it may have backup files.
    std::set<uint32_t> incarnations;
    // A backup on this server with changes that the last metadata restore lost, if any.
    std::optional<BackupHeader> newer;
  };

  Task<Result<TxnId>> BackUpNow(CallInfo info, const pb::BackUpToClusterRequest& request,
                                pb::BackUpToClusterResponse& response);
  bool IsHere(ServerId server) const;
  bool NeedsAnother() const;
  bool IsOffEverywhere() const;
  Servers Choose(Servers chosen, const Servers& failed) const;
  uint64_t Bytes() const;

  Task<void> Round();
  Task<void> Survey(ServerId server, uint64_t start_id);
  Task<Status> BackUp(Servers* failed);
  Task<bool> IsIntact();
  Task<Status> Distribute(BackupUpload* upload, Servers* failed);
  Task<void> Send(BackupUpload* upload, ServerId server, Status* sent);
  Task<void> DropOutdated(Servers spared);
  void Note(const Status& made);

  Database& database_;
  WorkQueue& pool_;
  BackupMarks& marks_;
  const Duration every_;  // the interval between backups; 0 turns them off
  const uint32_t incarnation_;
  const uint64_t restored_txn_;
  const std::string machine_;
  Gauge& current_gauge_;
  Counter& sent_bytes_;

  SteadyTime current_at_ = Now();  // time of the last fully successful backup, or of the start
  std::map<ServerId, Keeper> keepers_;
  PinnedTables::Checksums checksums_;
  // The newest backup: the servers that have it, its list of files, and its last transaction. The list of files is
  // unknown after a restart.
  Servers holders_;
  pb::OfferBackupRequest offer_;
  TxnId txn_;

  bool running_ = false;
  uint64_t rounds_ = 0, seen_changes_ = 0;
  size_t seen_removed_ = 0;  // the number of removed servers at the last Tick; a change triggers a backup
  SteadyTime next_;
  Duration retry_{};
  Status outcome_;         // the result of the last backup attempt
  std::string shortfall_;  // the error that left the newest backup with fewer than kBackupCopies copies, or ""
};

}  // namespace shoal::meta
