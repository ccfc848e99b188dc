#include "metaserver/standby/peers.h"

#include "common/base/log.h"
#include "common/base/version.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kPeerTime = 3s;  // the timeout for connecting, and for a response
constexpr Duration kDismissTime = 500ms;
// How long requests may arrive only for another member before that is reported. Shorter than an election takes.
constexpr Duration kMisaddressedTime = 1s;
constexpr size_t kPartBytes = 1 << 20;
// Messages to a peer are dropped beyond these limits, which don't exceed those at which the receiver stops reading
// (common/rpc/wire.cc).
constexpr size_t kMaxQueuedBytes = 64 << 20, kMaxUnanswered = 2500;

}  // namespace

struct Peers::Link {
  Link(EventLoop& loop, RpcContext& context, const Address& address) : channel(loop, context, address) {
    channel.ExpectAdvertised();
  }
  Channel channel;
  bool connecting = false;
  size_t unanswered = 0;
  pb::MemberCondition condition;
  SteadyTime heard = Now();
  // The time of the first attempt to send to this member since it last responded; empty if there was none.
  std::optional<SteadyTime> unreached_since;
};

Peers::Peers(EventLoop& loop, RpcContext& context, Member self, Listener listener)
    : loop_(loop), context_(context), self_(self), listener_(std::move(listener)), tasks_(loop) {
  condition_.set_version(Version());
}

Peers::~Peers() = default;

Task<void> Peers::Stop() {
  stopping_ = true;
  for (auto& [member, link] : std::exchange(links_, {})) tasks_.Spawn(Retire(link));
  co_await tasks_.Join();
}

Task<void> Peers::Retire(std::shared_ptr<Link> link) { co_await link->channel.Stop(); }

pb::StandbyEnvelope Peers::Dismissal(Member member) const {
  pb::StandbyEnvelope envelope;
  envelope.set_from(self_);
  envelope.set_to(member);
  *envelope.mutable_condition() = condition_;
  *envelope.mutable_record() = record_;
  return envelope;
}

// Tells a member that it was removed by sending it the new record of members, and then closes the link. It may be
// unable to read that record from etcd, because the others expel its etcd or shut theirs down.
Task<void> Peers::Dismiss(Member member, std::shared_ptr<Link> link) {
  if (const std::shared_ptr<Connection> connection = link->channel.current()) {
    pb::StandbyMessageRequest request;
    request.set_part(Dismissal(member).SerializeAsString());
    PendingReply told = connection->Call(pb::STANDBY_MESSAGE, request, Payload(), kDismissTime);
    (void)co_await told;
  }
  co_await Retire(link);
}

void Peers::Update(const Record& record, const std::map<Member, Contact>& contacts) {
  if (stopping_) return;
  ToWire(record, &record_);
  condition_.set_revision(record.revision);
  std::erase_if(links_, [&](const auto& entry) {
    if (record.members.contains(entry.first)) return false;
    tasks_.Spawn(Dismiss(entry.first, entry.second));
    return true;
  });
  for (const auto& [member, contact] : contacts) {
    const Result<Address> address = Address::Parse(contact.address, kMetaPort);
    // Advertise this member's address from the group's record, even if its configuration now says otherwise.
    if (member == self_ && address) context_.advertised = {address->host};
    if (member == self_ || !address) continue;
    std::shared_ptr<Link>& link = links_[member];
    if (link && link->channel.address() != *address) tasks_.Spawn(Retire(std::exchange(link, nullptr)));
    if (!link) link = std::make_shared<Link>(loop_, context_, *address);
  }
}

const pb::MemberCondition& Peers::ConditionOf(Member member) const {
  const auto found = links_.find(member);
  return member == self_         ? condition_
         : found == links_.end() ? pb::MemberCondition::default_instance()
                                 : found->second->condition;
}

Duration Peers::SilenceOf(Member member) const {
  const auto found = links_.find(member);
  return found == links_.end() ? Duration{0} : Now() - found->second->heard;
}

bool Peers::IsOutOfReach(Member member) const {
  const auto found = links_.find(member);
  return found != links_.end() && Now() - found->second->unreached_since.value_or(Now()) > kPeerTime;
}

// ---- sending ----

void Peers::Tick() {
  std::erase_if(parts_, [](const auto& entry) { return entry.first.expired(); });
  for (const auto& [member, link] : links_) {
    if (!link->connecting && !link->channel.current()) tasks_.Spawn(Connect(link));
  }
}

Task<void> Peers::Connect(std::shared_ptr<Link> link) {
  link->connecting = true;
  (void)co_await link->channel.Get(kPeerTime);
  link->connecting = false;
}

