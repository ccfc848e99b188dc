#include "metaserver/survey/chunk_check.h"

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/events/journal.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr Duration kDataTimeout = 300s, kCheckTableTimeout = 10s;
constexpr int kRounds = 6;
constexpr Duration kRoundPause = 50ms;
// How long a check keeps waiting for a chunk's recovery. A recovery that waits for absent servers has given up by then.
constexpr Duration kRecoveryTime = 60s;

bool SameReplicas(const pb::ChunkRecord& a, const pb::ChunkRecord& b) {
  return a.version() == b.version() &&
         std::ranges::equal(PiecesOf(a), PiecesOf(b), {}, &pb::ReplicaRecord::instance, &pb::ReplicaRecord::instance);
}

bool Found(const CheckOutcome& outcome, InstanceId instance) {
  return std::ranges::any_of(outcome.findings, [&](const CheckFinding& f) { return f.instance == instance; });
}

}  // namespace

ChunkChecker::ChunkChecker(const ChunkContext& context, Metrics& metrics, Recovery& recovery, BadReplicas& bad,
                           Builder& builder)
    : ChunkContext(context),
      recovery_(recovery),
      bad_(bad),
      builder_(builder),
      compared_(metrics.counter("shoal_metaserver_compared_chunks_total", "Chunks whose copies were compared")),
      differing_(metrics.counter("shoal_metaserver_differing_chunks_total",
                                 "Chunks whose copies matched their checksums, but differed from each other")) {}

Task<CheckOutcome> ChunkChecker::Check(ChunkId chunk, bool data) {
  CheckOutcome outcome;
  Digests before;
  bool differ = false;
  bool answered = false;
  const auto patience = std::chrono::steady_clock::now() + kRecoveryTime;
  for (int round = 0; round < kRounds && !background_.stopping(); round++) {
    if (round > 0) co_await background_.loop().Sleep(kRoundPause);
    co_await recovery_.WaitFor(chunk);
    Look first, second;
    Status looked = co_await LookAt(chunk, &first);
    if (!looked || first.gone) co_return outcome;
    if (!first.there) {
      const auto& replicas = PiecesOf(first.record);
      const bool none_left =
          std::ranges::all_of(replicas, [&](const auto& r) { return Found(outcome, InstanceId(r.instance())); });
      // Every replica has been found bad or unreachable, so a recovery would have no source. Stop here.
      if (none_left && !outcome.findings.empty()) co_return outcome;
      if (first.unfinished) {
        Task<Status> finish = Recover(chunk, first.record.version());
        co_await finish;  // ignore the result: the next round reads the record again
      }
      if (std::chrono::steady_clock::now() < patience) round = 0;
      continue;
    }
    std::vector<Copy> copies;
    bool table_only = !data || outcome.bytes > 0 || differ;
    co_await AskAll(chunk, &first, table_only, &copies);
    looked = co_await LookAt(chunk, &second);
    if (!looked || second.gone) co_return outcome;
    bool same = second.there && SameReplicas(first.record, second.record);
    // After a power cut, a replica may answer kNotReady until the recovery that its server has requested is done. Try
    // again, except in the last round.
    bool unready = round + 1 < kRounds && std::ranges::any_of(copies, [](const Copy& c) {
                     return !c.answer && c.answer.error().code == ErrorCode::kNotReady;
                   });
    Judge(chunk, first.record.version(), copies, same && !unready, &outcome);
    if (!same || unready) continue;
    answered = true;
    if (IsCoded(first.record)) {
      co_await CompareParts(chunk, &copies, &outcome);
      if (copies.size() < first.record.coding().k())
        outcome.findings.push_back({.what = ScrubVerdict::kBad, .why = "too few parts are known to be good"});
      co_return outcome;
    }
    if (copies.empty() && outcome.findings.empty())
      outcome.findings.push_back({.what = ScrubVerdict::kBad, .why = "no copy is known to be good"});
    Digests now;
    outcome.replicas = 0;
    for (const Copy& copy : copies) {
      if (!copy.answer) continue;
      outcome.replicas++;
      outcome.bytes += copy.answer->bytes();
      now[copy.replica.instance()] = copy.answer->digest();
    }
    differ = std::ranges::any_of(now, [&](const auto& d) { return d.second != now.begin()->second; });
    if (!differ) {
      if (now.size() > 1) compared_.Add();
      co_return outcome;
    }
    bool settled = Settled(copies, first.quiet && second.quiet);
    if (settled && now == before) {
      co_await Repair(chunk, first.record.version(), &copies, &outcome);
      co_return outcome;
    }
    before = settled ? now : Digests();
  }
  if (differ) {
    outcome.findings.push_back({.what = ScrubVerdict::kNotCompared, .why = "it is being written"});
  } else if (!answered) {
    outcome.findings.push_back(
        {.what = ScrubVerdict::kNotRead, .why = "it is being recovered, or its copies are changing"});
  }
  co_return outcome;
}

