// The part of Node that answers clients' and operators' questions about the group's members, and changes the
// membership.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/node_term.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kAway = 1500ms;  // a member that is silent for longer than this counts as away
constexpr Duration kRecordTime = 10s, kLeaveTime = 2s;
// After this long without a primary, a takeover may be forced even if etcd works. No election takes that long.
constexpr Duration kNobodyLeads = 15s;
constexpr size_t kMaxMembers = 7;

}  // namespace

const std::string& Node::NameOf(Member member) const {
  static const std::string kUnknown = "a metaserver that was removed";
  const auto found = record_.members.find(member);
  return found == record_.members.end() ? kUnknown : found->second.name;
}

Result<Member> Node::Find(const std::string& name) const {
  std::vector<std::string_view> names;
  for (const auto& [member, contact] : record_.members) {
    if (contact.name == name) return member;
    names.push_back(contact.name);
  }
  std::ranges::sort(names);
  return Fail(ErrorCode::kNotFound,
              fmt::format("there is no metaserver '{}'; the members are {}", name, fmt::join(names, ", ")));
}

// ---- reporting status ----

bool Node::Serves() const { return MayAnswer() && host_.has_core(); }

pb::MemberStatus::State Node::StateOf(Member member) const {
  const bool leads = protocol_->serves();
  const bool in_sync = record_.in_sync.contains(member);
  if (member == (leads ? self_ : protocol_->followed())) return pb::MemberStatus::PRIMARY;
  if (!leads && member != self_) return pb::MemberStatus::UNKNOWN;
  // A member that has never been heard from has no version, and counts as away.
  const pb::MemberCondition& condition = peers_.ConditionOf(member);
  if (peers_.SilenceOf(member) > kAway || condition.version().empty()) return pb::MemberStatus::AWAY;
  if (!in_sync && peers_.IsOutOfReach(member)) return pb::MemberStatus::AWAY;
  if (condition.copied_bytes() != 0) return pb::MemberStatus::COPYING;
  const bool sound = condition.damage().empty() && !condition.gone_back() && !condition.verifying();
  return in_sync && sound ? pb::MemberStatus::IN_SYNC : pb::MemberStatus::CATCHING_UP;
}

void Node::Fill(pb::StandbyStatusResponse* status) const {
  const GroupLog& log = protocol_->log();
  status->set_self(self_);
  status->set_instance(context_.instance);
  status->set_serves(Serves());
  status->set_term(protocol_->term());
  ToWire(log.end(), status->mutable_log_end());
  status->set_applied_txn(disk_->applied_txn());
  status->set_record_problem(etcd_.record_problem());
  status->set_witnessed_txn(witnessed_txn_);
  status->set_witnessed_term(witnessed_term_);
  for (const auto& [member, contact] : record_.members) {
    pb::MemberStatus* one = status->add_members();
    ToWire(member, contact, one->mutable_member());
    one->set_state(StateOf(member));
    one->set_silent_ms(static_cast<uint64_t>(peers_.SilenceOf(member) / 1ms));
    *one->mutable_condition() = peers_.ConditionOf(member);
    const auto peer = protocol_->peers().find(member);
    if (peer == protocol_->peers().end() || peer->second.matched >= protocol_->committed()) continue;
    one->set_behind_groups(log.CountBehind(peer->second.matched) - log.CountBehind(protocol_->committed()));
    one->set_behind_bytes(log.BytesBehind(peer->second.matched) - log.BytesBehind(protocol_->committed()));
  }
  std::ranges::sort(*status->mutable_members(), {}, [](const pb::MemberStatus& one) { return one.member().name(); });
}

