#include "metaserver/chunks/bad_replicas.h"

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/recovery.h"

namespace shoal::meta {
namespace {

constexpr size_t kReportsAtOnce = 8;
constexpr Duration kFirstReportPause = 1s, kLongestReportPause = 60s;
constexpr Duration kLostPause = 600s;  // of a block that is good nowhere: it may be overwritten

}  // namespace

void BadReplicas::Add(ChunkId chunk, InstanceId instance, uint32_t version, bool damaged) {
  auto [it, fresh] = replicas_.emplace(instance, Replica{.chunk = chunk, .version = version, .damaged = damaged});
  if (fresh) due_.emplace(SteadyTime{}, instance);
  it->second.damaged &= damaged;
  it->second.again = true;
  it->second.forgotten = false;
  Tick();
}

void BadReplicas::AddAbsent(ChunkId chunk, InstanceId instance, uint32_t version, ServerId server) {
  Add(chunk, instance, version);
  if (auto it = replicas_.find(instance); it != replicas_.end()) it->second.absent_on = server;
}

void BadReplicas::ForgetAbsent(ServerId server) {
  for (auto& [instance, replica] : replicas_) replica.forgotten |= replica.absent_on == server;
  std::erase_if(due_,
                [this](const auto& due) { return replicas_[due.second].forgotten && replicas_.erase(due.second); });
}

std::vector<std::pair<ChunkId, InstanceId>> BadReplicas::List() const {
  std::vector<std::pair<ChunkId, InstanceId>> list;
  for (const auto& [instance, replica] : replicas_) list.emplace_back(replica.chunk, instance);
  return list;
}

void BadReplicas::Tick() {
  auto now = std::chrono::steady_clock::now();
  while (running_ < kReportsAtOnce && !state_.stopping() && !due_.empty() && due_.begin()->first <= now) {
    InstanceId instance = due_.begin()->second;
    due_.erase(due_.begin());
    running_++;
    state_.tasks.Spawn(Run(instance));
  }
}

void BadReplicas::ServersChanged() {
  for (auto& [at, instance] : std::exchange(due_, {})) {
    replicas_[instance].pause = {};
    due_.emplace(SteadyTime{}, instance);
  }
}

Task<void> BadReplicas::Run(InstanceId instance) {
  Replica& replica = replicas_[instance];
  const bool damaged = replica.damaged;
  replica.again = false;
  RecoveryRequest request;
  request.chunk = replica.chunk;
  request.bad = instance;
  request.version = replica.version;
  request.damaged = damaged;
  request.for_write = false;
  Status done = co_await state_.recovery->Recover(request);
  running_--;
  auto lost = state_.lost_blocks.find(replica.chunk);
  if (replica.forgotten) {
    replicas_.erase(instance);
  } else if (done && replica.again) {  // there is more to it
    due_.emplace(SteadyTime{}, instance);
  } else if (done && damaged && lost != state_.lost_blocks.end()) {
    Journal& journal = *state_.context.journal;
    journal.Note(
        {.kind = EventKind::kChunkDamaged,
         .text = fmt::format(
             "chunk {:016x}: {} blocks, starting with block {}, are damaged in every replica; the rest is readable and writable",
             replica.chunk.value, lost->second.count, lost->second.first),
         .chunk = replica.chunk,
         .cause = journal.About(replica.chunk)});
    due_.emplace(std::chrono::steady_clock::now() + kLostPause, instance);
  } else if (done || done.error().code == ErrorCode::kNotFound) {
    replicas_.erase(instance);
  } else {
    if (replica.pause == Duration{}) {
      LogError("chunk {:016x}: a bad replica could not be replaced yet: {}", replica.chunk.value,
               ToString(done.error()));
    }
    replica.pause = std::clamp(replica.pause * 2, kFirstReportPause, kLongestReportPause);
    due_.emplace(std::chrono::steady_clock::now() + replica.pause, instance);
  }
  // The next one, off this stack.
  state_.context.loop.Post([this, alive = state_.alive] {
    if (*alive) Tick();
  });
}

}  // namespace shoal::meta
