// The simulated machines, network and clients behind Simulate (simulation.h).
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <queue>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "metaserver/standby/force.h"
#include "tests/unit/metaserver/standby/simulation.h"

namespace shoal::meta::standby::simulated {

constexpr int kMembers = 3, kClients = 3, kKeys = 12;
constexpr int kEtcd = 0;  // network node numbers: etcd is 0, the metaservers start at 1, and the clients follow
constexpr int kPlaces = 1 + kMembers + kClients;
constexpr BootTime kCalm = 16s;  // the length of the final period without faults

using Changes = std::shared_ptr<const std::string>;

// A client's request. Each operation has a unique number, which stays the same when the request is retried.
struct Request {
  enum Kind { kRead, kReadForCache, kChange, kDurableChange } kind = kRead;
  int client = 0, key = 0;
  uint64_t operation = 0;
};

// A metaserver's answer to a Request.
struct Answer {
  enum Kind { kDone, kNotHere, kNotNow } kind = kNotHere;
  Position at;  // the log position of the change, or of the state that was read
};

// The contents of a metaserver's disk, which outlive its process.
struct Disk {
  uint64_t run = 0, term = 0;
  std::vector<Write> file;  // the log file, as the sequence of writes to it
  size_t file_synced = 0;
  std::vector<Group> state;  // the database, as the list of all log entries applied to it
  size_t state_synced = 0;
  bool power_was_cut = false;
  bool damaged = false;  // whether the database is damaged
};

// A simulated machine: its disk, its metaserver process, and the minimum of request handling needed to exercise the
// protocol.
struct Machine : Disk {
  Member id = 0;
  double rate = 1;  // the speed of this machine's clock relative to true time
  BootTime offset{};
  BootTime hangs_until{}, slow_until{}, free_at{}, sync_free_at{};

  // The state of the metaserver process.
  std::unique_ptr<Protocol> process;
  uint64_t life = 0;
  bool frozen = false;
  // Events that arrived while the process was frozen; they run when it resumes.
  std::vector<std::function<void()>> meanwhile;

  // The state that a metaserver uses only while it is the primary.
  struct Waiting {
    Request request;
    Position at;
  };
  std::vector<Waiting> waiting;
  std::map<uint64_t, Position> done;                  // the log position of each executed change, by operation number
  std::map<std::pair<int, int>, BootTime> in_caches;  // when each cache lease expires, by key and client
  Position view;                                      // the position of the newest change, which may be uncommitted
};

// A simulated client, with its current request and the reads that it has cached.
struct Client {
  double rate = 1;
  Request request;
  uint64_t attempt = 0;
  int target = 1;
  Position floor;  // the newest log position that any client had seen when this operation began
  uint64_t history = 0;
  BootTime asked{};
  // By key: when the cache lease expires, and the log position that was read.
  std::map<int, std::pair<BootTime, Position>> cache;
};

enum class Fault {
  kKill,
  kPower,
  kFreeze,
  kOneWay,
  kCutOff,
  kDiskHangs,
  kDiskSlow,
  kEtcdAway,
  kEtcdSlow,
  kHalfDeaf,
  kUnheard,
  kBackAtOnce,
  kNewcomer,
  kForgotten,
  kNetwork,
  kPowerOfSome,
  kKillSome,
  kHandOver,
  kLeave,
  kRemoved,
  kBlankDisk,
  kOlderCopy,
  kDiskFails,
  kDamage,
  kLastIsHarmed,
};
inline constexpr const char* kFaultNames[] = {
    "killed",
    "loses power",
    "frozen",
    "not heard by the other one",
    "cut off",
    "its disk hangs",
    "its disk is slow",
    "etcd is away",
    "etcd is slow",
    "does not hear the other one, which hears it, nor etcd",
    "the primary is not heard while etcd is slow, and does not hear of its successor",
    "loses power for a moment, then the primary is killed",
    "the standbys are killed, and the primary when one of them is in sync again",
    "the primary is cut off, and comes back when the others were started again",
    "the network is bad from now on",
    "some lose power",
    "some are killed",
    "the primary hands over",
    "leaves, and is started again",
    "is taken out of the record, and put in again",
    "is started with a blank disk",
    "is started twice, and then with an older copy of its disk",
    "its disk fails",
    "its state is damaged",
    "all are stopped in turn, and the disk of this one, the last, is harmed",
};

// One run of the simulation. It records the first broken guarantee in its Outcome.
class World {
 public:
  explicit World(const Plan& plan)
      : plan_(plan), random_(plan.seed * 7919 + 17), single_(plan.seed % 3 == 0 || plan.bad_disks) {}
  Outcome Run();