void Node::SetGauges() {
  pb::StandbyStatusResponse status;
  Fill(&status);
  const auto set = [this](const char* name, const char* help, auto value, const std::string& labels = {}) {
    metrics_.gauge(std::string("shoal_metaserver_") + name, help, labels).Set(static_cast<int64_t>(value));
  };
  set("primary", "1 while this metaserver is the primary of several", status.serves());
  set("term", "Take-overs since standbys were enabled, or one was forced to go on", ShortTerm(status.term()));
  set("members", "Metaservers of the cluster", record_.members.size());
  set("members_in_sync", "Metaservers that have all that was acknowledged, with the primary", record_.in_sync.size());
  set("applied_transaction", "The last transaction in the database of this one of several metaservers",
      status.applied_txn());
  set("log_bytes", "Changes that are kept for standbys", protocol_->log().BytesBehind(protocol_->log().base()));
  set("etcd_answers", "1 while etcd has a majority, so that a standby can take over", status.record_problem().empty());
  for (const pb::MemberStatus& one : status.members()) {
    set("standby_behind_bytes", "On the primary: bytes of its log that a standby lacks", one.behind_bytes(),
        Label("member", one.member().name()));
  }
}

void Node::NoteChanges(const Record& before) {
  if (record_.term != before.term) {
    if (record_.primary != self_)
      LogInfo("{} is the primary of term {}", NameOf(record_.primary), ShortTerm(record_.term));
    return;
  }
  for (const auto& [member, contact] : before.members) {
    const bool was = before.in_sync.contains(member), is = record_.in_sync.contains(member);
    if (!record_.members.contains(member)) {
      host_.note(EventKind::kStandbyChanged, fmt::format("standby {} was removed", contact.name));
    } else if (was != is) {
      host_.note(is ? EventKind::kStandbyChanged : EventKind::kStandbyLost,
                 fmt::format("standby {} is {}", contact.name, is ? "in sync" : "no longer in sync"));
    }
  }
  for (const auto& [member, contact] : record_.members) {
    if (!before.members.contains(member))
      host_.note(EventKind::kStandbyChanged, fmt::format("standby {} ({}) has joined", contact.name, contact.address));
  }
}

void Node::WhoLeads(Request request) {
  pb::WhoLeadsRequest question;
  if (const Status parsed = request.Parse(question); !parsed) return request.AnswerError(parsed.error());
  if (!request.connection()->rights()) {
    witnessed_txn_ = std::max(witnessed_txn_, question.seen_txn());
    witnessed_term_ = std::max(witnessed_term_, question.seen_term());
  }
  pb::WhoLeadsResponse answer;
  answer.set_serves(Serves());
  answer.set_term(protocol_->term());
  if (answer.serves()) {
    answer.set_txn(disk_->applied_txn());
    answer.set_log_term(protocol_->log().end().term);
  }
  for (const auto& [member, contact] : Contacts()) answer.add_addresses(contact.address);
  request.Answer(answer);
}

Status Node::ExpectPrimary() const {
  if (Serves()) return {};
  const Member primary = protocol_->followed();
  if (primary == 0)
    return Fail(ErrorCode::kNotReady, "no metaserver is serving; to see why: shoal meta standby status");
  return Fail(ErrorCode::kNotReady, fmt::format("{} is a standby; the primary is {}", NameOf(self_), NameOf(primary)));
}

Status Node::Health() const { return protocol_->followed() != 0 ? Status() : ExpectPrimary(); }

Status Node::Readiness() const {
  TRY(Health());
  if (!Serves() && StateOf(self_) != pb::MemberStatus::IN_SYNC)
    return Fail(ErrorCode::kNotReady, NameOf(self_) + " is not in sync: see 'shoal meta standby status'");
  if (etcd_.own_problem().empty()) return {};
  return Fail(ErrorCode::kNotReady, "its etcd has no vote: " + etcd_.own_problem());
}

// ---- changing the primary ----

Status Node::ExpectRolesCanChange() const {
  TRY(ExpectPrimary());
  if (etcd_.record_problem().empty()) return {};
  return Fail(ErrorCode::kUnavailable, "roles can't change without a majority of etcd: " + etcd_.record_problem());
}

