// BackupSearch: finds and downloads the newest metadata backup on a cluster's chunkservers, when the metaserver's own
// data is lost.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "common/proto/backup.pb.h"
#include "metaserver/backup/format.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

// Searches chunkservers for metadata backups. It asks the chunkservers that the user names, any that connect to the
// metaserver's port on this machine, and any on the metaservers' machines. Then it asks all chunkservers listed in the
// backup that it found. Fails if it finds that a metaserver of the cluster is still running, since the metadata is then
// not lost. Lives on a command's stack; the calls block.
class BackupSearch {
 public:
  explicit BackupSearch(ClusterCommand& command) : command_(command) { loop_.Start(); }
  ~BackupSearch();

  // Looks for backups on `chunkservers` and on any other chunkservers that it discovers. If `disk` is not empty, also
  // looks in that local chunkserver data directory, which works without the cluster key.
  std::expected<void, Failure> Find(const std::string& disk, const std::vector<Address>& chunkservers);
  // Downloads the newest intact backup into the empty directory `into`, and verifies it. Returns the server or path
  // from which it came.
  std::expected<std::string, Failure> Fetch(const std::string& into);

  // Returns the highest incarnation number among the chunkservers that answered and the local `disk` given to Find.
  // That number rises each time the metadata is restored from a backup.
  uint32_t incarnation() const { return incarnation_; }
  std::vector<std::string> silent() const;  // names of the chunkservers listed in the backup that did not answer

 private:
  struct Copy {
    std::string name;
    meta::BackupHeader header;
    Channel* channel = nullptr;  // null if the backup is local; `name` is then its directory
    uint32_t disk = 0;
    bool damaged = false;
  };
  std::expected<void, Failure> Listen(std::vector<Address>* chunkservers);
  std::expected<void, Failure> AskAll(const std::vector<Address>& chunkservers);
  Task<void> AskEach(const std::vector<Address>* chunkservers);
  Task<void> Ask(Channel* channel);
  Copy* Newest();
  Result<std::string> Read(const Copy& copy, const meta::BackupTable* table, uint64_t offset);
  Status Download(const Copy& copy, const meta::BackupTable* table, const std::string& into);
  Status DownloadAll(const Copy& copy, const std::string& into);
  Result<std::vector<Address>> ReadServers(const std::string& backup);

  ClusterCommand& command_;
  EventLoop loop_{"search"};
  RpcContext context_;
  std::map<std::string, Channel> channels_;  // connections to chunkservers, by address
  std::deque<Copy> copies_;
  std::vector<std::string> unusable_;  // reasons why other backups can't be used, to be printed as warnings
  std::string cluster_;                // uuid of the cluster to restore; empty until one is chosen
  // Name of a chunkserver that still has a lease from a running metaserver, if one was found. The search then fails.
  std::string served_;
  uint32_t incarnation_ = 0;
  std::set<std::string> answered_;            // uuids of the chunkservers that have answered
  std::map<std::string, std::string> named_;  // the chunkservers listed in the backup: name by uuid
};

}  // namespace shoal::cli
