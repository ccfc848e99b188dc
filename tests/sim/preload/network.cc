#include "tests/sim/preload/network.h"

#include <poll.h>

#include "tests/sim/preload/descriptors.h"
#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

// Linux's defaults for TCP's retransmission intervals, its connect and retransmission timeouts, and its number of
// keep-alive probes.
constexpr Time kFirstRetry = 200 * kMillisecond, kLongestRetry = 120 * kSecond;
constexpr Time kConnectLimit = 127 * kSecond, kRetryLimit = 924 * kSecond;
constexpr int kProbes = 9;

bool IsUp(int machine) {
  return machine >= 0 && !MachineAt(machine).off && MachineAt(machine).suspended_until <= world->now;
}

Link LinkBetween(int source, int target) {
  return source == target || source < 0 || target < 0 ? Link{} : world->links[source][target];
}

Verdict Outward(const Socket& s) { return s.local ? Verdict::kPass : Route(s.machine, s.peer_machine, s.remote.port); }
bool HearsPeer(const Socket& s) { return s.local || Route(s.peer_machine, s.machine, s.self.port) == Verdict::kPass; }

Time Latency(int source, int target) {
  const Time spread = world->network.OneIn(200) ? 20 * kMillisecond : 200 * kMicrosecond;
  return 50 * kMicrosecond + world->network.Below(spread) + LinkBetween(source, target).delay;
}

// Frees both ends of a connection once both are closed and dead. Neither can be freed alone, since each reads from the
// other's send buffer.
void FreeIfDone(Object& object) {
  const auto done = [](const Object& end) { return !end.owner && end.socket.state == Socket::kDead; };
  Object* peer = object.socket.peer;
  if (!done(object) || (peer && !done(*peer))) return;
  object.used = false;
  if (peer) peer->used = false;
}

void Retry(Object& object, Time first_pause, Time default_limit) {
  Socket& s = object.socket;
  if (!s.backoff) s.stuck_since = world->now;
  s.backoff = std::clamp(2 * s.backoff, first_pause, kLongestRetry);
  const Time end = s.stuck_since + (s.user_timeout ? s.user_timeout : default_limit);
  world->now >= end ? Abort(object, ETIMEDOUT) : Arm(object.timer, std::min(world->now + s.backoff, end));
}

Object* ListenerFor(const Socket& s) {
  for (Object& object : world->objects) {
    const Socket& other = object.socket;
    if (other.state != Socket::kListening || other.local != s.local || other.self.port != s.remote.port) continue;
    const bool same_host = other.self.host == s.remote.host;
    if (s.local ? same_host : other.machine == s.peer_machine && (same_host || !other.self.host)) return &object;
  }
  return nullptr;
}

void Handshake(Object& object) {
  Socket& s = object.socket;
  const Verdict verdict = Outward(s);
  if (verdict == Verdict::kDrop || !HearsPeer(s)) return Retry(object, kSecond, kConnectLimit);
  Object* listener = ListenerFor(s);
  if (verdict == Verdict::kRefuse || !listener) return Abort(object, ECONNREFUSED);
  s.peer = &AddObject(Object::kSocket, *listener->owner);
  Socket& other = s.peer->socket = listener->socket;
  other.peer = &object;
  other.peer_machine = s.machine;
  other.self = s.remote;
  other.remote = s.self;
  other.next_unaccepted = nullptr;
  s.state = other.state = Socket::kEstablished;
  s.last_heard = other.last_heard = world->now;
  s.backoff = 0;
  Object* last = listener;
  while (last->socket.next_unaccepted) last = last->socket.next_unaccepted;
  last->socket.next_unaccepted = s.peer;
  ArmProbe(object);
  ArmProbe(*s.peer);
  Notify(*listener);
  Notify(object);
}

void OnReset(Object& object) { Abort(object, GotFin(object.socket) ? EPIPE : ECONNRESET); }

void Probe(Object& object) {
  Socket& s = object.socket;
  if (world->now < s.last_heard + s.probe_after) return ArmProbe(object);
  if (const Verdict verdict = Outward(s); verdict != Verdict::kDrop && HearsPeer(s)) {
    if (verdict == Verdict::kRefuse || s.peer->socket.state == Socket::kDead) return OnReset(object);
    s.last_heard = world->now;
    return ArmProbe(object);
  }
  const Time limit = s.user_timeout ? std::max(s.user_timeout, s.probe_after + s.probe_every)
                                    : s.probe_after + kProbes * s.probe_every;
  world->now >= s.last_heard + limit ? Abort(object, ETIMEDOUT) : Arm(object.timer, world->now + s.probe_every);
}