// Returns an in-sync standby with enough disk space to take over, or 0 if there is none. Prefers one that has finished
// checking its database for damage.
Member Node::Successor() const {
  Member unverified = 0;
  for (const Member member : record_.in_sync) {
    const pb::MemberCondition& condition = peers_.ConditionOf(member);
    if (condition.short_of_space()) continue;
    if (StateOf(member) == pb::MemberStatus::IN_SYNC) return member;
    if (StateOf(member) == pb::MemberStatus::CATCHING_UP && condition.verifying() && !condition.gone_back())
      unverified = member;
  }
  return unverified;
}

Status Node::SwitchTo(const std::string& name) {
  TRY_ASSIGN(const Member member, Find(name));
  TRY(ExpectPrimary());
  if (member == self_) return {};
  TRY(ExpectRolesCanChange());
  if (StateOf(member) == pb::MemberStatus::CATCHING_UP && peers_.ConditionOf(member).verifying())
    return Fail(ErrorCode::kBusy, name + " is still checking its metadata for damage: try again when it is in sync");
  if (StateOf(member) != pb::MemberStatus::IN_SYNC)
    return Fail(ErrorCode::kBusy, name + " is not in sync, so it can't take over");
  if (peers_.ConditionOf(member).short_of_space()) {
    return Fail(ErrorCode::kNoSpace,
                fmt::format("the disk of {} is nearly full, so the file system could become read-only: free some space "
                            "there, or name another standby",
                            name));
  }
  HandOverTo(member);
  return {};
}

void Node::HandOverTo(Member member) {
  host_.note(EventKind::kStandbyChanged, fmt::format("{} hands over to {}", NameOf(self_), NameOf(member)));
  protocol_->Resign(member, BootNow());
  Settle();
}

Task<void> Node::Leave() {
  if (halted_ || !etcd_.record_problem().empty() || IsOneOfLastTwo(record_, self_)) co_return;
  const Member successor = Serves() ? Successor() : 0;
  const bool waited_for = protocol_->serves() ? successor != 0 : protocol_->followed() != 0;
  if (successor != 0) HandOverTo(successor);
  protocol_->Leave(BootNow());
  Settle();
  // Keep running until this member has left the in-sync set, because etcd may need this machine's vote to record that.
  const SteadyTime until = Now() + kLeaveTime;
  while (waited_for && !halted_ && record_.in_sync.contains(self_) && !IsOneOfLastTwo(record_, self_) && Now() < until)
    co_await ticked_.Wait();
}

Status Node::ExpectForcible() const {
  if (!disk_->has_state()) return Fail(ErrorCode::kNotPermitted, NameOf(self_) + " has not copied the metadata yet");
  if (!disk_->is_usable()) return Fail(ErrorCode::kNotPermitted, "the metadata of " + NameOf(self_) + " is damaged");
  if (!etcd_.record_problem().empty() || Now() - led_at_ > kNobodyLeads) return {};
  return Fail(ErrorCode::kNotPermitted, "etcd has a majority, so a metaserver in sync takes over by itself");
}

// ---- changing the membership ----

Task<Status> Node::AwaitRecord(std::function<bool()> reached) {
  const SteadyTime until = Now() + kRecordTime;
  while (!reached()) {
    if (halted_ || !protocol_->serves()) co_return Fail(ErrorCode::kNotReady, "the primary has changed meanwhile");
    if (Now() >= until) co_return Fail(ErrorCode::kTimeout, "etcd does not answer; the change is made when it does");
    co_await ticked_.Wait();
  }
  co_return Status();
}

Task<Status> Node::Remove(std::string name) {
  CO_TRY_ASSIGN(const Member member, Find(name));
  CO_TRY(ExpectRolesCanChange());
  if (member == self_)
    co_return Fail(ErrorCode::kBusy, name + " is the primary: hand over first, with 'shoal meta switch-to NAME'");
  // Refuse to remove the last standby while it runs. In an etcd cluster of two, the removal needs the leaving member's
  // vote, so etcd would lose its majority as soon as that member stops.
  if (record_.members.size() == 2 && peers_.ConditionOf(member).etcd_problem().empty() &&
      StateOf(member) != pb::MemberStatus::AWAY)
    co_return Fail(ErrorCode::kBusy,
                   name + " is the last standby: to do without any, run 'shoal meta standby disable'");
  protocol_->ChangeMember(member, std::nullopt, BootNow());
  const std::function<bool()> gone = [this, member] { return !record_.members.contains(member); };
  co_return co_await AwaitRecord(gone);
}

