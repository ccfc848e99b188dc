// TransferScheduler: decides when a chunk may be copied, moved or converted. Pure: time is handed in.
#pragma once

#include <array>
#include <functional>
#include <string>
#include <tuple>
#include <unordered_map>

#include "metaserver/scheduler/pace.h"
#include "metaserver/scheduler/repair_queue.h"

namespace shoal::meta {

enum class TransferKind : uint8_t {
  kCopyOnWrite,      // a writer gets its own copy of a shared chunk
  kRepairForWriter,  // a writer waits for enough copies
  kHeal,             // a damaged replica is mended from the others
  kRecall,           // a retired replica or part comes back
  kSettle,           // a recovery settles a replica in doubt, or one that is newer than its record
  kRepair,           // a chunk of the RepairQueue gets the copies or parts that it lacks
  kSetCopies,        // the same, after `shoal replicas set`
  kCopyReplica,      // a step of a repair or of kSetCopies, once its target is chosen
  kRebuildPart,      // the same for a coded chunk
  kCompare,          // scrubbing compares the copies of a chunk
  kMove,             // for the balance, a drain, or a storage class
  kConvert,          // between copies and a code, by a policy
};
inline constexpr size_t kTransferKinds = static_cast<size_t>(TransferKind::kConvert) + 1;

// Why a transfer may not start now. Describe has a sentence for each.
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
  kRepairsOnServer,
  kServerSlots,
  kRate,
  kClients,
};
const char* Describe(TransferWait wait);

// A plain value.
struct Transfer {
  TransferKind kind;
  ChunkId chunk{};
  ServerId source{};  // of a move or a copy
  std::vector<ServerId> targets{};
  uint64_t bytes = 0;        // that each of these servers sends or receives
  int tolerance = 0;         // of a step of a repair: the further failures that the chunk survives
  bool use_reserve = false;  // kConvert: it needs the room that servers keep free
};

// What holds for the whole cluster at one moment. A plain value.
struct TransferConditions {
  bool servers_back = true, clients_back = true;  // since the metaserver's start
  bool reconciled = true;                         // false after a restore, until all servers have reported
  bool moves_stopped = false, policies_paused = false;
  bool moves_in_hours = true, conversions_in_hours = true;  // or the operator has said `shoal rebalance start`
};

// Owns the priorities, budgets, rates and pauses of all transfers; scheduler.cc has the rules. Those who find work
// propose it with TryStart or Enqueue, carry it out by their own protocols, and call Finish. They propose refused work
// again when a transfer has finished, and at the next tick. No call costs more with more transfers running or waiting.
// Nothing here is durable. Namespace thread; owner: ChunkService.
class TransferScheduler {
 public:
  // Bytes per second that are expected of a disk until something has been measured. Nothing is limited to it.
  static constexpr uint64_t kDiskRate = 50'000'000;
  static constexpr size_t kCopiesAtSetRate = 2;  // that a server receives at once where a copy rate is set
  // Whether the transfer has started. It must not call the scheduler.
  using Wake = std::function<void(bool started)>;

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
  // For one with servers that TryStart has just refused. It starts as soon as it may: by kind, then the weakest chunk
  // first. A step of a repair gives up after a while, as its plan gets old, and a move if its chunk is being repaired.
  void Enqueue(Transfer transfer, Wake wake);
  // All that wait give up.
  void EndWaits();
  void EndWaits(TransferKind kind);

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
  size_t waiting(TransferKind kind) const { return Of(kind).waiting.size(); }
  // What holds up one of these.
  std::optional<TransferWait> WhyOneWaits(TransferKind kind) const;
  bool IsRunning(TransferKind kind, ChunkId chunk) const { return Of(kind).running.contains(chunk); }
  // So many of the kind are worth taking up at once; each then waits for its own servers. It follows the disks,
  // and the size of the chunks.
  size_t SlotsInCluster(TransferKind kind, uint64_t bytes = UINT64_MAX) const;
  // When a transfer of the kind last ran on the server.
  SteadyTime LastRun(TransferKind kind, ServerId server) const { return LaneOf(kind, server).ran; }

  RepairQueue& repairs() { return repairs_; }
  // Starts a kRepair for the next chunk of the queue, when WhyWait has just said nothing of that kind. Nothing: the
  // chunk is being repaired already, and is postponed.
  std::optional<RepairQueue::Entry> StartNextRepair();
  // Repairs are running, or can start at once.
  bool repairing() const { return !repairs_.empty() || running_repairs() > 0; }
  // The repairs that are queued, postponed or running. Not 0 while the queue has left any out.
  size_t repair_backlog() const {
    return std::max<size_t>(repairs_.size() + repairs_.postponed() + running_repairs(), repairs_.left_out() > 0);
  }
  std::vector<ChunkId> ListRepairs() const;

  static Backoff BackoffOf(TransferKind kind);
  void PostponeRepair(ChunkId chunk) { repairs_.Postpone(chunk, BackoffOf(TransferKind::kRepair), now_); }
  // Holds up the whole kind for a pause, which grows with each call until ResetPause.
  void Pause(TransferKind kind);
  void ResetPause(TransferKind kind, bool end_it);