// Delivers to the peer the segments whose arrival time has come, stopping at one that exceeds the link's largest packet
// or the receive window. Returns how many segments have arrived completely.
int Deliver(Socket& s) {
  const Link link = s.local ? Link{} : LinkBetween(s.machine, s.peer_machine);
  const uint64_t largest = link.largest_packet, stall_after = link.stall_after;
  const uint64_t before = s.delivered;
  int whole = 0;
  for (; whole < s.in_flight && s.segments[whole].due <= world->now; ++whole) {
    Socket::Segment& segment = s.segments[whole];
    if (segment.end <= s.delivered) continue;
    if (largest && segment.end - s.delivered > largest) break;
    uint64_t end = s.local ? segment.end : std::min(segment.end, s.consumed + kWindow);
    if (stall_after) end = std::min(end, std::max(s.delivered, stall_after));
    if (!s.local && end > s.delivered && world->network.OneIn(world->short_transfers)) {
      end -= world->network.Below(end - s.delivered);
      segment.due = world->now + 100 * kMicrosecond;
    }
    s.delivered = end;
    if (end < segment.end) break;
  }
  const bool ends = s.fin_sent && whole == s.in_flight;
  if (ends && s.abortive) OnReset(*s.peer);
  else s.fin_delivered |= ends;
  if (ends || s.delivered > before) {
    s.peer->socket.last_heard = world->now;
    Notify(*s.peer, ends ? ~0u : POLLIN);
  }
  return whole;
}

void Acknowledge(Object& object, int segments) {
  Socket& s = object.socket;
  const bool was_full = Room(s) == 0;
  if (segments > 0 || s.delivered > s.acknowledged) s.backoff = 0;
  s.acknowledged = s.delivered;
  s.last_heard = world->now;
  s.in_flight -= segments;
  memmove(s.segments, s.segments + segments, s.in_flight * sizeof *s.segments);
  if (was_full) Notify(object, POLLOUT);
}

}  // namespace

Verdict Route(int source, int target, uint32_t port) {
  if (source == target) return IsUp(source) ? Verdict::kPass : Verdict::kDrop;
  if (!IsUp(source) || !IsUp(target) || world->links[source][target].cut) return Verdict::kDrop;
  for (const PortRule& rule : world->port_rules)
    if (rule.used && rule.machine == target && rule.port == port) return rule.verdict;
  return Verdict::kPass;
}

void BeginConnect(Object& object) {
  Socket& s = object.socket;
  s.state = Socket::kConnecting;
  if (s.local) return Handshake(object);
  const Time there = Latency(s.machine, s.peer_machine);
  Arm(object.timer, world->now + there + Latency(s.peer_machine, s.machine));
}

void Push(Object& object) {
  Socket& s = object.socket;
  const Socket::Segment last = s.in_flight ? s.segments[s.in_flight - 1] : Socket::Segment{s.delivered, 0};
  Time due = world->now;
  if (!s.local) {
    due = std::max(last.due, due + Latency(s.machine, s.peer_machine));
    if (const int64_t rate = LinkBetween(s.machine, s.peer_machine).bytes_per_second)
      due += (s.written - last.end) * kSecond / rate;
  }
  if (s.in_flight < Socket::kSegments) ++s.in_flight;
  s.segments[s.in_flight - 1] = {s.written, due};
  if (s.local) Transmit(object);
  else if (s.in_flight == 1) Arm(object.timer, due);
}

void Transmit(Object& object) {
  Socket& s = object.socket;
  if (s.state == Socket::kConnecting) return Handshake(object);
  if (s.in_flight == 0) return Probe(object);
  const Verdict verdict = Outward(s);
  const bool only_fin = s.delivered == s.written && GotFin(s);
  const bool unwanted = verdict == Verdict::kRefuse || (s.peer->socket.state == Socket::kDead && !only_fin);
  const bool answered = verdict != Verdict::kDrop && HearsPeer(s);
  if (unwanted && answered) return OnReset(object);
  const int arrived = verdict == Verdict::kPass && !unwanted ? Deliver(s) : 0;
  if (answered) Acknowledge(object, arrived);
  if (s.in_flight == 0) return object.owner ? ArmProbe(object) : Abort(object, 0);
  if (s.segments[0].due > world->now) return Arm(object.timer, s.segments[0].due);
  if (object.owner || !s.abortive) return Retry(object, kFirstRetry, kRetryLimit);
  // The socket was closed with a reset. That needs no room in the receive window, and is never retransmitted.
  if (verdict == Verdict::kPass) OnReset(*s.peer);
  Abort(object, 0);
}

void OnWindowOpened(Object& sender) {
  const Socket& s = sender.socket;
  if (s.state == Socket::kEstablished && s.backoff && Outward(s) == Verdict::kPass && HearsPeer(s))
    Arm(sender.timer, world->now + Latency(s.machine, s.peer_machine));
}

void ArmProbe(Object& object) {
  const Socket& s = object.socket;
  if (s.state != Socket::kEstablished || s.in_flight > 0) return;
  Arm(object.timer, s.keep_alive && !s.local ? s.last_heard + s.probe_after : kNever);
}

void Abort(Object& object, int error) {
  if (object.socket.state != Socket::kDead) object.socket.error = error;
  object.socket.state = Socket::kDead;
  Disarm(object.timer);
  Notify(object);
  FreeIfDone(object);
}

void CloseSocket(Object& object) {
  Socket& s = object.socket;
  if (s.state == Socket::kListening) {
    for (Object* waiting = s.next_unaccepted; waiting; waiting = waiting->socket.next_unaccepted) {
      waiting->socket.abortive = true;
      if (waiting->owner) CloseObject(*waiting);
    }
  }
  if (s.state != Socket::kEstablished) return Abort(object, 0);
  s.abortive |= Unread(s) > 0;
  s.fin_sent = true;
  Push(object);
}

}  // namespace shoal::sim
