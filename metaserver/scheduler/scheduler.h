// TransferScheduler: decides when a chunk may be copied, moved or converted. Pure: the caller supplies the time.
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
  kRepairForWriter,  // repair of a chunk that has too few copies for a waiting writer
  kHeal,             // a replica's corrupt blocks are rewritten from other replicas
  kRecall,           // a replica or part that was awaiting deletion is put back into use
  kSettle,           // a recovery checks a replica that may lack writes or is newer than its record
  kRepair,           // a chunk of the RepairQueue gets the copies or parts that it lacks
  kSetCopies,        // a chunk gets the copies that `shoal replicas set` asked for
  kCopyReplica,      // the copying of one replica to a chosen server, for a repair or kSetCopies
  kRebuildPart,      // a step of a repair that rebuilds one erasure-coded part
  kCompare,          // scrubbing compares the copies of a chunk
  kMove,             // a replica or part moves, to even out usage, drain a server or change storage class
  kConvert,          // a chunk is converted between replicas and erasure coding, as its policy demands
};
inline constexpr size_t kTransferKinds = static_cast<size_t>(TransferKind::kConvert) + 1;

// Why a transfer may not start now. Describe has a sentence for each.
enum class TransferWait : uint8_t {
  // These reasons block all transfers of a kind.
  kStartingUp,
  kStopped,
  kPaused,
  kOutsideHours,
  kRepairsFirst,
  kBackoff,
  kClusterSlots,
  // These reasons block a single transfer.
  kSameChunk,
  kReserve,
  kRepairsOnServer,
  kServerSlots,
  kRate,
  kClients,
};
const char* Describe(TransferWait wait);

// One copy, move, repair or conversion of a chunk, as proposed to the scheduler.
struct Transfer {
  TransferKind kind;
  ChunkId chunk{};
  ServerId source{};  // the server to read from, for a move or a copy
  std::vector<ServerId> targets{};
  uint64_t bytes = 0;        // bytes that the source sends, and that each target receives
  int tolerance = 0;         // for a repair step: how many further failures the chunk survives
  bool use_reserve = false;  // kConvert: it needs the servers' reserved disk space
};

// The cluster-wide conditions that decide whether transfers may start.
struct TransferConditions {
  // Whether all chunkservers, and all clients, have reconnected or timed out since the metaserver started.
  bool servers_back = true, clients_back = true;
  bool reconciled = true;  // False after a metadata restore, until all chunkservers have reported their replicas.
  bool moves_stopped = false, policies_paused = false;
  // Whether the time of day is within the hours set for rebalancing, or the operator has run `shoal rebalance start`.
  bool moves_in_hours = true, conversions_in_hours = true;
};

// Decides when transfers of chunks may start, by their priorities, budgets, rates and retry delays; scheduler.cc has
// the rules. Callers propose a transfer with TryStart or Enqueue, carry it out themselves, and call Finish. They
// propose a refused transfer again when another has finished, and at the next tick. Proposing a transfer does not
// iterate over the running or waiting ones. Nothing here is durable. Namespace thread; owner: ChunkService.
class TransferScheduler {
 public:
  // The assumed speed of a disk, in bytes per second, until one has been measured. An estimate, not a limit.
  static constexpr uint64_t kDiskRate = 50'000'000;
  static constexpr size_t kCopiesAtSetRate = 2;  // concurrent copies to one server if a copy rate is set
  // Called when a queued transfer stops waiting, with whether it started or gave up. Must not call the scheduler.
  using Wake = std::function<void(bool started)>;

  // `conditions` is called for each decision, and must be quick.
  explicit TransferScheduler(std::function<TransferConditions()> conditions) : conditions_(std::move(conditions)) {}
  // Refills the budgets and starts waiting transfers. Call it ten times a second.
  void Tick(SteadyTime now, size_t live_servers);

  // Starts the transfer, or returns why it must wait.
  std::optional<TransferWait> TryStart(const Transfer& transfer);
  // Starts the transfer without checking any limit. Use it for kinds that never wait, or right after WhyWait has
  // allowed the transfer.
  void Start(const Transfer& transfer);
  // Records the end of a transfer. `more_bytes`: the bytes it moved in addition to Transfer::bytes.
  void Finish(const Transfer& transfer, uint64_t more_bytes = 0);
  // Queues a transfer whose servers are chosen and that TryStart has just refused. It starts as soon as it may, ordered
  // by the priority of its kind, then most endangered chunk first. A repair step gives up after a while, as its choice
  // of servers gets stale; a move gives up if its chunk is being repaired.
  void Enqueue(Transfer transfer, Wake wake);
  // Cancels all queued transfers, or those of one kind, calling their Wake with false.
  void EndWaits();
  void EndWaits(TransferKind kind);

  // Returns the cluster-wide condition (such as startup, or a pause by the operator) that blocks all transfers of this
  // kind, or nullopt. Does not check the limits on concurrent transfers.
  std::optional<TransferWait> WhyHeld(TransferKind kind) const;
  // Returns why the transfer may not start now, or nullopt. If it names no chunk or servers, checks only the reasons
  // that block its whole kind.
  std::optional<TransferWait> WhyWait(const Transfer& transfer) const;
  std::optional<TransferWait> WhyTargetIsBusy(TransferKind kind, ServerId target) const;
  // Describes for the operator which transfer of the chunk is running or why one waits. Empty if none runs, waits or
  // was just refused.
  std::string Explain(ChunkId chunk) const;
  // Describes for the operator the transfers that are running on the server. Empty if there are none.
  std::string Explain(ServerId server) const;

