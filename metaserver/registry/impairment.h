// Decides which chunkservers are impaired (running, but unusable or very slow), and which of those are treated as dead.
// Pure logic: it uses no clock, socket or disk.
#pragma once

#include <deque>
#include <map>
#include <span>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/cluster/states.h"

namespace shoal::meta {

inline constexpr ServerId kMetaserverProbe{};  // the value of LinkFacts::from for probes by the metaserver
inline constexpr Duration kSlowProbe = 1s;     // a link or disk probe that takes this long is slow
inline constexpr Duration kStalledDisk = 6s;   // a disk is stalled when one request has run this long

// The results of probing chunkserver `to` from `from`, which is another chunkserver or the metaserver. Reports from
// clients are not included.
struct LinkFacts {
  ServerId from, to;
  // kNone if the link works; otherwise kUnreachable, kLargePacketsLost or kTransfersStall.
  Impairment failure = Impairment::kNone;
  // The durations of an ordinary probe and of a bulk probe, which sends much data (0 if not measured), and the link's
  // shortest round trip so far.
  Duration time{0}, bulk_time{0}, round_trip{0};
};

// What is known about one chunkserver, other than the state of its network links.
struct ServerFacts {
  Impairment before = Impairment::kNone;  // the server's current impairment, from earlier judgements
  bool has_peers = false;                 // whether other chunkservers probe this server
  // The latency of the server's slowest disk: the time of a probe, or the age of the oldest running request if longer.
  Duration disk_time{0};
  bool disk_stays_slow = false;  // whether a disk has been slow for several seconds
  // Whether a disk probe took long, a sign of load. The real latency may then be far higher than `disk_time`.
  bool disk_is_loaded = false;
  std::string storage_class{};  // disk latencies are compared only within a storage class
};

// The result of JudgeServers for one chunkserver.
struct ServerVerdict {
  Impairment impairment = Impairment::kNone;
  // Whether most probes of this server succeed, not counting failed ones from impaired servers. If other chunkservers
  // probe it, at least one of them must get through; success by the metaserver alone is then not enough.
  bool confirmed = false;
  bool needs_bulk = false;  // Whether the server's link may be slow, so that probes with much data should measure it.
};

// Returns a verdict for each chunkserver in `servers`. A server is impaired if it has broken or slow links to at least
// two peers that each have more good links than it has, and those bad links outnumber its good ones. So neither a
// single broken link nor a fault that all servers share makes a server impaired. A server with a slow disk is impaired
// too. A link or disk counts as slow only if it is far slower than those of the other servers (for a disk, those of its
// storage class).
// Requires that each end of each link is in `servers` or is the metaserver.
std::map<ServerId, ServerVerdict> JudgeServers(const std::map<ServerId, ServerFacts>& servers,
                                               std::span<const LinkFacts> links);

// The inputs of ShallSuspend for one chunkserver.
struct SuspensionFacts {
  bool impaired = false;
  bool disk_hangs = false;
  bool enough_others = false;  // enough other servers are live and unimpaired for writes to go on
  bool needed = false;         // some chunk can't be used without this server
  bool other_awaited = false;  // another server is down and expected back
};

// Returns whether the metaserver should stop renewing a chunkserver's lease, so that the cluster carries on as if the
// server were dead. Never true if too few servers would be left for writes. Otherwise true for:
// - an impaired server, unless some chunk needs it;
// - a server with a hung disk, which blocks chunk recoveries, unless a chunk needs it and another server is down too.
bool ShallSuspend(const SuspensionFacts& facts);

// Detects a chunkserver that keeps crashing. Each restart resets the grace period that repair waits for, so without
// this check the server's replicas would never be replaced.
class CrashLoop {
 public:
  // Records that a new process of the server has registered. `ended` is when the previous process was last heard from.
  // If that one did not crash, an operator has restarted it, and the crash history is cleared.
  void Restarted(bool crashed, BootTime ended, BootTime now);
  // Returns whether the server is in a crash loop. A loop begins with the fifth crash in a row after brief uptimes. It
  // ends when the server has stayed up twice as long as the longest of those uptimes, and at least 10 s.
  bool Holds(BootTime now) const { return now < until_; }
  bool HasEnded(BootTime now) const { return until_ != BootTime{0} && !Holds(now); }

 private:
  std::deque<Duration> runs_;  // the recent uptimes between crashes
  BootTime returned_{0}, until_{0};
};

// Keeps a chunkserver marked as impaired until it has worked for a while, and for longer after each relapse. Otherwise
// writers would wait for a flapping server again and again.
class Probation {
 public:
  // Updates the state with the latest verdict on the server.
  void Update(const ServerVerdict& verdict, BootTime now);
  // Cancels the waiting period, so that the impairment ends as soon as probes confirm that the server works. Called
  // when the server has restarted.
  void Waive() { length_ = end_ = {}; }
  Impairment impairment() const { return impairment_; }
  // Returns when the impairment will end, or 0 if the server is not impaired or does not work yet.
  BootTime end() const { return end_; }

 private:
  Impairment impairment_ = Impairment::kNone;
  Duration length_{0};
  BootTime end_{0}, taken_back_{0};
};

}  // namespace shoal::meta
