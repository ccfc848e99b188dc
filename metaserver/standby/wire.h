// Converts the structs of the standby protocol to and from protobuf messages (common/proto/standby.proto). Thread-safe.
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

// Fills in the envelope's sender, term and body. Its other fields are left to the caller.
void ToWire(const Message& message, pb::StandbyEnvelope* out);
// Converts `envelope`, moving any log data out of it. Returns nullopt if the body is of an unknown type, sent by a
// later release.
std::optional<Message> FromWire(pb::StandbyEnvelope& envelope);

}  // namespace shoal::meta::standby
