// Node: one of several metaservers. It runs the protocol on real connections, disks and etcd.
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

// What a node asks of the metaserver, on the loop. Plain values.
struct Host {
  std::function<void(Primacy&)> lead;         // start a Core
  std::function<void(Callback done)> follow;  // let nothing more of it out, and stop it; `done` on the loop
  std::function<bool()> has_core;             // one has started, and takes requests
  std::function<void()> may_answer;           // MayAnswer may have become true
  std::function<void(EventKind, std::string)> note;
  std::function<void(const Error&)> fatal;  // the node has stopped for good: end the process
};

// As a standby it keeps log and database as the primary's are; as the primary it has a Core run on them for one term.
// A disk that fails is fatal: the others go on without it. A damaged database is replaced by the primary's. Owner:
// MetaServer. On the loop, but for Open, Stop and the destructor.
class Node {
 public:
  // Of a directory with a member file. `context` and `options` outlive it.
  static Result<std::unique_ptr<Node>> Open(EventLoop& loop, const MetaServerOptions& options, RpcContext& context,
                                            Metrics& metrics, Host host);
  ~Node();
  void Start();
  // Before a planned end: hands over, or has itself taken out of sync, so that nobody waits for it. Within seconds.
  Task<void> Leave();
  // Does nothing more, and has the Core stopped. Stop follows when that is done.
  void Halt();
  void Stop();

  // The Core that Host::lead has asked for could not be started.
  void CoreFailed(const Error& why);

  bool MayAnswer() const;
  // WHO_LEADS, STANDBY_STATUS, JOIN_STANDBY, STANDBY_MESSAGE, ETCD_STREAM.
  void Serve(Request request);

  // ---- for operators (node_members.cc) ----
  void Fill(pb::StandbyStatusResponse* status) const;
  const pb::MemberFile& member() const { return disk_->member(); }
  const Record& record() const { return record_; }
  // An error that names the primary, unless this is it.
  Status ExpectPrimary() const;
  // Ok: it follows a primary, or is one.
  Status Health() const;
  // Ok: it is also in sync, and its etcd has a vote.
  Status Readiness() const;
  Status ExpectForcible() const;
  // It does so every second by itself.
  void SetGauges();
  // Returns when this one has resigned.
  Status SwitchTo(const std::string& name);
  // They end when etcd has it.
  Task<Status> Remove(std::string name);
  Task<Status> RemoveAll();
  // It uses these addresses from now on, and as the primary it puts them into the record. Until then they are not kept.
  Status Readdress(const pb::ChangeStandbysRequest& change);

 private:
  class Term;  // the Primacy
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
  Record record_;                        // the newest that is known, also from before this start
  std::map<Member, std::string> moved_;  // addresses that are newer than the record's
  std::unique_ptr<Protocol> protocol_;
  Peers peers_;
  EtcdKeeper etcd_;
  EtcdRelay relay_;
  StateCopy copy_;

  std::deque<Action> actions_;  // to be done
  bool settling_ = false, settles_soon_ = false;
  bool paused_ = false;      // while the Core stops, and while the database is replaced
  Member mistaken_for_ = 0;  // as was last logged
  bool halted_ = false;
  std::unique_ptr<Term> term_;  // while there is a Core
  uint64_t witnessed_txn_ = 0, witnessed_term_ = 0;
  SteadyTime upkeep_at_{};
  SteadyTime led_at_ = Now();        // when it last knew of a primary
  SteadyTime withholds_until_{};     // it starts no Core before: it waits for a successor
  std::set<Member> damaged_others_;  // of which the events know
  std::unique_ptr<EventLoop::Timer> timer_;
  WaitList ticked_;
  TaskGroup tasks_;
};

}  // namespace shoal::meta::standby
