// The protocol's values as messages (common/proto/standby.proto), and back. Any thread.
#pragma once

#include <optional>

#include "common/proto/standby.pb.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

void ToWire(Position at, pb::LogPosition* out);
Position FromWire(const pb::LogPosition& at);

void ToWire(Member id, const Contact& contact, pb::MemberRecord* out);
void ToWire(const Record& record, pb::LeadRecord* out);
Record FromWire(const pb::LeadRecord& record);

// Sender, term and body.
void ToWire(const Message& message, pb::StandbyEnvelope* out);
// Takes the groups out of it. Nothing: a later version has sent a body that this one does not know.
std::optional<Message> FromWire(pb::StandbyEnvelope& envelope);

}  // namespace shoal::meta::standby
