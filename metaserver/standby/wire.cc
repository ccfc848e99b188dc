#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

void BodyToWire(const Append& append, pb::StandbyEnvelope* envelope) {
  pb::StandbyAppend* out = envelope->mutable_append();
  out->set_run(append.run);
  ToWire(append.previous, out->mutable_previous());
  for (const Group& group : append.groups) {
    pb::StandbyAppend::Group* one = out->add_groups();
    ToWire(group.at, one->mutable_at());
    one->set_changes(*group.changes);
  }
  ToWire(append.committed, out->mutable_committed());
  out->set_serves(append.serves);
  ToWire(append.sync, out->mutable_sync());
  out->set_sent_ns(append.sent.count());
  if (append.unknown) ToWire(*append.unknown, out->mutable_unknown());
  out->set_lacks(append.lacks);
  ToWire(append.durable, out->mutable_durable());
}

void BodyToWire(const Ack& ack, pb::StandbyEnvelope* envelope) {
  pb::StandbyAck* out = envelope->mutable_ack();
  out->set_run(ack.run);
  ToWire(ack.matched, out->mutable_matched());
  ToWire(ack.durable, out->mutable_durable());
  out->set_missed(ack.missed);
  out->set_sent_ns(ack.sent.count());
  out->set_leaves(ack.leaves);
  out->set_damaged(ack.damaged);
}

void BodyToWire(const Standing& standing, pb::StandbyEnvelope* envelope) {
  pb::StandbyStanding* out = envelope->mutable_standing();
  out->set_asks(standing.asks);
  out->set_in_doubt(standing.in_doubt);
  ToWire(standing.end, out->mutable_end());
}

void BodyToWire(const HandOver&, pb::StandbyEnvelope* envelope) { envelope->mutable_hand_over(); }

Append AppendOf(pb::StandbyAppend& in) {
  Append append{.run = in.run(),
                .previous = FromWire(in.previous()),
                .committed = FromWire(in.committed()),
                .serves = in.serves(),
                .sync = FromWire(in.sync()),
                .sent = BootTime(in.sent_ns()),
                .lacks = in.lacks(),
                .durable = FromWire(in.durable())};
  for (pb::StandbyAppend::Group& group : *in.mutable_groups())
    append.groups.push_back({FromWire(group.at()), std::make_shared<std::string>(std::move(*group.mutable_changes()))});
  if (in.has_unknown()) append.unknown = FromWire(in.unknown());
  return append;
}

}  // namespace

void ToWire(Position at, pb::LogPosition* out) {
  out->set_term(at.term);
  out->set_txn(at.txn);
}

Position FromWire(const pb::LogPosition& at) { return {at.term(), at.txn()}; }

void ToWire(Member id, const Contact& contact, pb::MemberRecord* out) {
  out->set_id(id);
  out->set_name(contact.name);
  out->set_address(contact.address);
}

void ToWire(const Record& record, pb::LeadRecord* out) {
  out->Clear();
  out->set_revision(record.revision);
  out->set_term(record.term);
  out->set_primary(record.primary);
  out->mutable_in_sync()->Add(record.in_sync.begin(), record.in_sync.end());
  for (const auto& [id, contact] : record.members) ToWire(id, contact, out->add_members());
  ToWire(record.floor, out->mutable_floor());
}

Record FromWire(const pb::LeadRecord& record) {
  Record out{record.revision(), record.term(), record.primary(), {record.in_sync().begin(), record.in_sync().end()}};
  for (const pb::MemberRecord& member : record.members()) out.members[member.id()] = {member.name(), member.address()};
  out.floor = FromWire(record.floor());
  return out;
}

void ToWire(const Message& message, pb::StandbyEnvelope* out) {
  out->set_from(message.from);
  out->set_term(message.term);
  std::visit([out](const auto& body) { BodyToWire(body, out); }, message.body);
}

std::optional<Message> FromWire(pb::StandbyEnvelope& envelope) {
  Message message{.from = envelope.from(), .term = envelope.term()};
  if (envelope.has_append()) {
    message.body = AppendOf(*envelope.mutable_append());
  } else if (envelope.has_ack()) {
    const pb::StandbyAck& in = envelope.ack();
    message.body = Ack{in.run(),    FromWire(in.matched()), FromWire(in.durable()),
                       in.missed(), BootTime(in.sent_ns()), in.leaves(),
                       in.damaged()};
  } else if (envelope.has_standing()) {
    const pb::StandbyStanding& in = envelope.standing();
    message.body = Standing{in.asks(), in.in_doubt(), FromWire(in.end())};
  } else if (envelope.has_hand_over()) {
    message.body = HandOver{};
  } else {
    return std::nullopt;
  }
  return message;
}

}  // namespace shoal::meta::standby