 private:
  // ---- randomness and time ----
  double Chance() { return std::uniform_real_distribution<double>()(random_); }
  bool Chance(double p) { return Chance() < p; }
  int Pick(int n) { return static_cast<int>(random_() % static_cast<uint64_t>(n)); }
  BootTime Between(BootTime low, BootTime high) {
    return low + BootTime(static_cast<int64_t>(Chance() * static_cast<double>((high - low).count())));
  }
  void At(BootTime when, std::function<void()> what) { events_.push({when, ++order_, std::move(what)}); }
  void After(BootTime delay, std::function<void()> what) { At(now_ + delay, std::move(what)); }
  void Broken(const char* format, ...) __attribute__((format(printf, 2, 3)));
  void Trace(const char* format, ...) __attribute__((format(printf, 2, 3)));

  // ---- the network ----
  void Carry(int from, int to, std::function<void()> arrival);
  void Cut(int from, int to, BootTime duration) { cut_[from][to] = std::max(cut_[from][to], now_ + duration); }

  // ---- machines ----
  BootTime Clock(const Machine& m) const {
    return m.offset + BootTime(static_cast<int64_t>(static_cast<double>(now_.count()) * m.rate));
  }
  // Runs `what` in `m`'s process: now or, if the process is frozen, when it resumes. Does nothing if the process
  // numbered `life` has ended.
  void On(Machine& m, uint64_t life, std::function<void()> what);
  void Start(Machine& m);
  void Restart(Machine& m, bool power, BootTime after);
  void Ticks(Machine& m, uint64_t life);
  void Settle(Machine& m);
  void Do(Machine& m, Write& write);
  void SyncLog(Machine& m);
  void Do(Machine& m, const KeepTerm& keep);
  void Do(Machine& m, const Apply& apply, bool doubtful);
  void Do(Machine& m, const CopyState& copy);
  void Etcd(Machine& m, std::optional<Record> swap);
  void NoteSwap(const Record& next);
  bool Lose(Machine& m, size_t left, bool doubtful);

  // ---- the metaserver and its clients ----
  void Serve(Machine& m, const Request& request, uint64_t attempt);
  void AnswerAll(Machine& m);
  void Ask(int client);
  void Next(int client);
  void OnAnswer(int client, uint64_t attempt, const Answer& answer);

  // ---- faults ----
  std::vector<Fault> Kinds();
  void Break();
  BootTime BreakDisk(Fault kind, Machine& m, BootTime lasts);
  BootTime StopAllAndHarm(Machine& last);
  void PutBack(Machine& m, Disk disk);
  void LoseState(Machine& m);
  void GiveWay(Machine& m);
  MemberView ViewOf(Machine& m);
  void CheckForce();
  void CheckEnd();

  struct Event {
    BootTime at;
    uint64_t order;
    std::function<void()> what;
    bool operator<(const Event& other) const { return std::tie(at, order) > std::tie(other.at, other.order); }
  };

  const Plan plan_;
  std::mt19937_64 random_;
  const bool single_;
  bool spaced_ = false;  // whether the cluster gets time to recover between faults
  Outcome outcome_;
  BootTime now_{};
  std::priority_queue<Event> events_;
  uint64_t order_ = 0;
  bool calm_ = false;
  // Until `quiet_until_`, the primary refuses all requests. Time before `excused_until_` does not count as a
  // standstill.
  BootTime quiet_until_{}, excused_until_{};
  std::vector<Fault> kinds_;

  BootTime cut_[kPlaces][kPlaces] = {};
  double lost_ = 0, slow_ = 0;  // the probabilities that a message is lost, and that it is delayed
  BootTime slowest_{};

  Record record_{1, 1, 1, {1, 2, 3}, {{1, {}}, {2, {}}, {3, {}}}};
  BootTime etcd_away_{}, etcd_slow_{};
  bool ends_with_join_ = false;  // kill the primary as soon as another metaserver joins the in-sync set
  // Once etcd names another primary, this metaserver receives nothing from etcd or its peers for 1.5 s. 0 means none.
  Member deaf_soon_ = 0;

  std::vector<Machine> machines_{kMembers + 1};
  std::vector<Client> clients_{kClients};
  uint64_t operations_ = 0;

  std::vector<Group> history_;  // all committed log entries, in order
  uint64_t leading_term_ = 0;
  // The latest term whose primary may have lost log entries, and which has taken effect: that primary has begun to
  // serve, or its entry has replaced committed ones.
  uint64_t doubtful_term_ = 0;
  std::set<uint64_t> begun_in_doubt_;
  uint64_t histories_ = 0;          // how many times committed log entries have been lost
  Position known_, known_durable_;  // the newest log positions that clients have seen, and seen confirmed as durable
  uint64_t answering_term_ = 0;
  BootTime last_answer_{}, last_change_{};
};

}  // namespace shoal::meta::standby::simulated
