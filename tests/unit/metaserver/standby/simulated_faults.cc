// The faults that the simulation of the standby protocol injects.
#include "tests/unit/metaserver/standby/simulated_world.h"

namespace shoal::meta::standby::simulated {

// Returns the kinds of fault that this simulation injects. Some seeds use only a few kinds, so that combinations that
// would otherwise be rare occur often.
std::vector<Fault> World::Kinds() {
  using enum Fault;
  const std::vector<Fault> alone = {kKill,     kPower,    kFreeze,   kOneWay,  kCutOff,   kDiskHangs,
                                    kEtcdAway, kEtcdSlow, kHalfDeaf, kNetwork, kHandOver, kLeave};
  if (plan_.bad_disks) return {kBlankDisk, kOlderCopy, kDiskFails, kDamage, kLastIsHarmed, kLastIsHarmed, kHandOver};
  if (single_) return alone;
  switch (Pick(4)) {
    case 0: spaced_ = true; return {kUnheard, kForgotten, kBackAtOnce, kNewcomer};
    case 1: return {kPower, kBackAtOnce, kBackAtOnce, kKill, kPowerOfSome, kCutOff, kDiskSlow};
    case 2: return {kKill, kPower, kFreeze, kDiskHangs, kDiskSlow, kNetwork};
    default: break;
  }
  std::vector<Fault> all = alone;
  all.insert(all.end(), {kDiskSlow, kUnheard, kForgotten, kBackAtOnce, kNewcomer, kPowerOfSome, kKillSome, kRemoved});
  return all;
}

void World::Break() {
  if (calm_) return;
  using enum Fault;
  const BootTime left = std::chrono::seconds(plan_.seconds) - kCalm - now_;
  BootTime lasts = std::min(left, Chance(0.5) ? Between(100ms, 2s) : Between(1s, single_ ? 5s : 14s));
  Machine& m = machines_[static_cast<size_t>(Chance(0.5) ? static_cast<int>(record_.primary) : 1 + Pick(kMembers))];
  const int id = static_cast<int>(m.id), other = 1 + (id + Pick(kMembers - 1)) % kMembers;
  const Fault kind = kinds_[static_cast<size_t>(Pick(static_cast<int>(kinds_.size())))];
  if (kind == kDiskHangs || kind == kHalfDeaf) lasts = std::min(left, 3 * lasts);
  Trace("for %.1f s, member %d (and %d): %s", static_cast<double>(lasts.count()) / 1e9, id, other,
        kFaultNames[static_cast<int>(kind)]);
  ++outcome_.faults;
  switch (kind) {
    case kKill:
    case kPower: Restart(m, kind == kPower, lasts); break;
    case kFreeze:
      if (!m.process || m.frozen) break;
      m.frozen = true;
      After(lasts, [this, &m, life = m.life] {
        if (m.life != life || !m.process) return;
        m.frozen = false;
        for (auto& what : std::exchange(m.meanwhile, {})) On(m, life, std::move(what));
      });
      break;
    case kOneWay: Cut(id, other, lasts); break;
    case kCutOff:
      for (int place = 0; place < kPlaces; ++place) {
        if (place <= kMembers || Chance(0.3)) Cut(id, place, lasts), Cut(place, id, lasts);
      }
      break;
    case kDiskHangs: m.hangs_until = now_ + lasts; break;
    case kDiskSlow: m.slow_until = now_ + lasts; break;
    case kEtcdAway: etcd_away_ = now_ + lasts; break;
    case kEtcdSlow: etcd_slow_ = now_ + lasts; break;
    case kHalfDeaf: Cut(other, id, lasts), Cut(id, kEtcd, lasts), Cut(kEtcd, id, lasts); break;
    case kUnheard: {
      const int primary = static_cast<int>(record_.primary);
      etcd_slow_ = now_ + 5s;
      Cut(primary, kEtcd, 9s);
      for (int to = 1; to <= kMembers; ++to) Cut(primary, to, Between(1400ms, 2500ms));
      deaf_soon_ = record_.primary;
      break;
    }
    case kNewcomer: {
      const Member first = m.id == record_.primary ? static_cast<Member>(other) : m.id;
      machines_[first].slow_until = now_ + 6s;
      for (Machine& each : machines_) {
        if (each.id != 0 && each.id != record_.primary)
          Restart(each, false, each.id == first ? Between(850ms, 1200ms) : 6s);
      }
      After(800ms, [this] { ends_with_join_ = !calm_; });
      break;
    }
    case kForgotten: {
      const int primary = static_cast<int>(record_.primary);
      const BootTime back = Between(3s, 5s);
      Cut(primary, kEtcd, back + 3s);
      for (int to = 1; to <= kMembers; ++to) {
        if (to == primary) continue;
        Cut(primary, to, back), Cut(to, primary, back);
        After(back - 300ms, [this, to] { Restart(machines_[static_cast<size_t>(to)], false, Between(10ms, 300ms)); });
      }
      break;
    }
    case kBackAtOnce: {
      Machine& primary = machines_[record_.primary];
      if (&m == &primary) break;
      for (Machine& each : machines_) {
        if (&each != &primary) each.slow_until = now_ + 2s;
      }
      After(500ms, [this, &m, &primary] {
        const BootTime back = Between(10ms, 100ms);
        Restart(m, true, back);
        After(back + Between(0ms, 200ms), [this, &primary] { Restart(primary, false, 3s); });
      });
      break;
    }
    case kNetwork:
      lost_ = Chance(0.5) ? 0.02 : 0;
      slow_ = Chance() * 0.1;
      slowest_ = Chance(0.5) ? 30ms : single_ ? 300ms : 3s;
      break;
    case kHandOver: {
      Machine& primary = machines_[record_.primary];
      const auto successor = static_cast<Member>(&m == &primary ? other : id);
      On(primary, primary.life, [this, &primary, successor] { primary.process->Resign(successor, Clock(primary)); });
      if (Chance(0.5)) {
        for (int from = 0; from <= kMembers; ++from) Cut(from, static_cast<int>(primary.id), 1s);
      }
      break;
    }
    case kLeave:
      On(m, m.life, [this, &m, lasts] {
        m.process->Leave(Clock(m));
        After(Between(0s, 200ms), [this, &m, lasts] { Restart(m, false, lasts); });
      });
      break;
    case kRemoved: {
      Machine& primary = machines_[record_.primary];
      On(primary, primary.life, [this, &primary, &m] { primary.process->ChangeMember(m.id, {}, Clock(primary)); });
      break;
    }
    case kPowerOfSome:
    case kKillSome:
      for (Machine& each : machines_) {
        if (each.id != 0 && Chance(0.8)) Restart(each, kind == kPowerOfSome, Between(100ms, 4s));
      }
      break;
    default: lasts = BreakDisk(kind, m, lasts);
  }
  After(single_ || spaced_ ? lasts + Between(6s, 9s) : Between(0s, 3s), [this] { Break(); });
}

// ---- bad disks ----

// Replaces the contents of `m`'s disk by `disk`. Does nothing while `m`'s process runs. A copy taken from a running
// metaserver stands for its disk after a power cut.
void World::PutBack(Machine& m, Disk disk) {
  if (m.process) return;
  Trace("member %u has a disk with %zu groups in its state instead of %zu", m.id, disk.state.size(), m.state.size());
  static_cast<Disk&>(m) = std::move(disk);
}

// Simulates a database that can't be opened: marks it as damaged, and discards its entries from the start of the log
// on, so that only the log has them. Does nothing while `m`'s process runs.
void World::LoseState(Machine& m) {
  if (m.process) return;
  m.damaged = true;
  if (!m.file.empty()) std::erase_if(m.state, [&m](const Group& group) { return group.at > m.file.front().after; });
}

// If `m` is the primary, makes it hand over to another in-sync metaserver, as a real one does when its database is
// damaged.
void World::GiveWay(Machine& m) {
  if (!m.process->serves()) return;
  for (const Member other : m.process->record().in_sync) {
    if (other != m.id) return m.process->Resign(other, Clock(m));
  }
}

// Injects the disk fault `kind` on `m`, and returns how long it lasts. Does nothing unless all metaservers are in sync,
// so that faults don't overlap, and enough time is left to recover.
BootTime World::BreakDisk(Fault kind, Machine& m, BootTime lasts) {
  const BootTime left = std::chrono::seconds(plan_.seconds) - kCalm - now_;
  if (record_.in_sync.size() != kMembers || left < (kind == Fault::kLastIsHarmed ? 30s : 12s)) return {};
  if (kind == Fault::kLastIsHarmed) return StopAllAndHarm(m);
  if (kind == Fault::kOlderCopy) {
    for (const BootTime when : {1s, 2s}) After(when, [this, &m] { Restart(m, false, 100ms); });
    After(6s, [this, &m, lasts, copy = Disk(m)] {
      Restart(m, false, lasts);
      PutBack(m, copy);
    });
    return 6s + lasts;
  }
  if (kind == Fault::kDamage && Chance(0.5)) {
    m.damaged = true;
    On(m, m.life, [&m] { m.process->Damaged(); });
    return lasts;
  }
  // The disk completes no more writes until the process is restarted.
  if (kind == Fault::kDiskFails) m.hangs_until = now_ + lasts;
  After(kind == Fault::kDiskFails ? lasts : 0s, [this, kind, &m, lasts] {
    Restart(m, kind == Fault::kDiskFails, lasts);
    if (kind == Fault::kBlankDisk) PutBack(m, {});
    if (kind == Fault::kDamage) LoseState(m);
  });
  return 2 * lasts;
}

// Stops the three metaservers one after another, and then damages, blanks or rolls back the disk of `last`, which stops
// last. One of the other two may return much later than the rest. Returns how long the fault lasts.
BootTime World::StopAllAndHarm(Machine& last) {
  Machine& first = machines_[1 + (last.id + static_cast<Member>(Pick(2))) % kMembers];
  Machine& second = machines_[6 - last.id - first.id];
  const bool damage = Chance(0.3);
  // If only its database is damaged, `last` keeps in its log what it committed while it ran alone. Otherwise it loses
  // that, so it must commit no change then: either requests are refused (`quiet`) or etcd is down.
  const bool quiet = !damage && Chance(0.5);
  const BootTime back = 14s, late = Chance(0.5) ? Between(0s, 1s) : 12s;
  const bool second_is_late = Chance(0.7);
  After(3s, [this, &first, when = back + (second_is_late ? 0s : late) - 3s] { Restart(first, false, when); });
  if (quiet) After(7s, [this, back] { quiet_until_ = now_ + back - 7s; });
  After(10s, [this, &second, etcd_goes = !quiet && !damage, back, when = back + (second_is_late ? late : 0s) - 10s] {
    if (etcd_goes) etcd_away_ = now_ + back - 10s;
    Restart(second, false, when);
  });
  After(13s, [this, &last, damage, back, copy = Chance(0.3) ? Disk() : Disk(last)] {
    Restart(last, false, back - 13s);
    damage ? LoseState(last) : PutBack(last, copy);
  });
  excused_until_ = now_ + back + late + 3s;
  return back + late + 5s;
}

}  // namespace shoal::meta::standby::simulated
