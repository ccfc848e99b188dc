// Peers: a member's connections to the others, and what they say of themselves.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "common/proto/standby.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Carries the protocol's messages, by STANDBY_MESSAGE. One is dropped when there is no connection, or too much is on
// its way. With them travel the sender's condition, and the record to whoever knows an older one. Owner: the node. On
// the loop.
class Peers {
 public:
  // Called on the loop. Plain values.
  struct Listener {
    std::function<void(const Record&)> record;
    std::function<void(const Message&)> message;
    std::function<void(Member)> mistaken;  // only that other member is asked for here: the directory is not its own
  };
  Peers(EventLoop& loop, RpcContext& context, Member self, Listener listener);
  ~Peers();  // after Stop
  Task<void> Stop();

  // The newest record: its members are the peers, found at `contacts`. One that is no longer among them is told so.
  void Update(const Record& record, const std::map<Member, Contact>& contacts);
  // What this member says of itself.
  pb::MemberCondition& condition() { return condition_; }
  const pb::MemberCondition& condition() const { return condition_; }
  // Whether a member with that version of the protocol and feature level is listened to. One below `least` is not.
  bool Accepts(uint32_t protocol, uint32_t level) const;
  void RequireLevel(uint32_t least) { least_level_ = least; }
  // Connects where there is no connection.
  void Tick();

  void Send(Member to, const Message& message);
  // STANDBY_MESSAGE.
  void Serve(Request request);

  // What a member has last said of itself, and how long ago; since it is known, if it never did.
  const pb::MemberCondition& ConditionOf(Member member) const;
  Duration SilenceOf(Member member) const;
  // Whether messages to the member's address have gone unanswered for seconds. It may still be heard, as when it has
  // moved to another address.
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
  uint32_t least_level_ = 0;
  std::map<Member, std::shared_ptr<Link>> links_;
  std::map<std::weak_ptr<Connection>, std::string, std::owner_less<>> parts_;  // of messages that are not whole yet
  // While a request is served: whose it is, and its answer. The first message to that member goes with it.
  Member asker_ = 0;
  pb::StandbyMessageResponse* response_ = nullptr;
  bool addressed_ = false;                  // a request has come for this member
  std::optional<SteadyTime> misaddressed_;  // when the first came for another
  bool stopping_ = false;
  TaskGroup tasks_;
};

}  // namespace shoal::meta::standby
