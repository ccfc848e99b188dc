// TransferScheduler: decides when a chunk may be copied, moved or converted. Pure: time is handed in.
#pragma once

#include <array>
#include <functional>
#include <string>
#include <tuple>

#include "metaserver/scheduler/pace.h"
#include "metaserver/scheduler/repair_queue.h"

namespace shoal::meta {

enum class TransferKind : uint8_t {
  kCopyOnWrite,      // a writer gets its own copy of a shared chunk
  kRepairForWriter,  // a writer waits for enough copies
  kHeal,             // a damaged replica is mended from the others
  kRecall,           // a retired replica or part comes back
  kRepair,           // a chunk of the RepairQueue gets the copies or parts that it lacks
  kSetCopies,        // the same, after `shoal replicas set`
  kCopyReplica,      // a step of a repair or of kSetCopies, once its target is chosen
  kRebuildPart,      // the same for a coded chunk
  kMove,             // for the balance, a drain, or a storage class
  kConvert,          // between copies and a code, by a policy
};
inline constexpr size_t kTransferKinds = static_cast<size_t>(TransferKind::kConvert) + 1;

// Why a transfer may not start now. Describe, in scheduler.cc, has a sentence for each.
enum class TransferWait : uint8_t {
  // These hold up all transfers of a kind.
  kStartingUp,
  kStopped,
  kPaused,
  kOutsideHours,
  kRepairsFirst,
  kBackoff,
  kClusterSlots,
  // These hold up one transfer.
  kSameChunk,
  kReserve,
  kWeakerChunk,
  kServerSlots,
  kRate,
};
const char* Describe(TransferWait wait);

// A plain value.
struct Transfer {
  TransferKind kind;
  ChunkId chunk{};
  ServerId source{};  // only of a move
  std::vector<ServerId> targets{};
  uint64_t bytes = 0;        // that each of these servers sends or receives, if the kind is paced
  int tolerance = 0;         // kRebuildPart: the further failures that the chunk survives
  bool use_reserve = false;  // kConvert: it needs the room that servers keep free
};

// What holds for the whole cluster at one moment. A plain value.
struct TransferConditions {
  bool servers_back = true, clients_back = true;  // since the metaserver's start
  bool reconciled = true;                         // false after a restore, until all servers have reported
  bool moves_stopped = false, policies_paused = false;
  bool moves_in_hours = true, conversions_in_hours = true;  // or the operator has said `shoal rebalance start`
};

// Owns the priorities, slots, rates and pauses of all transfers; scheduler.cc has the rules. Those who find work
// propose it with TryStart, carry it out by their own protocols, and call Finish. They propose refused work again when
// a transfer has finished, and at the next tick. Nothing here is durable. Namespace thread; owner: ChunkService.
class TransferScheduler {
 public:
  static constexpr uint64_t kDefaultRate = 64ULL << 20;

  // `conditions` is called for each decision, and must be quick.
  explicit TransferScheduler(std::function<TransferConditions()> conditions) : conditions_(std::move(conditions)) {}
  // Ten times a second.
  void Tick(SteadyTime now, size_t live_servers);

  // Starts the transfer, or returns why it must wait.
  std::optional<TransferWait> TryStart(const Transfer& transfer);
  // For one that never waits, or of which WhyWait has just said nothing.
  void Start(const Transfer& transfer);
  // `more_bytes`: what it has moved beyond Transfer::bytes.
  void Finish(const Transfer& transfer, uint64_t more_bytes = 0);
  // A refused kRebuildPart keeps stronger chunks from its target until this is called.
  void Withdraw(const Transfer& transfer);

  // Why no transfer of the kind may start, however few are running.
  std::optional<TransferWait> WhyHeld(TransferKind kind) const;
  // Without a chunk or servers, it gives only the reasons that hold up the whole kind.
  std::optional<TransferWait> WhyWait(const Transfer& transfer) const;
  std::optional<TransferWait> WhyTargetIsBusy(TransferKind kind, ServerId target) const;
  // For people: what is done to the chunk, or what it waits for. Empty: nobody has proposed anything.
  std::string Explain(ChunkId chunk) const;
  // For people: the transfers that are running on the server, or nothing.
  std::string Explain(ServerId server) const;

