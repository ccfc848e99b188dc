// Guard: sees to it that a metaserver serves the file system that it has served before, and no other.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <thread>

#include "metaserver/server/founding.h"
#include "metaserver/server/inquiry.h"
#include "metaserver/server/mark.h"

namespace shoal::meta {

class Roles;

// An empty data directory looks the same at the first start and when its disk is not mounted. So with one, a metaserver
// joins the others if there are any, and makes a file system only if nothing tells of an earlier one, or if an operator
// has asked for it. One that nobody has asked for is unconfirmed until it has a file: it stops serving when a member of
// another cluster comes with its key (docs/internals/restart.md).
//
// Owner: MetaServer; what is given to the constructor outlives it. Called on a plain thread, in this order.
class Guard {
 public:
  Guard(EventLoop& loop, MetaServerOptions& options, RpcContext& rpc, Roles& roles,
        std::function<void(const Error&)> fatal);
  ~Guard();  // Stop

  // Before the directory is opened: sets `join` and `may_create` of the options, or says why nothing is served.
  Status Prepare();
  // When the directory is open or about to join, and before anybody can connect.
  Status Opened();
  // An error of the start, with the ways out if it was to join with an empty directory.
  Error Explain(Error error) const;
  // From now on it keeps the mark up to date. `fatal` is called if the file system is contested or was restored
  // elsewhere, or if its directory goes.
  void Watch();
  void Stop();

  // On the loop, for each connection that was admitted.
  void Connected(const std::shared_ptr<Connection>& connection);

 private:
  // guard.cc
  Status PrepareWithState();
  Status PrepareEmpty(const std::vector<std::string>& names);
  Status Join(const Findings& findings);
  std::string Evidence(const std::vector<std::string>& names, const Findings& findings) const;
  Status ExpectMarked(const std::string& cluster) const;
  Status ExpectAlone(const std::string& cluster, const Findings& findings) const;
  std::vector<Address> Members() const;
  std::string HowToGetBack() const;
  std::string WaysOut() const;
  Error OldIncarnation(const std::string& who, uint32_t newer) const;
  Error OldCopy(const std::string& why) const;
  static bool Supersedes(const Neighbour& other, const std::string& cluster, uint32_t incarnation);
  Error Contested(const std::string& why) const;

  // guard_watch.cc
  Status Admit(const Visitor& visitor);  // on the loop
  bool IsUnexpectedMember(pb::Role role, const std::string& cluster) const;
  std::set<std::string> HostsToAsk();
  void Refresh();
  Status ExpectDirectory();
  Status ExpectNoPrimary();
  Status ExpectNewestIncarnation();
  Status ExpectOnlyProcess();

  EventLoop& loop_;
  MetaServerOptions& options_;
  Files& files_;
  RpcContext& rpc_;
  Roles& roles_;
  const std::function<void(const Error&)> fatal_;
  std::string joins_because_;  // the evidence, if it is to join without having been told to
  bool told_ = false;          // to join
  bool others_run_ = false;    // a metaserver has answered

  std::vector<Address> fellows_;  // of the thread that watches: the members that a standby has named
  SteadyTime ask_servers_at_{};   // likewise, from Watch on
  size_t servers_asked_ = 0;      // so that they take turns
  SteadyTime seek_twin_at_{};

  // Of the loop.
  bool unconfirmed_ = false;
  std::string contested_by_;
  // Of metaservers of this cluster that have come, although this one has no standbys.
  std::set<std::string> member_hosts_;  // since they were last asked
  std::vector<std::weak_ptr<Connection>> member_connections_;
  SteadyTime note_stranger_at_{}, ask_member_at_{};

  std::mutex mutex_;          // guards what follows, from Opened on; never taken on the loop
  std::optional<Mark> mark_;  // as on the disk, or as it could not be written
  Founding founding_;
  std::optional<std::pair<uint64_t, uint64_t>> directory_;  // its device and inode
  bool superseded_ = false;                                 // the mark says so, and stays
  bool stopping_ = false;
  std::condition_variable wake_;
  std::thread thread_;
};

}  // namespace shoal::meta
