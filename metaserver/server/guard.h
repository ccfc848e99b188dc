// Guard: makes sure that a metaserver serves the same file system as before, and no other.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <thread>

#include "common/base/mutex.h"
#include "metaserver/server/founding.h"
#include "metaserver/server/inquiry.h"
#include "metaserver/server/mark.h"

namespace shoal::meta {

class Roles;

// Keeps a metaserver from creating or serving the wrong file system.
//
// An empty data directory can mean a first start, or a disk that is not mounted. So a metaserver with an empty
// directory joins the other metaservers if there are any. It creates a file system only if there is no trace of an
// earlier one, or if an operator has asked for it. A file system created without such a request is "unconfirmed" until
// it has a file or a standby. In that state the metaserver stops serving if a member of another cluster connects with
// the same key (docs/internals/restart.md).
//
// Owned by MetaServer. The constructor's arguments must outlive it. Call Prepare, Opened, Watch and Stop in that order,
// on a thread that is not an event loop.
class Guard {
 public:
  Guard(EventLoop& loop, MetaServerOptions& options, RpcContext& rpc, Roles& roles,
        std::function<void(const Error&)> fatal);
  ~Guard();  // calls Stop

  // Decides whether the metaserver joins others or may create a file system, and sets `join` and `may_create` in the
  // options accordingly. Returns an error if it must not serve. Call before the data directory is opened.
  Status Prepare();
  // Checks the opened metadata against the mark file (which records the cluster served from this directory), and
  // updates that file. Call when the directory is open or the metaserver is about to join, before anybody can connect.
  Status Opened();
  // Returns the startup error `error`, extended with advice for the operator if the metaserver was trying to join
  // others because its data directory is empty.
  Error Explain(Error error) const;
  // Starts a thread that keeps the mark file, which records the cluster served from this directory, up to date. The
  // thread calls `fatal` if the metaserver must stop serving: for example, if it created a file system by mistake, the
  // metadata was restored elsewhere, or the data directory disappears.
  void Watch();
  void Stop();

  // Remembers the connection if it comes from another metaserver of this cluster although this one has no standbys, so
  // that the peer can be asked whether there is another primary. Call on the event loop for each admitted connection.
  void Connected(const std::shared_ptr<Connection>& connection);

 private:
  // guard.cc
  Status PrepareWithState();
  Status PrepareEmpty(const std::vector<std::string>& names);
  Status Join(const Findings& findings);
  std::string Evidence(const std::vector<std::string>& names, const Findings& findings) const;
  Status ExpectMarked(const std::string& cluster) const;
  Status ExpectAlone(const std::string& cluster, uint32_t incarnation, const Findings& findings) const;
  std::vector<Address> Members() const;
  std::string HowToGetBack() const;
  std::string WaysOut() const;
  Error OldIncarnation(const std::string& who, uint32_t newer) const;
  Error OldCopy(const std::string& why) const;
  static bool Supersedes(const Neighbour& other, const std::string& cluster, uint32_t incarnation);
  Error Contested(const std::string& why) const;

  // The following functions are defined in guard_watch.cc.
  Status Admit(const Visitor& visitor);  // runs on the event loop
  bool IsUnexpectedMember(pb::Role role, const std::string& cluster) const;
  std::set<std::string> HostsToAsk();
  void Refresh();
  Status ExpectDirectory();
  Findings AskNeighbours(const std::vector<Address>& addresses);
  void AddFellows(const std::vector<Address>& addresses);
  Status ExpectNoPrimary();
  Status ExpectNewestIncarnation();
  std::optional<Witness> FindNewerServer();
  std::optional<Witness> FindNewerMetaserver();
  Status ExpectOnlyProcess();

  EventLoop& loop_;
  MetaServerOptions& options_;
  Files& files_;
  RpcContext& rpc_;
  Roles& roles_;
  const std::function<void(const Error&)> fatal_;
  // The evidence that a file system already exists, for the error message if joining its metaservers fails. Empty if
  // the operator asked for the join and there is no record of an earlier cluster (`mark_`).
  std::string joins_because_;
  bool told_ = false;        // whether the operator has set the `join` option
  bool others_run_ = false;  // whether another metaserver answered at a start with an empty data directory

  // The addresses of this cluster's metaservers, now or before a restore, as the mark file or another metaserver has
  // listed them. After Watch, used by the watch thread only.
  std::vector<Address> fellows_;
  // When to next ask other servers whether the metadata was restored elsewhere. After Watch, used by
  // the watch thread only.
  SteadyTime ask_servers_at_{};
  size_t servers_asked_ = 0;  // counts the chunkservers asked, to go through them round-robin
  SteadyTime seek_twin_at_{};

  // These fields are used on the event loop only.
  bool unconfirmed_ = false;
  std::string contested_by_;
  // Other metaservers of this cluster that have connected to this one, although it is set up without standbys. They are
  // asked whether there is another primary.
  std::set<std::string> member_hosts_;  // the hosts seen since the last call of HostsToAsk
  std::vector<std::weak_ptr<Connection>> member_connections_;
  SteadyTime note_stranger_at_{}, ask_member_at_{};

  // Guards the fields below, except directory_ and thread_, once Opened has returned. Never locked on the event loop.
  Mutex mutex_;
  // The content of the mark file, which records the cluster served from this directory. Updated even if saving fails.
  std::optional<Mark> mark_;
  Founding founding_;
  std::optional<std::pair<uint64_t, uint64_t>> directory_;  // the data directory's device and inode numbers
  // Whether this metadata was found to be outdated. The mark file then says so, and is not updated any more.
  bool superseded_ SHOAL_GUARDED_BY(mutex_) = false;
  bool stopping_ SHOAL_GUARDED_BY(mutex_) = false;
  CondVar wake_;
  std::thread thread_;
};

}  // namespace shoal::meta