  size_t running(TransferKind kind) const { return Of(kind).running.size(); }
  bool IsRunning(TransferKind kind, ChunkId chunk) const { return Of(kind).running.contains(chunk); }
  size_t SlotsInCluster(TransferKind kind) const;
  // When a transfer of the kind last ran on the server.
  SteadyTime LastRun(TransferKind kind, ServerId server) const { return LaneOf(kind, server).ran; }

  RepairQueue& repairs() { return repairs_; }
  // Repairs are running, or can start at once.
  bool repairing() const { return !repairs_.empty() || running_repairs() > 0; }
  // The repairs that are queued, postponed or running.
  size_t repair_backlog() const { return repairs_.size() + repairs_.postponed() + running_repairs(); }
  std::vector<ChunkId> ListRepairs() const;

  static Backoff BackoffOf(TransferKind kind);
  void PostponeRepair(ChunkId chunk) { repairs_.Postpone(chunk, BackoffOf(TransferKind::kRepair), now_); }
  // Holds up the whole kind for a pause, which grows with each call until ResetPause.
  void Pause(TransferKind kind);
  void ResetPause(TransferKind kind, bool end_it);

  // The bytes per second that moves and conversions together may send from, and to, each server.
  void SetRate(uint64_t rate) { rate_ = rate; }
  uint64_t rate() const { return rate_; }
  // Once a second: how long clients have waited for a chunkserver, and for the metaserver.
  void ObserveClients(ServerId server, const ClientWork& work);
  void ObserveClients(const ClientWork& work);
  // The share of the rate that its clients leave, up to 1.
  double ShareOf(ServerId server) const;
  double metaserver_share() const { return metaserver_share_.value(); }
  // The bytes per second that the server may send now; that it may receive by transfers of the kind, never 0.
  double RateFrom(ServerId server) const;
  uint64_t RateTo(TransferKind kind, ServerId server) const;

 private:
  // The transfers of one kind on one server.
  struct Lane {
    size_t running = 0, receiving = 0;  // all; those that write to the server
    Budget in, out;
    SteadyTime ran, wanted;  // when one last ran; when one last wrote to the server, or was refused that
  };
  struct Server {
    std::array<Lane, kTransferKinds> lanes;
    Share share;
  };
  struct Kind {
    std::multiset<ChunkId> running;
    std::map<ChunkId, std::pair<TransferWait, SteadyTime>> refused;  // lately
    SteadyTime ran, paused_until;
    Duration pause{};
  };
  Kind& Of(TransferKind kind) { return kinds_.at(static_cast<size_t>(kind)); }
  const Kind& Of(TransferKind kind) const { return kinds_.at(static_cast<size_t>(kind)); }
  Lane& MutableLane(TransferKind kind, ServerId server) { return servers_[server].lanes.at(static_cast<size_t>(kind)); }
  const Lane& LaneOf(TransferKind kind, ServerId server) const;
  size_t running_repairs() const;
  bool IsBeingRepaired(ChunkId chunk) const;
  bool RepairsWait() const;
  bool IsRecent(SteadyTime time) const;
  std::string ExplainRepair(ChunkId chunk) const;
  void Account(const Transfer& transfer, int change, uint64_t bytes);

  const std::function<TransferConditions()> conditions_;
  SteadyTime now_;
  size_t live_servers_ = 0;
  uint64_t rate_ = kDefaultRate;
  std::array<Kind, kTransferKinds> kinds_;
  std::map<ServerId, Server> servers_;
  Share metaserver_share_;
  RepairQueue repairs_;
  std::set<std::tuple<ServerId, int, ChunkId>> waiting_rebuilds_;  // by target, then by tolerance
  bool reserve_in_use_ = false;
};

}  // namespace shoal::meta
