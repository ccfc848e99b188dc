#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

Protocol::Protocol(Member self, std::vector<Member> members, OnDisk disk, BootTime now, Settings settings)
    : settings_(settings),
      self_(self),
      members_(std::move(members)),
      run_(disk.run),
      started_(now),
      now_(now),
      ticked_(now),
      started_term_(disk.term),
      term_(disk.term),
      kept_term_(disk.term),
      log_(std::move(disk.log)),
      written_(log_.end()),
      durable_(log_.end()),
      committed_(disk.state),
      in_doubt_(disk.in_doubt),
      matched_(committed_),
      heard_(now),
      waits_from_(now) {}

// ---- events ----

void Protocol::Tick(BootTime now) {
  now_ = now;
  const bool stood_still = now - std::exchange(ticked_, now) > settings_.evict / 2;
  if (leads_) {
    if (MayAnswer(now)) could_answer_ = now;
    for (auto& [member, peer] : peers_) {
      if (Silent() || stood_still) peer.whole = now;  // don't blame a standby for the primary's own pause
    }
    if (!Silent()) ChangeInSync();
    for (auto& [member, peer] : peers_) {
      if (now - peer.sent >= settings_.beat) Feed(member, peer);
    }
  } else if (proposal_) {
    AskAgain();
  } else if (!won_) {
    Elect();
  }
}

void Protocol::Receive(const Message& message, BootTime now) {
  now_ = now;
  if (message.term > term_) Begin(message.term);
  if (auto* append = std::get_if<Append>(&message.body)) {
    OnAppend(message.from, message.term, *append);
  } else if (auto* ack = std::get_if<Ack>(&message.body)) {
    if (leads_ && message.term == term_ && peers_.contains(message.from)) OnAck(message.from, *ack);
  } else if (auto* standing = std::get_if<Standing>(&message.body)) {
    OnStanding(message.from, *standing);
  } else if (message.term == term_ && message.from == primary_ && !proposal_) {
    waits_from_ = now - ElectionTimeout();
    TakeOver();
  }
}

void Protocol::Learn(const Record& record, BootTime now) {
  now_ = now;
  if (record.revision < record_.revision || record.term < term_) return;  // ignore an outdated record
  const bool changed = record.revision > record_.revision;
  record_ = record;
  if (changed) {
    const bool tried = proposal_.has_value();
    const bool won = tried && proposal_->term == record.term && record.primary == self_;
    proposal_.reset();  // the revision has changed, so the pending compare-and-swap has taken effect or never will
    if (!won && !won_ && record.primary == self_ && record.term > started_term_) {
      // Another member appointed this one as primary. To be safe, assume that the previous primary was heard just now,
      // so that its leases are waited out. If this is the only in-sync member, also assume that its log may lack
      // entries.
      heard_ = now;
      in_doubt_ |= record.in_sync.size() == 1;
    }
    members_.clear();
    for (const auto& [member, contact] : record.members) members_.push_back(member);
    if (record.term > term_) {
      Begin(record.term);
      won_ = won;
      if (won_ && kept_term_ == term_) StartToLead();
    } else if (tried && !leads_) {
      waits_from_ = now;  // the primary changed the record first, so it is alive
    }
    if (leads_) MeetMembers();
    Advance();
  }
  if (!won_) TakeOver();
}

void Protocol::Written(uint64_t number, BootTime now) {
  now_ = now;
  if (writes_.empty() || number < writes_.front().number) return;
  written_ = std::max(written_, writes_[number - writes_.front().number].end);
  last_written_ = number;
  write_moved_ = now;
  if (leads_) return Advance();
  if (primary_ != 0 && !proposal_) Acknowledge();
}

void Protocol::Durable(uint64_t number, BootTime now) {
  now_ = now;
  if (writes_.empty() || number < writes_.front().number) return;
  for (; !writes_.empty() && writes_.front().number <= number; writes_.pop_front()) durable_ = writes_.front().end;
  written_ = std::max(written_, durable_);
  last_written_ = std::max(last_written_, number);
  sync_moved_ = now;
  if (leads_) return Advance();
  if (primary_ != 0 && !proposal_) Acknowledge();
}

