// Which chunkservers do not get their work done, and which of them are left out. Pure: no clock, socket or disk.
#pragma once

#include <deque>
#include <map>
#include <span>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/cluster/states.h"

namespace shoal::meta {

inline constexpr ServerId kMetaserverProbe{};  // as LinkFacts::from
inline constexpr Duration kSlowProbe = 1s;     // of a link or a disk
inline constexpr Duration kStalledDisk = 6s;   // one request has taken so long

// What the probes of one server by another have found. Clients have no say. A plain value.
struct LinkFacts {
  ServerId from, to;
  Impairment failure = Impairment::kNone;         // or kUnreachable, kLargePacketsLost or kTransfersStall
  Duration time{0}, bulk_time{0}, round_trip{0};  // as in pb::ProbeReport
};

// What is known of a server beside its links. A plain value.
struct ServerFacts {
  Impairment before = Impairment::kNone;  // the verdict in force
  bool has_peers = false;                 // other chunkservers probe it
  Duration disk_time{0};                  // of its slowest disk: a probe, or the oldest running request
  bool disk_stays_slow = false;           // for several seconds
  bool disk_is_loaded = false;            // a probe has taken long, and perhaps far longer than `disk_time` says
  bool times_disks = true;                // older versions do not
  std::string storage_class{};            // only disks of one class are compared
};

// A plain value.
struct ServerVerdict {
  Impairment impairment = Impairment::kNone;
  bool confirmed = false;   // most of those who probe it get through; the metaserver alone suffices only without peers
  bool needs_bulk = false;  // its link may be slow: bulk probes will tell
};

// A server is impaired if its links to at least two others are broken or slow, those others each have more good links
// than it has, and they outnumber its good links. So one broken link impairs nobody, nor does a fault that all share.
// A link or a disk is slow only if it is far slower than those of the other servers (for a disk: of its class).
// Both ends of each link are among `servers`, or the metaserver.
std::map<ServerId, ServerVerdict> JudgeServers(const std::map<ServerId, ServerFacts>& servers,
                                               std::span<const LinkFacts> links);

// A plain value.
struct SuspensionFacts {
  bool impaired = false;
  bool disk_hangs = false;
  bool enough_others = false;  // live and not impaired, for writes
  bool needed = false;         // some chunk can't be used without it
  bool other_awaited = false;  // another server is down and expected back
};

// Whether a server gets no lease, so that all work goes on as if it were dead. A hung disk blocks every recovery that
// involves it, so files that have their only copy on its server do not bring that back; the loss of another server
// does.
bool ShallSuspend(const SuspensionFacts& facts);

// Tells a server that keeps crashing. Each return would begin its grace period anew. A plain value.
class CrashLoop {
 public:
  // A new process has registered. One that follows a clean stop is an operator's work, and starts afresh.
  // `ended`: when the one before was last heard.
  void Restarted(bool crashed, BootTime ended, BootTime now);
  // From its fifth crash after a brief run, until it has run for twice as long as any of those runs.
  bool Holds(BootTime now) const { return now < until_; }
  bool HasEnded(BootTime now) const { return until_ != BootTime{0} && !Holds(now); }

 private:
  std::deque<Duration> runs_;  // between crashes
  BootTime returned_{0}, until_{0};
};

// Keeps a verdict in force until the server has worked for a while, and for longer after each relapse: writers would
// wait for a flapping server again and again. A plain value.
class Probation {
 public:
  // Takes in the verdict of this moment.
  void Update(const ServerVerdict& verdict, BootTime now);
  // After a restart: the server is taken back as soon as it is confirmed.
  void Waive() { length_ = end_ = {}; }
  Impairment impairment() const { return impairment_; }
  BootTime end() const { return end_; }  // 0 unless it works and is not yet taken back

 private:
  Impairment impairment_ = Impairment::kNone;
  Duration length_{0};
  BootTime end_{0}, taken_back_{0};
};

}  // namespace shoal::meta
