#include "metaserver/balance/mover.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/events/journal.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/transfers/part_repair.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/policy_table.h"

namespace shoal::meta {
namespace {

const size_t kLookAhead = TestCap<size_t>(512);  // moves that are looked at for one that may begin
constexpr Duration kSpeedMemory = 30s;
constexpr double kFirstSeconds = 2;  // of moving, before anything is said about the speed

}  // namespace

void Mover::Take(std::vector<PlannedMove> moves, std::vector<ServerId> servers, uint64_t cause) {
  Forget();
  cause_ = cause;
  moves_ = std::move(moves);
  by_index_ = std::move(servers);
  left_chunks_ += moves_.size();
  for (const PlannedMove& move : moves_) {
    left_bytes_ += move.bytes;
    flows_[by_index_[move.from]].out_left += move.bytes;
    flows_[by_index_[move.to]].in_left += move.bytes;
  }
}

void Mover::Forget() {
  for (const PlannedMove& move : waiting_) Leave(move.bytes, by_index_[move.from], by_index_[move.to]);
  for (; next_ < moves_.size(); ++next_)
    Leave(moves_[next_].bytes, by_index_[moves_[next_].from], by_index_[moves_[next_].to]);
  waiting_.clear();
  moves_ = {};
  next_ = 0;
}

void Mover::Leave(uint64_t bytes, ServerId from, ServerId to) {
  --left_chunks_;
  left_bytes_ -= bytes;
  flows_[from].out_left -= bytes;
  flows_[to].in_left -= bytes;
}

void Mover::Look(SteadyTime now) {
  if (left_chunks_ == 0 && scheduler_.running(TransferKind::kMove) == 0) samples_.clear();
  if (left_chunks_ > 0) samples_.emplace_back(now, moved_bytes_);
  while (!samples_.empty() && now - samples_.front().first > kSpeedMemory) samples_.pop_front();
}

void Mover::StartSome() {
  if (background_.stopping() || scheduler_.WhyHeld(TransferKind::kMove)) return;
  waits_.clear();
  std::set<ChunkId> passed;  // of which an earlier move waits
  for (size_t i = 0; !waits_.contains(TransferWait::kClusterSlots);) {
    if (i == waiting_.size()) {
      if (next_ == moves_.size() || waiting_.size() >= kLookAhead) break;
      waiting_.push_back(moves_[next_++]);
    }
    const PlannedMove move = waiting_[i];
    const Transfer transfer{TransferKind::kMove, move.chunk, by_index_[move.from], {by_index_[move.to]}, move.bytes};
    if (const auto wait = passed.contains(move.chunk) ? TransferWait::kSameChunk : scheduler_.TryStart(transfer)) {
      waits_.insert(*wait);
      passed.insert(move.chunk);
      ++i;
    } else {
      waiting_.erase(waiting_.begin() + static_cast<std::ptrdiff_t>(i));
      Begin(move, transfer, InstanceId());
    }
  }
  StartLocal();
}

// What servers want on another of their disks. Each is tried once for each time that it is said.
void Mover::StartLocal() {
  for (auto& [id, entry] : servers_.registry().all()) {
    while (!entry.leaving.empty() && !scheduler_.WhyWait({TransferKind::kMove, {}, id, {id}})) {
      const auto [chunk, instance] = entry.leaving.back();
      entry.leaving.pop_back();
      const Transfer transfer{TransferKind::kMove, chunk, id, {id}};
      if (servers_.IsLive(id.value) && !scheduler_.TryStart(transfer)) Begin({.chunk = chunk}, transfer, instance);
    }
  }
}

void Mover::Begin(const PlannedMove& move, const Transfer& transfer, InstanceId leaves) {
  if (!move.part) servers_.registry().Promise(transfer.targets[0], move.bytes);  // PartRepairer does so itself
  Job job;
  job.transfer = transfer;
  job.chunk = move.chunk;
  job.part = move.part;
  job.reason = move.reason;
  job.from = transfer.source.value;
  job.target = transfer.targets[0].value;
  job.leaves = leaves;
  background_.Spawn(Run(std::move(job)));
}

Task<void> Mover::Run(Job job) {
  // Off the stack of whoever begins several.
  co_await background_.loop().Sleep(0s);
  Status carried = co_await Carry(&job);
  if (carried && !job.obsolete && !job.local()) {
    moved_bytes_ += job.transfer.bytes;
    ++moved_chunks_;
  }
  if (!carried) {
    ++failed_;
    LogInfo("chunk {:016x} could not be moved off server {} yet: {}", job.chunk.value, job.from,
            ToString(carried.error()));
  }
  scheduler_.Finish(job.transfer, job.local() ? job.bytes : 0);  // the size of a local one was not known
  if (!job.local()) {
    Leave(job.transfer.bytes, ServerId(job.from), ServerId(job.target));
    last_end_ = std::chrono::steady_clock::now();
  }
  background_.Post([this] { StartSome(); });
}

bool Mover::IsObsolete(const Job& job, const pb::ChunkRecord& record, int64_t now_ns) const {
  const pb::ReplicaRecord* piece = PieceOn(record, ServerId(job.from));
  if (!piece || (job.leaves && job.leaves.value != piece->instance())) return true;
  if (!IsCoded(record) && Redundancy::AsRecorded(record).missing() > 0) return true;
  if (record.policy() && recovery_.Running(job.chunk)) return true;  // a move would cancel its conversion
  if (job.local()) return false;
  if (IsCoded(record) != job.part || PieceOn(record, ServerId(job.target))) return true;
  const ServerEntry* target = servers_.registry().Find(ServerId(job.target));
  return job.reason == MoveReason::kClass &&
         (policies_.paused() || !target || target->storage_class != policies_.ClassOf(record, now_ns));
}

Status Mover::Plan(View& view, Job* job) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(job->chunk));
  job->obsolete = !record || IsObsolete(*job, *record, view.now_ns());
  if (job->obsolete) return {};
  job->leaves = InstanceId(PieceOn(*record, ServerId(job->from))->instance());
  const ServerEntry* target = servers_.registry().Find(ServerId(job->target));
  if (!servers_.IsLive(job->target) || !target || (target->marks.draining && !job->local())) {
    return Fail(ErrorCode::kUnavailable, fmt::format("server {} accepts no more replicas", job->target));
  }
  job->record = *record;
  if (IsCoded(*record)) return {};
  if (!copier_.ChooseSource(job->from, job)) return Fail(ErrorCode::kUnavailable, "no live replica");
  TRY_ASSIGN(job->instance, view.NewInstanceId());
  return {};
}