void Protocol::TermKept(uint64_t term, BootTime now) {
  now_ = now;
  kept_term_ = std::max(kept_term_, term);
  if (won_ && !leads_ && kept_term_ == term_) StartToLead();
}

bool Protocol::Copied(uint64_t term, std::optional<Position> state, BootTime now) {
  now_ = now;
  if (term != term_) return false;
  copying_ = false;
  if (!state || (same_history_ && *state < committed_ && On(Rule::kNoOlderCopy))) return false;
  // If the copy replaces a damaged database, take a new run number (process id), so that the primary forgets this
  // member's earlier acknowledgements, which may go beyond the copy.
  if (std::exchange(damaged_, false)) ++run_;
  in_doubt_ = true;
  told_.reset();
  log_ = GroupLog(*state);
  written_ = durable_ = committed_ = matched_ = *state;
  writes_.clear();
  last_written_ = last_write_;
  Acknowledge();
  return true;
}

void Protocol::Leave(BootTime now) {
  now_ = now;
  leaves_ = true;
  if (primary_ != 0 && !proposal_) Acknowledge();
}

// ---- for both primary and standby ----

void Protocol::Tell(Member to, Message::Body body) {
  if (kept_term_ < term_) return;
  if (Silent()) return;
  actions_.push_back(Send{to, Message{self_, term_, std::move(body)}});
}

// Switches to the later term `term`. If this member was the primary, it stops leading.
void Protocol::Begin(uint64_t term) {
  StopLeading();
  proposal_.reset();
  copying_ = false;
  term_ = term;
  primary_ = 0;
  matched_ = committed_;
  told_.reset();
  told_by_metaserver_ = false;
  last_sent_ = {};
  waits_from_ = now_;  // give the new term's primary time to be heard
  if (On(Rule::kTermOnDisk)) {
    actions_.push_back(KeepTerm{term});
  } else {
    kept_term_ = term;
  }
}

void Protocol::WriteGroups(Position after, std::vector<Group> groups) {
  if (after < committed_) return actions_.push_back(Halt{"groups that are committed would be replaced"});
  if (after < log_.end()) {
    log_.CutBehind(after);
    written_ = std::min(written_, after);
    durable_ = std::min(durable_, after);
    writes_.clear();
  }
  if (last_written_ == last_write_) write_moved_ = now_;
  if (writes_.empty()) sync_moved_ = now_;
  for (const Group& group : groups) log_.Append(group);
  writes_.push_back({++last_write_, log_.end()});
  actions_.push_back(Write{last_write_, after, std::move(groups)});
}

void Protocol::SyncSoon(Position wanted) {
  if (wanted <= durable_ || last_sync_ == last_write_) return;
  last_sync_ = last_write_;
  actions_.push_back(Sync{});
}

bool Protocol::DiskHangs() const {
  if (!On(Rule::kHangingDisk)) return false;
  return (last_written_ < last_write_ && now_ - write_moved_ > settings_.write_hangs) ||
         (!writes_.empty() && now_ - sync_moved_ > settings_.sync_hangs);
}

void Protocol::Commit(Position through) {
  if (through <= committed_) return;
  committed_ = through;
  actions_.push_back(Apply{through});
}

// ---- the primary ----

void Protocol::StartToLead() {
  leads_ = true;
  MeetMembers();
  if (On(Rule::kOwnGroup)) {
    WriteGroups(log_.end(), {Group{{term_, log_.end().txn + 1}, std::make_shared<const std::string>()}});
  }
  found_ = log_.end();
  wanted_durable_ = durable_everywhere_ = {};
  joining_since_ = {};
  could_answer_ = now_;
  if (On(Rule::kOldLeases)) {
    no_changes_before_ = heard_ + settings_.lease + settings_.client_lease + settings_.clock_error;
  }
  Advance();
  for (auto& [member, peer] : peers_) Feed(member, peer);
}