void Peers::Send(Member to, const Message& message) {
  const auto found = links_.find(to);
  if (found == links_.end()) return;
  const std::shared_ptr<Link>& link = found->second;
  const std::shared_ptr<Connection> connection = link->channel.current();
  const bool answers = to == asker_ && !response_->has_answer() && !std::holds_alternative<Append>(message.body);
  if (!answers && !link->unreached_since) link->unreached_since = Now();
  if (!answers && (!connection || connection->queued_bytes() > kMaxQueuedBytes || link->unanswered >= kMaxUnanswered))
    return;
  pb::StandbyEnvelope own;
  pb::StandbyEnvelope& envelope = answers ? *response_->mutable_answer() : own;
  ToWire(message, &envelope);
  envelope.set_to(to);
  *envelope.mutable_condition() = condition_;
  if (link->condition.revision() < record_.revision()) *envelope.mutable_record() = record_;
  if (answers) return;
  const std::string bytes = envelope.SerializeAsString();
  for (size_t at = 0; at < bytes.size(); at += kPartBytes) {
    pb::StandbyMessageRequest request;
    request.set_part(bytes.substr(at, kPartBytes));
    request.set_more(at + kPartBytes < bytes.size());
    PendingReply pending = connection->Call(pb::STANDBY_MESSAGE, request, Payload(), kPeerTime);
    if (!request.more()) tasks_.Spawn(AwaitAnswer(link, connection, std::move(pending)));
  }
}

Task<void> Peers::AwaitAnswer(std::shared_ptr<Link> link, std::shared_ptr<Connection> connection,
                              PendingReply pending) {
  ++link->unanswered;
  const Result<Reply> reply = co_await pending;
  --link->unanswered;
  if (reply) link->unreached_since.reset();
  // Close a connection that has gone silent. TCP waits ever longer between retransmissions, so a new connection works
  // sooner once the network is back.
  if (!reply && reply.error().code == ErrorCode::kTimeout && Now() - connection->last_received() >= kPeerTime)
    connection->Close(reply.error());
  pb::StandbyMessageResponse response;
  if (reply && ParseReply(*reply, response) && response.has_answer()) Take(*response.mutable_answer());
}

// ---- receiving ----

void Peers::Serve(Request request) {
  pb::StandbyMessageRequest part;
  if (const Status parsed = request.Parse(part); !parsed) return request.AnswerError(parsed.error());
  std::string bytes = std::move(*part.mutable_part());
  if (auto begun = parts_.extract(std::weak_ptr(request.connection()))) bytes = std::move(begun.mapped().append(bytes));
  pb::StandbyMessageResponse response;
  if (part.more()) {
    parts_[request.connection()] = std::move(bytes);
    return request.Answer(response);
  }
  pb::StandbyEnvelope envelope;
  const bool whole = envelope.ParseFromString(bytes);
  if (!whole) return request.AnswerError({ErrorCode::kBadMessage, "not a StandbyEnvelope"});
  CheckAddressee(envelope.to());
  if (envelope.to() != self_) return request.AnswerError({ErrorCode::kNotFound, "another member has this address"});
  // The sender is no longer a member, but has an old record: it was removed while it was down. Send it the new record.
  if (!links_.contains(envelope.from()) && envelope.condition().revision() < record_.revision())
    *response.mutable_answer() = Dismissal(envelope.from());
  asker_ = envelope.from();
  response_ = &response;
  Take(envelope);
  asker_ = 0;
  response_ = nullptr;
  request.Answer(response);
}

// Tells the listener if requests keep arriving for another member and none has come for this one. This process may then
// run on a copy of another machine's data directory, and two processes would act as one member.
void Peers::CheckAddressee(Member to) {
  addressed_ |= to == self_;
  if (addressed_ || !links_.contains(to)) return;
  if (!misaddressed_) misaddressed_ = Now();
  if (Now() - *misaddressed_ > kMisaddressedTime) listener_.mistaken(to);
}

void Peers::Take(pb::StandbyEnvelope& envelope) {
  // Ignore a message that is meant for a member that had this address before.
  if (stopping_ || envelope.to() != self_) return;
  if (envelope.has_record()) listener_.record(FromWire(envelope.record()));
  const auto found = links_.find(envelope.from());
  if (found == links_.end()) return;
  Link& link = *found->second;
  link.condition = std::move(*envelope.mutable_condition());
  link.heard = Now();
  if (const std::optional<Message> message = FromWire(envelope)) listener_.message(*message);
}

}  // namespace shoal::meta::standby