Task<Status> Mover::Carry(Job* job) {
  auto plan = [&](View& view) { return Plan(view, job); };
  CO_TRY(co_await driver_.Execute(plan));
  if (job->obsolete) co_return Status();
  if (IsCoded(job->record)) co_return co_await CarryPart(job);
  // Nothing was written: there is nothing to copy, and a recovery finds it another place than a draining server. Or a
  // recovery was interrupted by a restart: it has to come to its end first, and the next plan moves the chunk.
  if (!job->record.written() || job->record.pending_version()) {
    RecoveryRequest request{.chunk = job->chunk, .version = job->record.version(), .for_write = false};
    co_return co_await recovery_.Recover(request);
  }
  job->max_bytes_per_second = scheduler_.rate();
  copier_.Begin(*job);
  Status done = co_await copier_.MakeCopy(job);
  if (done) done = co_await copier_.TakeInByRecovery(job, job->leaves);
  copier_.End(*job);
  if (done) NoteMoved(*job);
  if (done) co_return done;
  Status discarded = co_await copier_.DiscardCopy(job);
  co_return discarded ? done : discarded;
}

Task<Status> Mover::CarryPart(Job* job) {
  const PartMove move{job->chunk, job->leaves, ServerId(job->target), scheduler_.rate()};
  const Result<uint64_t> moved = co_await parts_.Move(move);
  job->obsolete = !moved && moved.error().code == ErrorCode::kNotFound;
  if (job->obsolete) co_return Status();
  if (!moved) co_return Fail(moved.error());
  job->bytes = *moved;
  NoteMoved(*job);
  co_return Status();
}

void Mover::NoteMoved(const Job& job) {
  const uint32_t part = FindPiece(job.record, job.leaves)->part();
  std::string to = job.local() ? "another of its disks" : servers_.NameOf(job.target);
  journal_.Note({.kind = EventKind::kMoved,
                 .text = fmt::format("{}chunk {:016x} moved from {} to {} ({} bytes)",
                                     part ? fmt::format("part {} of ", part) : "", job.chunk.value,
                                     servers_.NameOf(job.from), to, job.bytes),
                 .chunk = job.chunk,
                 .server = ServerId(job.target),
                 .cause = job.local() ? 0 : cause_});
}

const Mover::Flow* Mover::FlowOf(ServerId server) const {
  auto it = flows_.find(server);
  return it == flows_.end() ? nullptr : &it->second;
}

double Mover::speed() const {
  if (samples_.size() < 2) return 0;
  double seconds = std::chrono::duration<double>(samples_.back().first - samples_.front().first).count();
  return seconds < kFirstSeconds ? 0 : static_cast<double>(samples_.back().second - samples_.front().second) / seconds;
}

// By what was moved lately, but no sooner than the budget of the server with the most to move allows.
double Mover::TimeLeft() const {
  double most = 0;
  for (const auto& [id, flow] : flows_) {
    double rate = scheduler_.RateFrom(id);
    if (rate > 0) most = std::max(most, static_cast<double>(std::max(flow.in_left, flow.out_left)) / rate);
  }
  if (left_chunks_ == 0) return 0;
  return speed() > 0 ? std::max(most, static_cast<double>(left_bytes_) / speed()) : -1;
}

uint64_t Mover::RateFor(double seconds) const {
  uint64_t most = 0;
  for (const auto& [id, flow] : flows_) most = std::max({most, flow.in_left, flow.out_left});
  return static_cast<uint64_t>(static_cast<double>(most) / std::max(1.0, seconds));
}

std::string Mover::Limit() const {
  if (left_chunks_ == 0) return "";
  double least = scheduler_.metaserver_share();
  std::string who = "the metaserver";
  for (const auto& [id, flow] : flows_) {
    const ServerEntry* entry = servers_.registry().Find(id);
    if (!entry || (flow.in_left == 0 && flow.out_left == 0) || scheduler_.ShareOf(id) >= least) continue;
    least = scheduler_.ShareOf(id);
    who = entry->name;
  }
  if (least < 0.95)
    return fmt::format("clients of {} see higher latency, so moves run at {:.0f} % of their rate", who, 100 * least);
  if (waits_.contains(TransferWait::kRate)) return "the rate";
  const bool no_slot = waits_.contains(TransferWait::kServerSlots) || waits_.contains(TransferWait::kClusterSlots);
  return no_slot ? "the number of concurrent copies" : "the servers";
}

}  // namespace shoal::meta