void Protocol::StopLeading() {
  if (leads_) heard_ = now_;
  if (serves_) actions_.push_back(Follow{});
  won_ = leads_ = serves_ = false;
  peers_.clear();
  member_changes_.clear();
  joining_ = 0;
}

void Protocol::MeetMembers() {
  std::erase_if(peers_, [this](const auto& peer) { return std::ranges::find(members_, peer.first) == members_.end(); });
  if (!peers_.contains(joining_)) joining_ = 0;
  for (Member member : members_) {
    if (member != self_)
      peers_.try_emplace(member, Peer{.next = log_.end(), .lease = now_ - settings_.lease, .whole = now_});
  }
}

void Protocol::ChangeMember(Member member, std::optional<Contact> contact, BootTime now) {
  now_ = now;
  if (leads_ && (member != self_ || contact)) member_changes_[member] = std::move(contact);
}

void Protocol::Resign(Member successor, BootTime now) {
  now_ = now;
  if (!leads_) return;
  if (const auto peer = peers_.find(successor); peer != peers_.end()) {
    // First send an Append, which carries the log position that all in-sync members have synced. The successor stores
    // that in etcd, so that no member with a shorter log can become primary.
    Feed(successor, peer->second);
    Tell(successor, HandOver{});
  }
  if (!On(Rule::kResignFirst)) return;
  StopLeading();
  waits_from_ = now;
}

// Returns whether commits and the primary's lease depend on `member`: it is in sync, or about to be.
bool Protocol::Counts(Member member) const {
  if (!On(Rule::kBothSets) && proposal_) return proposal_->in_sync.contains(member);
  return record_.in_sync.contains(member) || (proposal_ && proposal_->in_sync.contains(member)) || member == joining_;
}

bool Protocol::MayAnswer(BootTime now) const {
  if (!serves_) return false;
  if (!On(Rule::kLease)) return true;
  for (const auto& [member, peer] : peers_) {
    if (Counts(member) && now - peer.lease >= settings_.lease) return false;
  }
  return true;
}

void Protocol::Submit(uint64_t txn, std::shared_ptr<const std::string> changes, BootTime now) {
  now_ = now;
  WriteGroups(log_.end(), {Group{{term_, txn}, std::move(changes)}});
  for (auto& [member, peer] : peers_) {
    if (HasRoom(peer)) Feed(member, peer);
  }
}

void Protocol::WantDurable(Position at, BootTime now) {
  now_ = now;
  if (at <= wanted_durable_) return;
  wanted_durable_ = at;
  SyncSoon(at);
  for (auto& [member, peer] : peers_) {
    if (Counts(member)) Feed(member, peer);
  }
}

bool Protocol::Silent() const {
  if (DiskHangs()) return true;
  // A primary that has lost its lease alternates between sending nothing, long enough for another member to take over,
  // and sending for as long, to regain the lease.
  const BootTime turn = settings_.silence + 2 * settings_.stagger, stuck = now_ - could_answer_ - settings_.lease;
  return leads_ && On(Rule::kStuck) && stuck > 0s && stuck % (2 * turn) < turn;
}

// Returns whether more log entries may be sent to `peer` without exceeding the window of unacknowledged ones.
bool Protocol::HasRoom(const Peer& peer) const {
  return !peer.unknown && log_.CountBehind(peer.matched) < log_.CountBehind(peer.next) + settings_.window;
}