Task<std::optional<CheckFinding>> ChunkChecker::AcceptOld(ChunkId chunk) {
  Look look;
  const Status looked = co_await LookAt(chunk, &look);
  if (!looked || look.gone || IsCoded(look.record)) co_return std::nullopt;
  auto is_trusted = [this](const pb::ReplicaRecord& r) {
    const ServerEntry* server = servers_.registry().Find(ServerId(r.server()));
    return servers_.IsLive(r.server()) && !Lags(r) && server->suspects() == 0 &&
           damage_.IntegrityOf(InstanceId(r.instance())) != Integrity::kBad;
  };
  if (std::ranges::any_of(look.record.replicas(), is_trusted)) co_return std::nullopt;
  const Status unforced = co_await Recover(chunk, look.record.version());
  if (unforced) co_return std::nullopt;
  const RecoveryRequest request{
      .chunk = chunk, .version = look.record.version(), .for_write = false, .accept_old = true};
  const Status forced = co_await recovery_.Recover(request);
  if (forced) bad_.ServersChanged();
  CheckFinding finding{.what = ScrubVerdict::kStale, .repaired = forced.has_value()};
  finding.why = forced ? "a copy that may lack the latest writes is used from now on"
                       : "no old copy was accepted: " + forced.error().message;
  co_return finding;
}

Task<Status> ChunkChecker::LookAt(ChunkId chunk, Look* look) {
  auto op = [&](View& view) -> Status {
    *look = {};
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    look->gone = !record || !record->written();
    if (look->gone) return {};
    look->record = *record;
    const bool running = recovery_.Running(chunk);
    look->there = !HasPendingRaise(*record) && !running;
    look->unfinished = HasPendingRaise(*record) && !running;
    look->quiet = look->there && writers_.IsQuiet(*record);
    return {};
  };
  CO_TRY(co_await driver_.Execute(op));
  co_return Status();
}

Task<Status> ChunkChecker::Recover(ChunkId chunk, uint32_t version) {
  return recovery_.Recover({.chunk = chunk, .version = version, .for_write = false});
}

Task<void> ChunkChecker::AskAll(ChunkId chunk, const Look* look, bool table_only, std::vector<Copy>* copies) {
  for (const pb::ReplicaRecord& replica : PiecesOf(look->record)) {
    if (damage_.IsBad(InstanceId(replica.instance())) || Lags(replica)) continue;
    copies->push_back({replica, Fail(ErrorCode::kUnavailable, "its server is down")});
  }
  TaskGroup group(background_.loop());
  for (Copy& copy : *copies) {
    if (servers_.IsLive(copy.replica.server())) group.Spawn(Ask(chunk, look->record.version(), table_only, &copy));
  }
  co_await group.Join();
}

Task<void> ChunkChecker::Ask(ChunkId chunk, uint32_t version, bool table_only, Copy* copy) {
  pb::ScrubReplicaRequest request;
  request.set_chunk(chunk.value);
  request.set_version(version);
  request.set_instance(copy->replica.instance());
  request.set_table_only(table_only);
  copy->answer = co_await servers_.Call<pb::ScrubReplicaResponse>(copy->replica.server(), pb::SCRUB_REPLICA, request,
                                                                  table_only ? kCheckTableTimeout : kDataTimeout);
}