Task<Status> Node::RemoveAll() {
  CO_TRY(record_.members.size() == 1 ? ExpectPrimary() : ExpectRolesCanChange());
  for (const auto& [member, contact] : record_.members) protocol_->ChangeMember(member, std::nullopt, BootNow());
  const std::function<bool()> alone = [this] { return record_.members.size() == 1; };
  co_return co_await AwaitRecord(alone);
}

std::map<Member, Contact> Node::Contacts() const {
  std::map<Member, Contact> contacts = record_.members;
  for (auto& [member, contact] : contacts) {
    if (moved_.contains(member)) contact.address = moved_.at(member);
  }
  return contacts;
}

Status Node::Readdress(const pb::ChangeStandbysRequest& change) {
  if (halted_) return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
  for (const pb::MemberRecord& member : change.moved()) {
    TRY_ASSIGN(const Address address, Address::Parse(member.address(), kMetaPort));
    moved_[member.id()] = address.ToString();
  }
  peers_.Update(record_, Contacts());
  relay_.Update(Contacts());
  return {};
}

void Node::FollowMoves() {
  std::erase_if(moved_, [this](const auto& one) {
    return !record_.members.contains(one.first) || record_.members.at(one.first).address == one.second;
  });
  for (const auto& [member, address] : moved_)
    protocol_->ChangeMember(member, Contact{NameOf(member), address}, BootNow());
}

Task<void> Node::Join(Request request) {
  pb::JoinStandbyRequest asked;
  Status admitted = request.Parse(asked);
  if (admitted) admitted = co_await Admit(&asked);
  if (!admitted) co_return request.AnswerError(admitted.error());
  pb::JoinStandbyResponse response;
  ToWire(record_, response.mutable_record());
  response.set_cluster_uuid(member().cluster_uuid());
  response.set_incarnation(member().incarnation());
  request.Answer(response);
}

// Adds a new metaserver to the group. It replaces any member that has the same name or address and is away; if such a
// member is still running, the request fails.
Task<Status> Node::Admit(const pb::JoinStandbyRequest* request) {
  const Member id = request->member().id();
  const Contact wanted{request->member().name(), request->member().address()};
  if (record_.members.contains(id)) co_return Status();  // already a member: the request was repeated
  CO_TRY(ExpectRolesCanChange());
  CO_TRY_ASSIGN(const Address address, Address::Parse(wanted.address, kMetaPort));
  CO_TRY_ASSIGN(const Address own, Address::Parse(record_.members.at(self_).address, kMetaPort));
  if (id == 0 || IsLoopback(own.host) != IsLoopback(address.host)) {
    co_return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("the primary is known as {}, and the new metaserver would be as {}: give both an address "
                    "that other machines can use, with --advertise",
                    own.ToString(), wanted.address));
  }
  std::vector<Member> replaced;
  for (const auto& [member, contact] : record_.members) {
    if (contact.name != wanted.name && contact.address != wanted.address) continue;
    if (member == self_ || peers_.SilenceOf(member) <= kAway) {
      co_return Fail(ErrorCode::kBusy, fmt::format("{} runs at {}: give the new one another --name and address",
                                                   contact.name, contact.address));
    }
    replaced.push_back(member);
  }
  if (record_.members.size() - replaced.size() >= kMaxMembers)
    co_return Fail(ErrorCode::kTooLarge,
                   fmt::format("a cluster has at most {} metaservers: remove one first", kMaxMembers));
  for (const Member member : replaced) protocol_->ChangeMember(member, std::nullopt, BootNow());
  protocol_->ChangeMember(id, wanted, BootNow());
  const std::function<bool()> joined = [this, id] { return record_.members.contains(id); };
  co_return co_await AwaitRecord(joined);
}

}  // namespace shoal::meta::standby