void Protocol::Feed(Member to, Peer& peer) {
  if (Silent()) return;
  Append append{.run = peer.run,
                .previous = peer.next,
                .committed = committed_,
                .serves = serves_,
                .sync = wanted_durable_,
                .sent = now_,
                .durable = durable_everywhere_};
  if (to == joining_) append.sync = std::max({append.sync, found_, durable_everywhere_});
  // If the entries that the peer needs next were trimmed, send none, as later ones would leave a gap. Its answer will
  // show that it has to copy the database.
  if (peer.run != 0 && HasRoom(peer) && peer.next >= log_.base())
    append.groups = log_.Next(peer.next, settings_.groups_in_message);
  if (!append.groups.empty()) peer.next = append.groups.back().at;
  append.unknown = peer.unknown;
  append.lacks = peer.unknown && *peer.unknown > log_.base();
  peer.sent = now_;
  Tell(to, std::move(append));
}

void Protocol::OnAck(Member from, const Ack& ack) {
  Peer& peer = peers_.at(from);
  if (ack.run < peer.run) return;
  const bool new_run = ack.run > peer.run;
  if (new_run) {
    peer.run = ack.run;
    if (On(Rule::kThisRun)) peer.matched = peer.durable = {};
  }
  peer.lease = std::max(peer.lease, ack.sent);
  peer.leaves = ack.leaves;
  peer.damaged = ack.damaged;
  const bool was_unknown = std::exchange(peer.unknown, std::nullopt).has_value();
  if (!log_.Has(ack.matched)) {
    peer.unknown = ack.matched;
    return;
  }
  peer.matched = std::max(peer.matched, ack.matched);
  peer.durable = std::max(peer.durable, ack.durable);
  if (peer.matched >= committed_) peer.whole = now_;
  if (new_run || was_unknown || ack.missed) peer.next = ack.matched;
  if (peer.next < log_.end() && HasRoom(peer)) Feed(from, peer);
  Advance();
}

void Protocol::Advance() {
  if (!leads_) return;
  Position all = written_, all_durable = durable_;
  for (const auto& [member, peer] : peers_) {
    if (!Counts(member)) continue;
    if (On(Rule::kAllHaveIt)) all = std::min(all, peer.matched);
    all_durable = std::min(all_durable, peer.durable);
  }
  Commit(all);
  durable_everywhere_ = std::max(durable_everywhere_, std::min(all_durable, committed_));
  if (!serves_ && (committed_ >= found_ || !On(Rule::kOldGroupsFirst))) {
    serves_ = true;
    actions_.push_back(Lead{std::exchange(in_doubt_, false)});
  }
}

void Protocol::ChangeInSync() {
  if (proposal_) return AskAgain();
  Record next = record_;
  for (const auto& [member, peer] : peers_) {
    if (now_ - peer.whole > settings_.evict || peer.damaged) next.in_sync.erase(member);
  }
  DropLeavers(&next);
  if (Joins()) next.in_sync.insert(joining_);
  for (auto& [member, contact] : std::exchange(member_changes_, {})) {
    if (contact) {
      next.members[member] = std::move(*contact);
    } else {
      next.members.erase(member);
      next.in_sync.erase(member);
    }
  }
  next.floor = std::max(next.floor, durable_everywhere_);
  if (next.in_sync != record_.in_sync || next.members != record_.members) Propose(std::move(next));
}

// Removes from the in-sync set the members that ask to leave. In a group of three or more, keeps at least two in the
// set. Otherwise, when all members are stopped in turn, the last one would acknowledge changes that only its own disk
// has.
void Protocol::DropLeavers(Record* next) const {
  for (const auto& [member, peer] : peers_) {
    if (peer.leaves && !IsOneOfLastTwo(*next, member)) next->in_sync.erase(member);
  }
}

