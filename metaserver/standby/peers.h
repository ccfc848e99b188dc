// Peers: a metaserver's connections to the other members of its group, and the status that each has reported.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "common/proto/standby.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Carries the replication protocol's messages between metaservers, in STANDBY_MESSAGE requests. A message is dropped if
// there is no connection, or if too much is already in flight. Each message also carries the sender's status, and
// etcd's record of members and roles if the receiver has an older one.
//
// Owned by Node. Runs on the event loop.
class Peers {
 public:
  // Callbacks for what arrives from other members. They are called on the event loop.
  struct Listener {
    std::function<void(const Record&)> record;
    std::function<void(const Message&)> message;
    // Called when requests keep arriving here that are addressed to the given other member, and none was addressed to
    // this one. This machine may have the wrong data directory or address.
    std::function<void(Member)> mistaken;
  };
  Peers(EventLoop& loop, RpcContext& context, Member self, Listener listener);
  ~Peers();  // requires that Stop has finished
  Task<void> Stop();

  // Takes the newest version of etcd's record of members, and makes those members the peers, at the addresses in
  // `contacts`. A former peer that is not in the record is told that it was removed.
  void Update(const Record& record, const std::map<Member, Contact>& contacts);
  // Returns the status that this member reports to the others.
  pb::MemberCondition& condition() { return condition_; }
  const pb::MemberCondition& condition() const { return condition_; }
  // Starts connecting to each peer that has no connection. Call periodically.
  void Tick();

  void Send(Member to, const Message& message);
  // Handles a STANDBY_MESSAGE request.
  void Serve(Request request);

  // Return the status that `member` last reported, and the time since it was last heard. If it was never heard, that
  // time counts from when its address became known.
  const pb::MemberCondition& ConditionOf(Member member) const;
  Duration SilenceOf(Member member) const;
  // Returns whether messages to the member's address have gone unanswered for several seconds. Messages from the member
  // may still arrive, for example if it has moved to another address.
  bool IsOutOfReach(Member member) const;

 private:
  struct Link;
  Task<void> Connect(std::shared_ptr<Link> link);
  Task<void> AwaitAnswer(std::shared_ptr<Link> link, std::shared_ptr<Connection> connection, PendingReply pending);
  pb::StandbyEnvelope Dismissal(Member member) const;
  Task<void> Dismiss(Member member, std::shared_ptr<Link> link);
  static Task<void> Retire(std::shared_ptr<Link> link);
  void Take(pb::StandbyEnvelope& envelope);
  void CheckAddressee(Member to);

  EventLoop& loop_;
  RpcContext& context_;
  const Member self_;
  const Listener listener_;
  pb::LeadRecord record_;
  pb::MemberCondition condition_;
  std::map<Member, std::shared_ptr<Link>> links_;
  // The bytes received so far of messages that come in several parts.
  std::map<std::weak_ptr<Connection>, std::string, std::owner_less<>> parts_;
  // While Serve runs: the member that sent the request, and the response being built. The first message to that member
  // is piggybacked on the response, unless it is an Append of log entries.
  Member asker_ = 0;
  pb::StandbyMessageResponse* response_ = nullptr;
  bool addressed_ = false;                  // whether any request has been addressed to this member
  std::optional<SteadyTime> misaddressed_;  // when the first request for another member arrived
  bool stopping_ = false;
  TaskGroup tasks_;
};

}  // namespace shoal::meta::standby
