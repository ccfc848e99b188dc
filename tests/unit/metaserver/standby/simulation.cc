#include "tests/unit/metaserver/standby/simulation.h"

#include <cstdarg>
#include <cstdio>

#include "tests/unit/metaserver/standby/simulated_world.h"

namespace shoal::meta::standby {
namespace simulated {

void World::Broken(const char* format, ...) {
  if (!outcome_.broken.empty()) return;
  char text[300];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  char when[40];
  snprintf(when, sizeof when, "%.3f s: ", static_cast<double>(now_.count()) / 1e9);
  outcome_.broken = std::string(when) + text;
  Trace("BROKEN: %s", text);
}

void World::Trace(const char* format, ...) {
  if (!plan_.trace) return;
  printf("%8.3f ", static_cast<double>(now_.count()) / 1e9);
  va_list arguments;
  va_start(arguments, format);
  vprintf(format, arguments);
  va_end(arguments);
  printf("\n");
}

// ---- the network ----

void World::Carry(int from, int to, std::function<void()> arrival) {
  if (cut_[from][to] > now_ || Chance(lost_)) return;
  const BootTime delay = Chance(slow_) ? Between(1ms, slowest_) : Between(50us, 500us);
  After(delay, std::move(arrival));
}

// ---- machines ----

void World::On(Machine& m, uint64_t life, std::function<void()> what) {
  if (m.life != life || !m.process) return;
  if (m.frozen) {
    m.meanwhile.push_back(std::move(what));
    return;
  }
  what();
  Settle(m);
}

void World::Start(Machine& m) {
  if (m.process) return;
  m.run += plan_.bad_disks ? 1 + random_() % kRunStep : 1;
  // With disk faults, assume at each start that log entries may have been lost, as a real metaserver does.
  m.power_was_cut |= plan_.bad_disks;
  ++m.life;
  m.frozen = false;
  m.meanwhile.clear();
  m.free_at = m.sync_free_at = now_;
  const Position state = m.state.empty() ? Position{} : m.state.back().at;
  GroupLog log(m.file.empty() ? state : m.file.front().after);
  for (Write& write : m.file) {
    write.number = 0;  // the new process numbers its writes from 1, and must not take an old number for its own
    // Rebuild the log as LogFile does. A write that began before the database was replaced by a copy may reach the disk
    // afterwards, so start a new log wherever a write does not connect.
    if (!log.Has(write.after)) log = GroupLog(write.after);
    log.CutBehind(write.after);
    for (const Group& group : write.groups) log.Append(group);
  }
  if (!log.Has(state)) {  // a power cut has left the log behind the database, so restart the log there
    m.file.clear();
    log = GroupLog(state);
  }
  Trace("member %u starts: run %lu term %lu state %lu.%lu log %lu.%lu%s", m.id, m.run, m.term, state.term, state.txn,
        log.end().term, log.end().txn, m.power_was_cut ? " in doubt" : "");
  m.file_synced = m.file.size();
  m.state_synced = m.state.size();
  Settings settings;
  settings.left_out = plan_.left_out;
  m.process =
      std::make_unique<Protocol>(m.id, std::vector<Member>{1, 2, 3},
                                 OnDisk{m.run, m.term, state, std::move(log), m.power_was_cut}, Clock(m), settings);
  if (m.damaged) m.process->Damaged();
  Ticks(m, m.life);
}

void World::Restart(Machine& m, bool power, BootTime after) {
  if (!m.process) return;
  m.process.reset();
  m.waiting.clear();
  After(after, [this, &m] { Start(m); });
  if (!power) return;
  m.power_was_cut = true;
  m.hangs_until = {};
  m.file.resize(m.file_synced + random_() % (m.file.size() - m.file_synced + 1));
  m.state.resize(m.state_synced + random_() % (m.state.size() - m.state_synced + 1));
}

void World::Ticks(Machine& m, uint64_t life) {
  if (m.life != life || !m.process) return;
  After(50ms, [this, &m, life] { Ticks(m, life); });
  if (!m.frozen) On(m, life, [this, &m] { m.process->Tick(Clock(m)); });
  if (m.damaged) On(m, life, [this, &m] { GiveWay(m); });
}

// Performs the actions that `m`'s protocol has queued until none is left, then answers the client requests that are
// ready.
void World::Settle(Machine& m) {
  while (m.process) {
    const bool doubtful = m.process->in_doubt();
    std::vector<Action> actions = m.process->Take();
    if (actions.empty()) break;
    bool leads_in_doubt = doubtful && m.process->record().primary == m.id;
    for (const Action& action : actions) {
      if (auto* lead = std::get_if<Lead>(&action)) leads_in_doubt |= lead->in_doubt;
    }
    for (Action& action : actions) {
      if (auto* send = std::get_if<Send>(&action)) {
        Machine& to = machines_[send->to];
        Carry(static_cast<int>(m.id), static_cast<int>(to.id), [this, &to, message = std::move(send->message)] {
          On(to, to.life, [this, &to, message] { to.process->Receive(message, Clock(to)); });
        });
      } else if (auto* write = std::get_if<Write>(&action)) {
        // Remember the terms begun by a primary that may have lost log entries. Compare the terms, because an outdated
        // etcd record may still name this metaserver as primary while it follows a later one.
        if (leads_in_doubt && m.process->record().term == m.process->term()) begun_in_doubt_.insert(m.process->term());
        Do(m, *write);
      } else if (std::get_if<Sync>(&action)) {
        SyncLog(m);
      } else if (auto* keep = std::get_if<KeepTerm>(&action)) {
        Do(m, *keep);
      } else if (std::get_if<ReadRecord>(&action)) {
        Etcd(m, {});
      } else if (auto* swap = std::get_if<SwapRecord>(&action)) {
        Etcd(m, swap->next);
      } else if (auto* apply = std::get_if<Apply>(&action)) {
        Do(m, *apply, leads_in_doubt);
      } else if (auto* lead = std::get_if<Lead>(&action)) {
        Trace("member %u leads term %lu%s", m.id, m.process->term(), lead->in_doubt ? ", in doubt" : "");
        ++outcome_.take_overs;
        if (lead->in_doubt) doubtful_term_ = m.process->term();
        // Skip a primary that begins to serve only after a later term has one: nobody follows it.
        if (m.process->term() > leading_term_) {
          leading_term_ = m.process->term();
          if (m.state.size() < history_.size() && !Lose(m, m.state.size(), lead->in_doubt)) return;
        }
        m.waiting.clear();
        m.in_caches.clear();
        m.done.clear();
        for (const Group& group : m.state) {
          if (!group.changes->empty()) m.done[std::stoul(*group.changes)] = group.at;
        }
        m.view = m.state.empty() ? Position{} : m.state.back().at;
      } else if (std::get_if<Follow>(&action)) {
        Trace("member %u leads no longer", m.id);
        m.waiting.clear();
      } else if (auto* copy = std::get_if<CopyState>(&action)) {
        Do(m, *copy);
      } else if (auto* halt = std::get_if<Halt>(&action)) {
        return Broken("member %u: %s", m.id, halt->why.c_str());
      }
    }
  }
  if (m.process) AnswerAll(m);
}

void World::Do(Machine& m, Write& write) {
  m.free_at = std::max({m.free_at, now_, m.hangs_until}) + Between(20us, m.slow_until > now_ ? 400ms : 300us);
  At(m.free_at, [this, &m, life = m.life, write = std::move(write)] {
    if (m.life != life || !m.process) return;
    m.file.push_back(write);
    On(m, life, [this, &m, number = write.number] { m.process->Written(number, Clock(m)); });
  });
}

void World::SyncLog(Machine& m) {
  // The sync starts when the earlier writes have finished, and runs in parallel with later ones.
  At(std::max(m.free_at, now_), [this, &m, life = m.life] {
    if (m.life != life || !m.process || m.file.empty()) return;
    m.sync_free_at = std::max({m.sync_free_at, now_, m.hangs_until}) + Between(1ms, m.slow_until > now_ ? 800ms : 20ms);
    At(m.sync_free_at, [this, &m, life, size = m.file.size(), number = m.file.back().number, state = m.state.size()] {
      if (m.life != life || !m.process || m.file.size() < size) return;
      m.file_synced = std::max(m.file_synced, size);
      m.state_synced = std::max(m.state_synced, std::min(state, m.state.size()));
      On(m, life, [this, &m, number] {
        m.process->Durable(number, Clock(m));
        if (m.state_synced > 150) m.process->Forget(m.state[m.state_synced - 150].at);
      });
    });
  });
}

void World::Do(Machine& m, const KeepTerm& keep) {
  m.sync_free_at = std::max({m.sync_free_at, now_, m.hangs_until}) + Between(1ms, m.slow_until > now_ ? 800ms : 20ms);
  At(m.sync_free_at, [this, &m, life = m.life, term = keep.term] {
    if (m.life != life || !m.process) return;
    m.term = std::max(m.term, term);
    On(m, life, [this, &m, term] { m.process->TermKept(term, Clock(m)); });
  });
}

void World::Do(Machine& m, const Apply& apply, bool doubtful) {
  for (const Group& group : m.process->log().Next(m.state.empty() ? Position{} : m.state.back().at, 1u << 30)) {
    if (group.at > apply.through) break;
    // This metaserver is still in a term from before a loss of log entries, so it may apply entries that the others
    // have lost. No client sees them, so don't compare them with the history.
    if (m.process->term() < doubtful_term_) {
      m.state.push_back(group);
      continue;
    }
    const size_t index = m.state.size();
    if (index < history_.size() && history_[index].changes != group.changes) {
      // A primary that began its term with lost log entries may never have served. The loss then shows only now, when a
      // successor commits that primary's entry, and is judged as that primary's.
      const bool inherited = begun_in_doubt_.contains(group.at.term);
      if (!Lose(m, index, doubtful || inherited)) return;
      if (inherited) doubtful_term_ = std::max(doubtful_term_, group.at.term);
    }
    if (index == history_.size()) history_.push_back(group);
    m.state.push_back(group);
  }
  if (m.state.empty() || m.state.back().at != apply.through) Broken("member %u applies what it does not have", m.id);
}

// Handles the discovery that the new primary `m` has only the first `left` committed log entries. That is allowed only
// if it may have lost entries in a power cut (`doubtful`), faults may overlap, and no lost entry was acknowledged as
// durable. Returns false if an invariant is broken.
bool World::Lose(Machine& m, size_t left, bool doubtful) {
  const Position end = left == 0 ? Position{} : history_[left - 1].at;
  const auto is_change = [](const Group& group) { return !group.changes->empty(); };
  if (plan_.bad_disks && std::none_of(history_.begin() + static_cast<ptrdiff_t>(left), history_.end(), is_change)) {
    history_.resize(left);  // only empty entries, which begin a term, are lost, so no change is missing
    return true;
  }
  if (!doubtful || single_) {
    Broken("member %u lacks %zu groups that were committed", m.id, history_.size() - left);
  } else if (known_durable_ > end) {
    Broken("member %u lacks what was acknowledged as durable", m.id);
  }
  Trace("%zu groups are lost", history_.size() - left);
  history_.resize(left);
  known_ = std::min(known_, end);
  ++histories_;
  ++outcome_.lost_histories;
  for (Client& client : clients_) client.cache.clear();
  return outcome_.broken.empty();
}

void World::Do(Machine& m, const CopyState& copy) {
  ++outcome_.copies;
  Machine& from = machines_[copy.from];
  Trace("member %u copies the state of %u", m.id, from.id);
  const uint64_t life = m.life, term = copy.term;
  const BootTime takes = Between(10ms, 2s);
  // A primary's database may lag behind its log, so sometimes leave the last two entries out of the copy.
  const size_t most = plan_.bad_disks && Chance(0.3) ? std::max<size_t>(from.state.size(), 3) - 2 : SIZE_MAX;
  After(takes / 2, [this, &m, &from, life, term, takes, most, keep = copy.keep] {
    std::optional<std::vector<Group>> state;
    if (from.process && !from.frozen && !from.damaged && cut_[from.id][m.id] <= now_ && !from.state.empty()) {
      state = from.state;
      state->resize(std::min(state->size(), most));
    }
    After(takes / 2, [this, &m, life, term, keep, state = std::move(state)] {
      On(m, life, [this, &m, term, keep, state] {
        std::optional<Position> at;
        if (state) at = state->back().at;
        if (!m.process->Copied(term, at, Clock(m))) return;
        if (plan_.bad_disks && !keep && state->size() < m.state.size())
          Broken("member %u gives up its state for less", m.id);
        m.damaged = false;
        m.state = *state;
        m.state_synced = m.state.size();
        m.file.clear();
        m.file_synced = 0;
      });
    });
  });
}

void World::NoteSwap(const Record& next) {
  if (!record_.in_sync.contains(next.primary)) {
    ++outcome_.appointments;
    // An appointed primary may lack committed entries too, and must still assume so after a restart.
    machines_[next.primary].power_was_cut = true;
  }
  for (const Member member : next.in_sync) {
    if (record_.in_sync.contains(member) || member == next.primary) continue;
    const Machine& m = machines_[member];
    Position synced = m.state_synced == 0 ? Position{} : m.state[m.state_synced - 1].at;
    if (m.file_synced > 0) synced = std::max(synced, m.file[m.file_synced - 1].groups.back().at);
    if (synced < next.floor && !plan_.bad_disks)
      Broken("member %u comes into sync without the floor on its disk", member);
  }
}

void World::Etcd(Machine& m, std::optional<Record> swap) {
  const int id = static_cast<int>(m.id);
  Carry(id, kEtcd, [this, &m, id, life = m.life, swap = std::move(swap)] {
    auto execute = [this, &m, id, life, swap] {
      if (swap && swap->revision == record_.revision) {
        if (ends_with_join_ && swap->in_sync.size() > record_.in_sync.size()) {
          ends_with_join_ = false;
          Restart(machines_[record_.primary], false, 13s);
          for (Member member : swap->in_sync) {
            if (!record_.in_sync.contains(member) && Chance(0.5)) Restart(machines_[member], true, 100ms);
          }
        }
        NoteSwap(*swap);
        record_ = *swap;
        ++record_.revision;
        std::string in_sync;
        for (Member member : record_.in_sync) in_sync += std::to_string(member);
        Trace("record %lu: term %lu, primary %u, in sync %s", record_.revision, record_.term, record_.primary,
              in_sync.c_str());
      }
      const BootTime late = etcd_slow_ > now_ && Chance(0.5) ? Between(0s, 4s) : 0s;
      if (swap && deaf_soon_ != 0 && record_.primary != deaf_soon_) {
        After(late, [this, old = static_cast<int>(std::exchange(deaf_soon_, 0))] {
          for (int from = 0; from <= kMembers; ++from) Cut(from, old, 1500ms);
        });
      }
      After(late, [this, &m, id, life, record = record_] {
        Carry(kEtcd, id,
              [this, &m, life, record] { On(m, life, [this, &m, record] { m.process->Learn(record, Clock(m)); }); });
      });
    };
    if (etcd_away_ > now_) {
      if (Chance(0.3)) At(etcd_away_, execute);  // the request was queued, and runs when etcd is back
    } else if (etcd_slow_ > now_) {
      After(Between(0s, 4s), execute);
    } else {
      After(Between(1ms, 4ms), execute);
    }
  });
}

// ---- the metaserver and its clients ----

void World::Serve(Machine& m, const Request& request, uint64_t attempt) {
  auto refuse = [&](Answer::Kind kind) {
    Carry(static_cast<int>(m.id), 1 + kMembers + request.client, [this, client = request.client, attempt, kind] {
      OnAnswer(client, attempt, Answer{kind, {}});
    });
  };
  if (!m.process->serves() || m.damaged) return refuse(Answer::kNotHere);
  if (now_ < quiet_until_) return refuse(Answer::kNotNow);
  const BootTime now = Clock(m);
  Position at = m.view;
  if (request.kind >= Request::kChange) {
    if (auto found = m.done.find(request.operation); found != m.done.end()) {
      at = found->second;
    } else {
      if (now < m.process->no_changes_before()) return refuse(Answer::kNotNow);
      for (int client = 0; client < kClients; ++client) {
        if (client == request.client || m.in_caches[{request.key, client}] <= now) continue;
        // Waiting for another client's cache lease to expire does not count as a standstill of the protocol.
        last_answer_ = last_change_ = now_;
        return refuse(Answer::kNotNow);
      }
      const uint64_t txn = m.process->log().end().txn + 1;
      at = m.view = m.done[request.operation] = Position{m.process->term(), txn};
      m.process->Submit(txn, std::make_shared<const std::string>(std::to_string(request.operation)), now);
    }
    if (request.kind == Request::kDurableChange) m.process->WantDurable(at, now);
  } else if (request.kind == Request::kReadForCache) {
    m.in_caches[{request.key, request.client}] = now + 3s + 100ms;
  }
  m.waiting.push_back({request, at});
}

// Answers the waiting requests whose log position is committed, and also synced if the request asks for that. Does
// nothing unless `m` is a primary with a valid lease.
void World::AnswerAll(Machine& m) {
  if (m.waiting.empty() || !m.process->MayAnswer(Clock(m))) return;
  std::erase_if(m.waiting, [&](const Machine::Waiting& waiting) {
    const Request& request = waiting.request;
    if (m.process->committed() < waiting.at) return false;
    if (request.kind == Request::kDurableChange && m.process->durable() < waiting.at) return false;
    if (m.process->term() < answering_term_) {
      Broken("member %u answers in term %lu after an answer in term %lu", m.id, m.process->term(), answering_term_);
    }
    answering_term_ = m.process->term();
    Carry(static_cast<int>(m.id), 1 + kMembers + request.client,
          [this, client = request.client, operation = request.operation, at = waiting.at] {
            Client& c = clients_[static_cast<size_t>(client)];
            if (c.request.operation == operation) OnAnswer(client, c.attempt, Answer{Answer::kDone, at});
          });
    return true;
  });
}

void World::Next(int client) {
  Client& c = clients_[static_cast<size_t>(client)];
  const double kind = Chance();
  c.request = {kind < 0.35   ? Request::kRead
               : kind < 0.45 ? Request::kReadForCache
               : kind < 0.93 ? Request::kChange
                             : Request::kDurableChange,
               client, Pick(kKeys), ++operations_};
  if (Chance(0.2)) c.target = 1 + Pick(kMembers);
  c.floor = known_;
  c.history = histories_;
  c.asked = now_;
  Ask(client);
}

void World::Ask(int client) {
  Client& c = clients_[static_cast<size_t>(client)];
  const uint64_t attempt = ++c.attempt;
  Machine& m = machines_[static_cast<size_t>(c.target)];
  Carry(1 + kMembers + client, c.target, [this, &m, request = c.request, attempt] {
    On(m, m.life, [this, &m, request, attempt] { Serve(m, request, attempt); });
  });
  After(400ms, [this, client, attempt] { OnAnswer(client, attempt, Answer{}); });
}

void World::OnAnswer(int client, uint64_t attempt, const Answer& answer) {
  Client& c = clients_[static_cast<size_t>(client)];
  if (attempt != c.attempt) return;
  if (answer.kind != Answer::kDone) {
    ++c.attempt;
    if (answer.kind == Answer::kNotHere) c.target = c.target % kMembers + 1;
    After(Between(20ms, 60ms), [this, client] { Ask(client); });
    return;
  }
  ++outcome_.answers;
  const bool change = c.request.kind >= Request::kChange;
  if (c.history == histories_) {
    if (answer.at < c.floor || (change && answer.at == c.floor)) {
      Broken("an answer of state %lu.%lu to a request after %lu.%lu was known", answer.at.term, answer.at.txn,
             c.floor.term, c.floor.txn);
    }
    if (history_.empty() ? answer.at != Position{} : answer.at > history_.back().at) {
      Broken("an answer of state %lu.%lu, which is not committed", answer.at.term, answer.at.txn);
    }
    known_ = std::max(known_, answer.at);
    if (c.request.kind == Request::kDurableChange) known_durable_ = std::max(known_durable_, answer.at);
    if (change) {
      for (Client& other : clients_) {
        auto cached = other.cache.find(c.request.key);
        if (&other == &c || cached == other.cache.end()) continue;
        if (cached->second.first > now_ && cached->second.second < answer.at) {
          Broken("a cache still has state %lu.%lu of what %lu.%lu has changed", cached->second.second.term,
                 cached->second.second.txn, answer.at.term, answer.at.txn);
        }
      }
    } else if (c.request.kind == Request::kReadForCache) {
      const BootTime from = plan_.caches_from_answer ? now_ : c.asked;
      c.cache[c.request.key] = {from + BootTime(static_cast<int64_t>(3e9 / c.rate)), answer.at};
    }
  }
  if (single_ && change) {
    const BootTime standstill = now_ - std::max(last_change_, excused_until_);
    outcome_.longest_standstill = std::max(outcome_.longest_standstill, standstill);
    if (standstill > 7s) Broken("nothing could be changed for %.1f s", static_cast<double>(standstill.count()) / 1e9);
  }
  last_answer_ = now_;
  if (change) last_change_ = now_;
  ++c.attempt;
  After(Between(10ms, 150ms), [this, client] { Next(client); });
}

// Returns the status of `m`, with the basic fields of a real metaserver's answer to STANDBY_STATUS.
MemberView World::ViewOf(Machine& m) {
  MemberView view;
  view.status.set_self(m.id);
  view.status.set_serves(m.process->MayAnswer(Clock(m)));
  view.status.mutable_log_end()->set_term(m.process->log().end().term);
  view.status.mutable_log_end()->set_txn(m.process->log().end().txn);
  for (const auto& [id, contact] : m.process->record().members) {
    pb::MemberStatus* member = view.status.add_members();
    member->mutable_member()->set_id(id);
    member->mutable_member()->set_name(std::to_string(id));
  }
  return view;
}

// Checks that each metaserver that `standby force` would accept as primary has all acknowledged changes. Does nothing
// unless all metaservers are running and not frozen.
void World::CheckForce() {
  std::vector<MemberView> views;
  for (Member id = 1; id <= kMembers; ++id) {
    if (!machines_[id].process || machines_[id].frozen) return;
    views.push_back(ViewOf(machines_[id]));
  }
  for (const MemberView& chosen : views) {
    if (ObjectionToForce(chosen, views, false)) {
      ++outcome_.objections;
    } else if (machines_[chosen.status.self()].process->log().end() < known_) {
      Broken("member %u could be forced, though it lacks what was acknowledged", chosen.status.self());
    }
  }
}

void World::CheckEnd() {
  if (!outcome_.broken.empty()) return;
  if (now_ - last_answer_ > 2s) return Broken("nobody answers, though nothing is wrong any more");
  if (now_ - last_change_ > 4s) return Broken("nothing can be changed, though nothing is wrong any more");
  if (record_.in_sync.size() != kMembers) Broken("%zu members are in sync at the end", record_.in_sync.size());
}

Outcome World::Run() {
  if (!single_) {
    lost_ = Chance(0.3) ? Chance() * 0.1 : 0;
    slow_ = Chance(0.5) ? Chance() * 0.1 : 0;
    slowest_ = Chance(0.5) ? 50ms : 3s;
  }
  for (Member id = 1; id <= kMembers; ++id) {
    Machine& m = machines_[id];
    m.id = id;
    m.rate = 1 + (Chance() - 0.5) * 0.02;
    m.offset = Between(0s, 100s);
    Start(m);
  }
  for (int client = 0; client < kClients; ++client) {
    clients_[static_cast<size_t>(client)].rate = 1 + (Chance() - 0.5) * 0.02;
    After(1s, [this, client] { Next(client); });
  }
  BootTime end = std::chrono::seconds(plan_.seconds);
  kinds_ = Kinds();
  After(8s, [this] { Break(); });
  At(end - kCalm, [this, &end] {
    Trace("no more faults");
    calm_ = true;
    lost_ = slow_ = 0;
    for (auto& row : cut_) std::fill(std::begin(row), std::end(row), BootTime{});
    etcd_away_ = std::min(etcd_away_, now_);
    etcd_slow_ = std::min(etcd_slow_, now_);
    ends_with_join_ = false;
    for (Machine& m : machines_) {
      m.hangs_until = m.slow_until = {};
      if (m.id != 0) Start(m);
      end = std::max({end, m.free_at + kCalm, m.sync_free_at + kCalm});  // a slow disk may have much left to do
    }
  });
  // Every two seconds, each metaserver syncs its log without being asked, as a real one does.
  std::function<void()> sync = [this, &sync] {
    for (Machine& m : machines_) {
      if (m.process && !m.frozen) SyncLog(m);
      // If a fault has removed this metaserver from the record in etcd, ask the primary to add it again.
      Machine& primary = machines_[record_.primary];
      if (m.id != 0 && !record_.members.contains(m.id))
        On(primary, primary.life,
           [this, &primary, &m] { primary.process->ChangeMember(m.id, Contact{}, Clock(primary)); });
    }
    if (single_ && !plan_.bad_disks) CheckForce();
    After(2s, sync);
  };
  sync();
  while (!events_.empty() && outcome_.broken.empty()) {
    const Event& next = events_.top();
    if (next.at > end) break;
    now_ = next.at;
    auto what = std::move(const_cast<Event&>(next).what);
    events_.pop();
    what();
  }
  CheckEnd();
  return outcome_;
}

}  // namespace simulated

Outcome Simulate(const Plan& plan) { return simulated::World(plan).Run(); }

}  // namespace shoal::meta::standby