// Returns whether `joining_` has caught up and may enter the in-sync set. If there is no such candidate, chooses one.
// From then on commits wait for the candidate, so that it can catch up.
bool Protocol::Joins() {
  if (joining_ != 0) {
    const Peer& peer = peers_.at(joining_);
    if ((peer.matched >= committed_ || !On(Rule::kHasAll)) &&
        (peer.durable >= std::max(found_, durable_everywhere_) || !On(Rule::kHasAllOnDisk))) {
      return true;
    }
    if (now_ - joining_since_ > settings_.evict) joining_ = 0;
    return false;
  }
  if (now_ - joining_since_ < settings_.timeout) return false;  // back off after a failed attempt to join
  for (const auto& [member, peer] : peers_) {
    if (record_.in_sync.contains(member) || peer.run == 0 || peer.unknown || peer.leaves) continue;
    if (now_ - peer.lease > 3 * settings_.beat || log_.CountBehind(peer.matched) > settings_.close) continue;
    joining_ = member;
    joining_since_ = now_;
    break;
  }
  return false;
}

void Protocol::Propose(Record next) {
  joining_ = 0;
  joining_since_ = {};
  proposal_ = std::move(next);
  asked_ = now_;
  actions_.push_back(SwapRecord{*proposal_});
}

void Protocol::AskAgain() {
  if (now_ - asked_ < settings_.etcd_timeout) return;
  asked_ = now_;
  actions_.push_back(SwapRecord{*proposal_});
}

// ---- a standby ----

void Protocol::OnAppend(Member from, uint64_t term, const Append& append) {
  if (term < term_) return Tell(from, Ack{});  // the Ack tells the old primary of the newer term
  if (proposal_ && On(Rule::kNothingOld)) return;
  if (won_) return actions_.push_back(Halt{"two members lead in one term"});
  primary_ = from;
  heard_ = waits_from_ = now_;
  last_sent_ = std::max(last_sent_, append.sent);
  if (append.run > run_ && On(Rule::kLaterRun)) run_ = append.run + 1 + static_cast<uint64_t>(now_.count()) % kRunStep;
  CopyIfNeeded(from, append);
  if (copying_ || (append.run != run_ && On(Rule::kThisRun))) return Acknowledge();
  const uint64_t before = last_write_;
  const bool accepted = Accept(append);
  SyncSoon(append.sync);
  // If entries are being written, Written sends the Ack later.
  if (!accepted || last_write_ == before) Acknowledge(!accepted);
}

void Protocol::CopyIfNeeded(Member from, const Append& append) {
  const bool unknown = append.unknown == Matched();
  // A member with a damaged database starts copying the primary's only after it has left the in-sync set, so that
  // commits don't wait for the copy. It also waits until it knows that its log matches the primary's (`told_`).
  const bool mends = damaged_ && told_ && append.serves && record_.term == term_ && !record_.in_sync.contains(self_);
  if (copying_ || !(unknown || mends)) return;
  copying_ = true;
  same_history_ = !(unknown && append.lacks) && told_;
  actions_.push_back(CopyState{from, term_, unknown && append.lacks});
}

// Adds the entries of `append` to the log. Returns false if the log lacks the position that they follow.
bool Protocol::Accept(const Append& append) {
  if (append.previous > committed_ && !log_.Has(append.previous)) return false;
  Position after = append.previous;
  auto next = append.groups.begin();
  for (; next != append.groups.end() && (next->at <= committed_ || log_.Has(next->at)); ++next) after = next->at;
  if (next != append.groups.end()) {
    // The primary lacks entries that are committed here. It will tell this member to copy its database.
    if (after < committed_) return false;
    WriteGroups(after, {next, append.groups.end()});  // replaces any uncommitted entries of an earlier primary
  }
  matched_ = std::max(matched_, append.groups.empty() ? append.previous : append.groups.back().at);
  told_ = std::max(told_.value_or(Position{}), append.committed);
  told_by_metaserver_ |= append.serves;
  told_durable_ = std::max(told_durable_, append.durable);
  return true;
}

void Protocol::Acknowledge(bool missed) {
  const Position have = Matched();
  if (told_) {
    if (have >= *told_ && told_by_metaserver_) in_doubt_ = false;
    Commit(std::min(have, *told_));
  }
  Tell(primary_, Ack{run_, have, std::min(durable_, matched_), missed, last_sent_, leaves_ || damaged_, damaged_});
}

}  // namespace shoal::meta::standby