  size_t running(TransferKind kind) const { return Of(kind).running.size(); }
  size_t waiting(TransferKind kind) const { return Of(kind).waiting.size(); }
  // Returns why one of the queued transfers of this kind waits, or nullopt if none is queued.
  std::optional<TransferWait> WhyOneWaits(TransferKind kind) const;
  bool IsRunning(TransferKind kind, ChunkId chunk) const { return Of(kind).running.contains(chunk); }
  // Returns how many transfers of this kind, of `bytes` each, are worth proposing at once in the whole cluster; each
  // then waits for its own servers. The number grows with the number of disks and shrinks with the size.
  size_t SlotsInCluster(TransferKind kind, uint64_t bytes = UINT64_MAX) const;
  // When a transfer of the kind last ran on the server.
  SteadyTime LastRun(TransferKind kind, ServerId server) const { return LaneOf(kind, server).ran; }

  RepairQueue& repairs() { return repairs_; }
  // Starts a kRepair for the next chunk of the queue, and returns its entry. Requires that WhyWait has just allowed
  // that kind. If the chunk is already being repaired, postpones it and returns nullopt.
  std::optional<RepairQueue::Entry> StartNextRepair();
  // Returns whether repairs are running or queued. Those postponed after a failure don't count.
  bool repairing() const { return !repairs_.empty() || running_repairs() > 0; }
  // Returns the number of queued, postponed and running repairs; at least 1 if the full queue has discarded some.
  size_t repair_backlog() const {
    return std::max<size_t>(repairs_.size() + repairs_.postponed() + running_repairs(), repairs_.left_out() > 0);
  }
  std::vector<ChunkId> ListRepairs() const;

  static Backoff BackoffOf(TransferKind kind);
  void PostponeRepair(ChunkId chunk) { repairs_.Postpone(chunk, BackoffOf(TransferKind::kRepair), now_); }
  // Blocks all transfers of the kind for a delay, which grows with each call until ResetPause.
  void Pause(TransferKind kind);
  void ResetPause(TransferKind kind, bool end_it);

  // Sets the bytes per second that moves and conversions together may send from, and to, each server. With 0 there is
  // no fixed limit: they use the disk time that clients leave idle, or all of it if `hurried`.
  void SetRate(uint64_t rate, bool hurried = false);
  uint64_t rate() const { return rate_; }
  // Sets the rate limit of repair copies; see MetaServerOptions::copy_rate.
  void SetCopyRate(std::optional<uint64_t> rate) { copy_rate_ = rate; }
  // Sets the number of working disks of a server; called once a second. The default is one.
  void SetDisks(ServerId server, size_t disks);
  size_t DisksOf(ServerId server) const { return std::max<size_t>(1, ServerOf(server).disks); }
  // Records how long clients have waited for a chunkserver, or (second overload) for the metaserver. Called once a
  // second.
  void ObserveClients(ServerId server, const ClientWork& work);
  void ObserveClients(const ClientWork& work);
  // Returns the fraction, up to 1, that moves may use of the server's rate limit or, if there is none, of its time. It
  // falls with the load from clients.
  double ShareOf(ServerId server) const;
  double metaserver_share() const { return metaserver_share_.value(); }
  // RateFrom returns the bytes per second that the server may send now. RateTo returns those that it may receive by
  // transfers of `kind`, never 0. If no rate limit is set, both are estimates and not enforced.
  double RateFrom(ServerId server) const;
  uint64_t RateTo(TransferKind kind, ServerId server) const;

 private:
  // The transfers of one kind on one server.
  struct Lane {
    size_t running = 0, receiving = 0;  // the number of running transfers, and how many of them write to the server
    uint64_t load = 0;                  // total cost of the running transfers (CostOf), roughly in bytes
    Budget in, out;
    // `ran`: when such a transfer last ran on the server. `wanted`: when one last wrote, or asked to write, to it.
    SteadyTime ran, wanted;
  };
  // Sort key of a waiting transfer: how many further failures its chunk survives, then its arrival number.
  using Place = std::tuple<int, uint64_t>;
  static constexpr size_t kRanks = 4;
  struct Server {
    std::array<Lane, kTransferKinds> lanes;
    std::array<std::set<Place>, kRanks> waiting;  // the transfers that wait for this server, by priority class
    size_t disks = 0;
    double window = 4;  // limit on concurrent large transfers; shrinks if they are slow
    Share share;
    Duration observed{};  // the timestamp (ClientWork::at) of the server's latest report of client load
    Duty duty;
    Budget copies;  // limits the bytes of repair copies, if a copy rate is set
  };
  struct Run {
    ServerId source, target;
    uint64_t cost = 0;
    SteadyTime started;
  };
  struct Waiter {
    Transfer transfer;
    Wake wake;
    ServerId server;  // the server in whose queue it waits
    SteadyTime since;
  };
  struct Kind {
    std::multimap<ChunkId, Run> running;
    uint64_t load = 0;
    std::set<std::pair<ChunkId, uint64_t>> waiting;  // queued transfers: the chunk, and the key in waiters_
    // Why and when a transfer of each chunk was recently refused, so that Explain can tell the operator.
    std::map<ChunkId, std::pair<TransferWait, SteadyTime>> refused;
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
  // The servers where transfers run, have just run or wait, or whose budgets are overdrawn. Tick visits only these.
  std::set<ServerId> active_;
  std::map<uint64_t, Waiter> waiters_;  // keyed by arrival number
  std::set<uint64_t> expiring_;         // keys of the waiters that can time out
  uint64_t last_waiter_ = 0;
  Share metaserver_share_;
  Budget metaserver_time_;  // limits the namespace thread's time for non-urgent transfers, in microseconds
  RepairQueue repairs_;
  SteadyTime repairing_since_;  // when the current run of repairs began; 0 if none was under way at the last tick
  bool reserve_in_use_ = false;
};

}  // namespace shoal::meta