void ChunkChecker::Judge(ChunkId chunk, uint32_t version, const std::vector<Copy>& copies, bool same,
                         CheckOutcome* outcome) {
  for (const Copy& copy : copies) {
    InstanceId instance(copy.replica.instance());
    if (copy.answer || Found(*outcome, instance)) continue;
    const Error& why = copy.answer.error();
    CheckFinding finding{copy.replica.server(), instance, ScrubVerdict::kUnreachable, ToString(why)};
    finding.part = copy.replica.part();
    switch (why.code) {
      case ErrorCode::kCorrupt:
      case ErrorCode::kIo:
      case ErrorCode::kNoReplica:
        finding.what = why.code == ErrorCode::kNoReplica ? ScrubVerdict::kMissing : ScrubVerdict::kBad;
        // Report the replica as bad for every version (~0u), so that a later version of the chunk does not clear the
        // report. kCorrupt is taken to mean that only some blocks are bad; if it is worse, the chunkserver says so
        // during the recovery.
        if (why.code == ErrorCode::kCorrupt) {
          bad_.Add(chunk, instance, ~0u, true);
        } else {
          bad_.AddAbsent(chunk, instance, ~0u, ServerId(copy.replica.server()));
        }
        break;
      case ErrorCode::kVersionMismatch:
        if (!same) continue;
        finding.what = ScrubVerdict::kStale;
        bad_.AddStale(chunk, instance, version);
        break;
      default:
        if (!same) continue;
    }
    journal_.Note({.kind = EventKind::kReplicaBad,
                   .text = fmt::format("chunk {:016x}: {} on {} is {}: {}", chunk.value,
                                       finding.part ? fmt::format("part {}", finding.part) : "the replica",
                                       servers_.NameOf(copy.replica.server()), WordOf(finding.what), finding.why),
                   .chunk = chunk,
                   .server = ServerId(copy.replica.server())});
    outcome->findings.push_back(std::move(finding));
  }
}

bool ChunkChecker::Settled(const std::vector<Copy>& copies, bool quiet) {
  if (quiet) return true;
  const pb::ScrubReplicaResponse* first = nullptr;
  for (const Copy& copy : copies) {
    if (!copy.answer) continue;
    const pb::ScrubReplicaResponse& a = *copy.answer;
    if (!first) first = &a;
    if (!a.known() || a.numbering() != first->numbering() || a.applied() != first->applied()) return false;
  }
  return true;
}

Task<void> ChunkChecker::Repair(ChunkId chunk, uint32_t version, const std::vector<Copy>* copies,
                                CheckOutcome* outcome) {
  std::map<uint64_t, size_t> votes;
  size_t away = 0;
  bool in_doubt = false;
  for (const Copy& copy : *copies) {
    if (copy.answer) {
      votes[copy.answer->digest()]++;
      in_doubt |= copy.answer->in_doubt();
    } else {
      away += !IsReplicaError(copy.answer.error().code);
    }
  }
  auto most = std::ranges::max_element(votes, {}, [](const auto& v) { return v.second; });
  size_t all = copies->size();
  differing_.Add();
  journal_.Note(
      {.kind = EventKind::kCopiesDiffer,
       .text = fmt::format(
           "chunk {:016x} version {}: there are {} different versions among {} copies, although each matches its checksums",
           chunk.value, version, votes.size(), all),
       .chunk = chunk});
  if (!in_doubt && most->second * 2 > outcome->replicas + away) {
    for (const Copy& copy : *copies) {
      if (!copy.answer || copy.answer->digest() == most->first) continue;
      InstanceId instance(copy.replica.instance());
      LogError("chunk {:016x}: dropping the replica on server {}, which differs from {} equal ones", chunk.value,
               copy.replica.server(), most->second);
      outcome->findings.push_back({copy.replica.server(), instance, ScrubVerdict::kDifferent,
                                   fmt::format("it differs from {} other copies, which are equal", most->second)});
      bad_.Add(chunk, instance, version);
    }
    co_return;
  }
  CheckFinding finding{.what = ScrubVerdict::kDifferent, .why = "the copies differ, and there is no majority"};
  if (away > 0) {
    finding.why += "; waiting for the servers of other copies, which are down";
  } else {
    Status recovered = co_await Recover(chunk, version);
    finding.repaired = recovered.has_value();
    finding.why +=
        recovered ? "; all were made equal to the copy with the latest writes" : ": " + ToString(recovered.error());
  }
  outcome->findings.push_back(std::move(finding));
}

}  // namespace shoal::meta