  // The bytes per second that moves and conversions together may send from, and to, each server. 0: as many as the
  // disks do in the time that clients leave, or in all the time if it is `hurried`.
  void SetRate(uint64_t rate, bool hurried = false);
  uint64_t rate() const { return rate_; }
  // As MetaServerOptions::copy_rate.
  void SetCopyRate(std::optional<uint64_t> rate) { copy_rate_ = rate; }
  // Once a second: the disks of a server that work. One that was never named has one.
  void SetDisks(ServerId server, size_t disks);
  size_t DisksOf(ServerId server) const { return std::max<size_t>(1, ServerOf(server).disks); }
  // Once a second: how long clients have waited for a chunkserver, and for the metaserver.
  void ObserveClients(ServerId server, const ClientWork& work);
  void ObserveClients(const ClientWork& work);
  // The share of the rate, or of the time, that its clients leave to moves, up to 1.
  double ShareOf(ServerId server) const;
  double metaserver_share() const { return metaserver_share_.value(); }
  // The bytes per second that the server may send now; that it may receive by transfers of the kind, never 0. Where no
  // rate is set, they are only expected.
  double RateFrom(ServerId server) const;
  uint64_t RateTo(TransferKind kind, ServerId server) const;

 private:
  // The transfers of one kind on one server.
  struct Lane {
    size_t running = 0, receiving = 0;  // all; those that write to the server
    uint64_t load = 0;                  // their costs
    Budget in, out;
    SteadyTime ran, wanted;  // when one last ran; when one last wrote to the server, or was refused that
  };
  using Place = std::tuple<int, uint64_t>;  // of a waiter: its tolerance and its number
  static constexpr size_t kRanks = 4;
  struct Server {
    std::array<Lane, kTransferKinds> lanes;
    std::array<std::set<Place>, kRanks> waiting;  // for this server, by rank
    size_t disks = 0;
    double window = 4;  // large transfers at once that it has shown itself fit for
    Share share;
    Duration observed{};  // ClientWork::at
    Duty duty;
    Budget copies;  // where a copy rate is set
  };
  struct Run {
    ServerId source, target;
    uint64_t cost = 0;
    SteadyTime started;
  };
  struct Waiter {
    Transfer transfer;
    Wake wake;
    ServerId server;  // in whose queue it is
    SteadyTime since;
  };
  struct Kind {
    std::multimap<ChunkId, Run> running;
    uint64_t load = 0;
    std::set<std::pair<ChunkId, uint64_t>> waiting;                  // with the waiter's number
    std::map<ChunkId, std::pair<TransferWait, SteadyTime>> refused;  // lately
    SteadyTime ran, paused_until;
    Duration pause{};
  };
  struct Obstacle {
    TransferWait wait;
    ServerId server;
  };
  Kind& Of(TransferKind kind) { return kinds_.at(static_cast<size_t>(kind)); }
  const Kind& Of(TransferKind kind) const { return kinds_.at(static_cast<size_t>(kind)); }
  const Server& ServerOf(ServerId server) const;
  Server& Activate(ServerId server);
  Lane& MutableLane(TransferKind kind, ServerId server) { return Activate(server).lanes.at(static_cast<size_t>(kind)); }
  const Lane& LaneOf(TransferKind kind, ServerId id) const { return ServerOf(id).lanes.at(static_cast<size_t>(kind)); }
  size_t running_repairs() const;
  size_t disks() const { return std::max({disks_, live_servers_, size_t{1}}); }
  bool IsBeingRepaired(ChunkId chunk) const;
  bool RepairsWait() const;
  bool RepairsAreNew() const;
  bool IsRecent(SteadyTime time) const;
  double MetaserverSpare() const;
  bool Yields(const Transfer& transfer) const;
  bool IsSmall(const Transfer& transfer) const;
  uint64_t CostOf(const Transfer& transfer) const;
  std::optional<TransferWait> WhyClusterIsBusy(TransferKind kind) const;
  std::optional<TransferWait> WhyServerIsBusy(const Transfer& transfer, ServerId id, bool receives) const;
  bool IsFull(const Server& server, TransferKind kind) const;
  std::optional<Obstacle> FindObstacle(const Transfer& transfer) const;
  std::string ExplainRepair(ChunkId chunk) const;
  void Account(const Transfer& transfer, int change, uint64_t cost, uint64_t bytes);
  bool TickServer(ServerId id, Server& server, double seconds);
  void WakeWaiters(ServerId id);
  void StartWaitingStep(ChunkId chunk);
  void EndWait(uint64_t number, bool start);

  const std::function<TransferConditions()> conditions_;
  SteadyTime now_;
  size_t live_servers_ = 0, disks_ = 0;
  uint64_t rate_ = 0;
  bool hurried_ = false;
  std::optional<uint64_t> copy_rate_;
  std::array<Kind, kTransferKinds> kinds_;
  std::unordered_map<ServerId, Server> servers_;
  std::set<ServerId> active_;  // where transfers run or wait, or budgets are overdrawn: a tick looks at no others
  std::map<uint64_t, Waiter> waiters_;  // by rising numbers
  std::set<uint64_t> expiring_;         // those of them that give up
  uint64_t last_waiter_ = 0;
  Share metaserver_share_;
  Budget metaserver_time_;  // in microseconds of the namespace thread
  RepairQueue repairs_;
  SteadyTime repairing_since_;  // 0: not at the last tick
  bool reserve_in_use_ = false;
};

}  // namespace shoal::meta
