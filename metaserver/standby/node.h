// Node: one member of a group of metaservers. It runs the replication protocol on real connections, disks and etcd.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "common/base/metrics.h"
#include "metaserver/events/kinds.h"
#include "metaserver/standby/etcd_keeper.h"
#include "metaserver/standby/etcd_relay.h"
#include "metaserver/standby/member_disk.h"
#include "metaserver/standby/peers.h"
#include "metaserver/standby/state_copy.h"

namespace shoal::meta {
class Primacy;
}

namespace shoal::meta::standby {

// The callbacks through which a Node controls the metaserver. They are called on the event loop. A Core is the part of
// the metaserver that serves requests while it is the primary.
struct Host {
  std::function<void(Primacy&)> lead;  // starts serving requests as the primary, for one term
  // Stops the Core (the part that serves requests) without letting any more of its responses out, and then calls `done`
  // on the event loop.
  std::function<void(Callback done)> follow;
  std::function<bool()> has_core;    // returns whether a Core has started and takes requests
  std::function<void()> may_answer;  // signals that Node::MayAnswer may have become true
  std::function<void(EventKind, std::string)> note;
  std::function<void(const Error&)> fatal;  // reports that the node has stopped for good; the process must exit
};

// One member of a group of metaservers. As a standby, it keeps its log and database equal to the primary's. As the
// primary, it has the metaserver serve requests from that database. A disk failure is fatal, and the other members go
// on without this one. A damaged database is replaced by a copy of the primary's.
//
// Owned by Roles. Call all methods on the event loop, except Open, Stop and the destructor.
class Node {
 public:
  // Opens the node in the data directory, which must have the file that records its group membership. `context` and
  // `options` must outlive the node.
  static Result<std::unique_ptr<Node>> Open(EventLoop& loop, const MetaServerOptions& options, RpcContext& context,
                                            Metrics& metrics, Host host);
  ~Node();
  void Start();
  // Prepares for a planned shutdown, so that no other member waits for this one: a primary hands over if a standby can
  // take over, and a standby leaves the in-sync set. Does nothing if etcd is unavailable, or if only one of three or
  // more members would stay in sync. Returns within seconds.
  Task<void> Leave();
  // Stops the node from taking part in the replication protocol, and asks the host to stop serving requests. Call Stop
  // once the host has done so.
  void Halt();
  void Stop();

  // Reports that the metaserver could not start serving as the primary, as Host::lead had asked it to.
  void CoreFailed(const Error& why);

  bool MayAnswer() const;
  // Handles a WHO_LEADS, STANDBY_STATUS, JOIN_STANDBY, STANDBY_MESSAGE or ETCD_STREAM request.
  void Serve(Request request);

  // ---- for operators (node_members.cc) ----
  void Fill(pb::StandbyStatusResponse* status) const;
  const pb::MemberFile& member() const { return disk_->member(); }
  const Record& record() const { return record_; }
  // Returns OK if this node is the serving primary. Otherwise returns an error, which names the primary if one is
  // known.
  Status ExpectPrimary() const;
  // Returns OK if this node follows a primary, or is the serving primary.
  Status Health() const;
  // Returns OK if this node is the serving primary or an in-sync standby, and its local etcd is a voting member.
  Status Readiness() const;
  Status ExpectForcible() const;
  // Updates the replication metrics. The node also does this by itself every second.
  void SetGauges();
  // Hands the primary role over to the standby `name`. Returns once this node has resigned, without waiting for the
  // takeover.
  Status SwitchTo(const std::string& name);
  // Remove the standby `name`, or all standbys, from the group. Both wait up to 10 s for etcd to record the change.
  Task<Status> Remove(std::string name);
  Task<Status> RemoveAll();
  // Starts using the members' new addresses in `change`. If this node is or becomes the primary, it also writes them to
  // the record in etcd. Until then they are held only in memory.
  Status Readdress(const pb::ChangeStandbysRequest& change);

 private:
  class Term;  // implements Primacy for one term as primary
  Node(EventLoop& loop, const MetaServerOptions& options, RpcContext& context, Metrics& metrics, Host host,
       std::unique_ptr<MemberDisk> disk);

  void Tick();
  void Upkeep();
  void FollowMoves();
  std::map<Member, Contact> Contacts() const;
  void TrimLog();
  void Learn(const Record& record);
  void Settle();
  Task<void> SettleSoon();
  void Do(Action& action);
  void BeginCopy(CopyState copy);
  void StartCore();
  void StopCore();
  void Fatal(const Error& why);
  void MistakenFor(Member other);

  // node_damage.cc
  void OnDamage(const std::string& what);
  void TendDamage();
  bool GiveWay(const std::string& why);
  bool ExpectsSuccessor() const;

  void NoteChanges(const Record& before);
  bool Serves() const;
  void WhoLeads(Request request);
  Task<void> Join(Request request);
  Task<Status> Admit(const pb::JoinStandbyRequest* request);
  Task<Status> AwaitRecord(std::function<bool()> reached);
  Status ExpectRolesCanChange() const;
  Result<Member> Find(const std::string& name) const;
  pb::MemberStatus::State StateOf(Member member) const;
  Member Successor() const;
  void HandOverTo(Member member);
  const std::string& NameOf(Member member) const;

  EventLoop& loop_;
  const MetaServerOptions& options_;
  RpcContext& context_;
  Metrics& metrics_;
  const Host host_;
  const std::unique_ptr<MemberDisk> disk_;
  const Member self_;
  // The newest known version of etcd's record of members and roles. It may date from before this process started.
  Record record_;
  std::map<Member, std::string> moved_;  // members' new addresses that `record_` does not have yet
  std::unique_ptr<Protocol> protocol_;
  Peers peers_;
  EtcdKeeper etcd_;
  EtcdRelay relay_;
  StateCopy copy_;

  std::deque<Action> actions_;  // actions that the protocol has requested, not yet executed
  bool settling_ = false, settles_soon_ = false;
  // True while the metaserver is ending its service as primary, or the database is being replaced. `actions_` are not
  // executed meanwhile.
  bool paused_ = false;
  Member mistaken_for_ = 0;  // the member that MistakenFor last logged, to avoid repeats
  bool halted_ = false;
  std::unique_ptr<Term> term_;  // non-null from when the node starts serving as the primary until that has stopped
  uint64_t witnessed_txn_ = 0, witnessed_term_ = 0;
  SteadyTime upkeep_at_{};
  SteadyTime led_at_ = Now();  // when this node last was the primary or followed one
  // Until this time the node does not start serving as the primary, because it is waiting for a standby to take over.
  SteadyTime withholds_until_{};
  std::set<Member> damaged_others_;  // other members whose damage has been logged as an event
  std::unique_ptr<EventLoop::Timer> timer_;
  WaitList ticked_;
  TaskGroup tasks_;
};

}  // namespace shoal::meta::standby
