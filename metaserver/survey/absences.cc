#include "metaserver/survey/absences.h"

namespace shoal::meta {

void CopyCounts::Add(const Redundancy& chunk, int sign) {
  matrix[{chunk.needed(), chunk.wanted(), chunk.good()}] += sign;
  if (chunk.tolerance() >= 0) missing += sign * int64_t{chunk.missing()};
  else if (chunk.missing() > 0) waiting += sign;
}

void CopyCounts::Add(const CopyCounts& other) {
  for (const auto& [key, chunks] : other.matrix) matrix[key] += chunks;
  missing += other.missing;
  waiting += other.waiting;
}

bool Absences::State::HasReachOf(const State& other) const {
  auto is_away = [](Presence one) { return one == Presence::kDead || one == Presence::kGone; };
  return *this == other || (is_away(presence) && is_away(other.presence));
}

Absences::State Absences::Of(ServerId server) const {
  const auto found = servers.find(server);
  return found == servers.end() ? State() : found->second;
}

void Absences::Set(ServerId server, State state) {
  if (state == State()) servers.erase(server);
  else servers[server] = state;
}

bool Absences::Concerns(const pb::ChunkRecord& record) const {
  return std::ranges::any_of(PiecesOf(record), [this](const pb::ReplicaRecord& piece) {
    return Of(ServerId(piece.server())).presence != Presence::kLive;
  });
}

Redundancy Absences::RedundancyOf(const pb::ChunkRecord& record) const {
  return {record, [this](const pb::ReplicaRecord& r) { return ReplicaFacts{Of(ServerId(r.server())).presence}; }};
}

Absences::Effect Absences::EffectOn(const pb::ChunkRecord& record) const {
  if (!record.written() || !Concerns(record)) return Effect::kNone;
  const Redundancy redundancy = RedundancyOf(record);
  auto is_sure = [this](const pb::ReplicaRecord& r) { return Of(ServerId(r.server())) == State() && !Lags(r); };
  if (redundancy.tolerance() < 0 || (!IsCoded(record) && std::ranges::none_of(record.replicas(), is_sure)))
    return Effect::kDoubtful;
  return redundancy.good() < redundancy.wanted() ? Effect::kShort : Effect::kNone;
}

Absences::Effect AbsentSums::Add(const Absences& absences, const pb::ChunkRecord& record, int sign) {
  if (!record.written() || !absences.Concerns(record)) return Absences::Effect::kNone;
  copies.Add(absences.RedundancyOf(record), sign);
  copies.Add(Redundancy::AsRecorded(record), -sign);
  const Absences::Effect effect = absences.EffectOn(record);
  if (effect == Absences::Effect::kShort) chunks_short += sign;
  if (effect == Absences::Effect::kDoubtful) chunks_doubtful += sign;
  return effect;
}

void AbsentSums::Add(const AbsentSums& other) {
  chunks_short += other.chunks_short;
  chunks_doubtful += other.chunks_doubtful;
  copies.Add(other.copies);
}

}  // namespace shoal::meta
