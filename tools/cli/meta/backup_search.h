// BackupSearch: finds and fetches the newest backup that a cluster's chunkservers keep, without any metadata.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "common/proto/backup.pb.h"
#include "metaserver/backup/format.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {

// It asks the chunkservers that are named, those that come to the metaserver's port on this machine, those on the
// metaservers' machines, and then all that the backup itself names. It refuses if it meets a metaserver, or a
// chunkserver that one is serving. On a command's stack; the calls block.
class BackupSearch {
 public:
  explicit BackupSearch(ClusterCommand& command) : command_(command) { loop_.Start(); }
  ~BackupSearch();

  // `disk`: a chunkserver's data directory, or empty. With one, no key is needed.
  std::expected<void, Failure> Find(const std::string& disk, const std::vector<Address>& chunkservers);
  // Makes the empty directory a verified copy of the newest backup that is whole. Gives where that came from.
  std::expected<std::string, Failure> Fetch(const std::string& into);

  uint32_t incarnation() const { return incarnation_; }  // the highest that anybody knows
  std::vector<std::string> silent() const;               // the backup's chunkservers that did not answer

 private:
  struct Copy {
    std::string name;
    meta::BackupHeader header;
    Channel* channel = nullptr;  // null: `name` is a local directory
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
  std::map<std::string, Channel> channels_;  // by address
  std::deque<Copy> copies_;
  std::vector<std::string> unusable_;  // why, of others
  std::string cluster_;                // that the operator has pointed to; empty: the only one
  std::string served_;                 // a chunkserver that has a metaserver
  uint32_t incarnation_ = 0;
  std::set<std::string> answered_;            // UUIDs
  std::map<std::string, std::string> named_;  // by the backup: names by UUID
};

}  // namespace shoal::cli
