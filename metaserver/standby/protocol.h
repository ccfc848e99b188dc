// How several metaservers are one: the protocol, without a clock, a socket or a disk of its own.
//
// One member is **primary**. It alone answers clients, and copies each group of changes to the others, the standbys.
// etcd keeps one small record, {term, primary, in_sync}, which is changed by compare-and-swap only: who leads, and who
// has everything that was acknowledged. Each take-over begins a new **term**.
//
// Whoever owns a Protocol tells it what happens, with the time, and then does what Take() gives, in that order.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/clock.h"
#include "metaserver/standby/group_log.h"

namespace shoal::meta::standby {

using namespace std::chrono_literals;

using Member = uint32_t;  // not 0

// ---- the rules ----

// Each rule is named where it is applied. Tests leave them out one by one, and then find what it was for.
enum class Rule {
  kNone,
  // A group is committed when every member in sync has it in its log: whoever takes over has it, too.
  kAllHaveIt,
  // While it is not known whether a swap was executed, both counts: who was in sync, and who will be. A swap without an
  // answer may be executed at any time, until the record has another revision.
  kBothSets,
  // The primary answers (reads, too) only while each other member in sync has acknowledged something that was sent less
  // than `lease` ago ...
  kLease,
  // ... and a standby takes over only when it has heard nothing for `silence`, which is longer.
  kSilence,
  // Only a member in sync takes over, or appoints another.
  kOnlyInSync,
  // From the moment it tries to, it accepts nothing of the old term.
  kNothingOld,
  // A new primary serves when everybody in sync has all that it found in its own log: it can't know what of that was
  // acknowledged.
  kOldGroupsFirst,
  // It begins with a group of its own, so that the others cut off what only a primary before it knew: such groups would
  // come back when one of them takes over.
  kOwnGroup,
  // It makes no changes until the caches that clients have from the primary before have ended.
  kOldLeases,
  // A term is on the disk before anything is sent in it: no restart brings a member back to an older one.
  kTermOnDisk,
  // What a member acknowledged before its process was started again does not count: a power cut may have taken it.
  kThisRun,
  // A member in doubt (it may have lost groups that it had acknowledged) takes over only if each other member in sync
  // is in doubt, too, and has no longer log, or was silent for `timeout`.
  kDoubt,
  // A member comes into sync when it has all that is committed, ...
  kHasAll,
  // ... and on its disk all that was acknowledged as durable.
  kHasAllOnDisk,
  // A member whose disk hangs is silent: the others go on without it.
  kHangingDisk,
  // So is, for a while, a primary that may not answer and can't change the record: another one may be able to.
  kStuck,
  // A primary that hands over has stopped to answer before: its successor does not wait for `silence`.
  kResignFirst,
  // A disk may go back in time. So a member in doubt also asks those that are not in sync, and if one of them has a
  // longer log, it appoints that one instead of taking over.
  kNewest,
  // That one may be away. So the record says what each member in sync has had on its disk, and nobody takes over with
  // less.
  kFloor,
  // A member whose runs have gone back with its disk goes on above the run that the primary knows.
  kLaterRun,
  // A state is replaced by a copy of the same history only if that has all that the member has committed.
  kNoOlderCopy,
};

// Runs rise by random steps below this, so that an older copy of a disk does not lead to the same run again.
inline constexpr uint64_t kRunStep = 1 << 24;

// Times, and what tests change. A plain value.
struct Settings {
  BootTime beat = 150ms;      // the primary says something at least this often
  BootTime evict = 800ms;     // a member in sync that lags for so long is left out
  BootTime lease = 1200ms;    // since the message that was acknowledged was sent
  BootTime silence = 1500ms;  // then a standby takes over; the second in the list `stagger` later
  BootTime stagger = 300ms;
  BootTime client_lease = 3s;     // how long clients trust their caches, since they sent the request
  BootTime clock_error = 100ms;   // of two clocks in lease + client_lease
  BootTime timeout = 10s;         // of a member in doubt
  BootTime etcd_timeout = 500ms;  // then it is asked again
  BootTime write_hangs = 1s;      // no progress for so long: the disk hangs
  BootTime sync_hangs = 5s;
  size_t groups_in_message = 64;
  size_t window = 2048;  // groups that are sent and not acknowledged
  size_t close = 1000;   // groups: who lacks no more may come into sync
  Rule left_out = Rule::kNone;
};

// ---- what etcd keeps ----

// Of a member, for people and for those who want to reach it. A plain value.
struct Contact {
  std::string name, address;
  bool operator==(const Contact&) const = default;
};

// The record. `revision` is etcd's mod_revision of it; 0: not known. A plain value.
struct Record {
  uint64_t revision = 0;
  uint64_t term = 0;
  Member primary = 0;
  std::set<Member> in_sync;
  std::map<Member, Contact> members;  // who takes over has read them, so it knows everybody in sync
  Position floor;                     // up to here each member in sync has had the log on its disk
};

// Without this member one disk alone would have what is acknowledged, though there are more than two members.
inline bool IsOneOfLastTwo(const Record& record, Member member) {
  return record.members.size() > 2 && record.in_sync.size() == 2 && record.in_sync.contains(member);
}

// ---- what members tell each other; each message may be lost, late, or overtaken by others ----

// From the primary: groups behind `previous`, or none. A plain value.
struct Append {
  uint64_t run = 0;  // of the receiver, as the primary knows it
  Position previous;
  std::vector<Group> groups;
  Position committed;
  bool serves = false;  // nothing else was ever committed
  Position sync;        // make your log durable up to here
  BootTime sent{};      // by the sender's clock
  // The receiver's `matched` is not in the primary's log: it has to copy the state, and goes on from there.
  std::optional<Position> unknown;
  bool lacks = false;  // and that is not because this log has forgotten it
  Position durable;    // on all members in sync
};
// Its answer. A plain value.
struct Ack {
  uint64_t run = 0;
  Position matched;      // up to here the log is the primary's, and survives the process
  Position durable;      // and survives a power cut
  bool missed = false;   // `previous` is not there
  BootTime sent{};       // of the Append
  bool leaves = false;   // go on without it: its process is about to end,
  bool damaged = false;  // or it has to copy the state
};
// How a member stands; those in doubt ask for it. A plain value.
struct Standing {
  bool asks = false;
  bool in_doubt = false;
  Position end;
};
// The primary has resigned: take over now. A plain value.
struct HandOver {};
// A message. Whoever gets one with a higher term than its own begins that term. A plain value.
struct Message {
  Member from = 0;
  uint64_t term = 0;
  using Body = std::variant<Append, Ack, Standing, HandOver>;
  Body body;
};

// ---- what the owner is asked to do; plain values ----

// It does no harm when a message is lost.
struct Send {
  Member to = 0;
  Message message;
};
// Cut the log behind `after`, then append; then Written(number).
struct Write {
  uint64_t number = 0;
  Position after;
  std::vector<Group> groups;
};
// Make what was written so far durable; then Durable(number of the last Write). The owner also does so by itself, at
// least every two seconds.
struct Sync {};
// Make it durable, then TermKept(term).
struct KeepTerm {
  uint64_t term = 0;
};
// Then Learn. No answer: do nothing, also below.
struct ReadRecord {};
// Put this into etcd if the record there still has the revision `next.revision`. Then Learn what is there now.
struct SwapRecord {
  Record next;
};
// These groups are committed: into the state with them. They are never taken back.
struct Apply {
  Position through;
};
// Be the metaserver, from this state on: it has the whole log. In doubt: groups may have been lost with this member's
// power. Clients hand in what is missing after any take-over, as an earlier primary may have lost it.
struct Lead {
  bool in_doubt = false;
};
// No longer: what was not answered yet is not answered by this member.
struct Follow {};
// Copy that member's state, beside the own one; then Copied(term).
struct CopyState {
  Member from = 0;
  uint64_t term = 0;
  bool keep = false;  // the own one has committed groups that the other lacks: it must not be deleted
};
// What can't happen has happened: end the process before it does harm.
struct Halt {
  std::string why;
};
using Action = std::variant<Send, Write, Sync, KeepTerm, ReadRecord, SwapRecord, Apply, Lead, Follow, CopyState, Halt>;

// What a member has on its disk when its process starts. All of it is durable. A plain value.
struct OnDisk {
  uint64_t run = 0;       // that of no process before, also if the disk has gone back; usually a higher one
  uint64_t term = 0;      // the last that was kept
  Position state;         // all up to here is committed, and in the state
  GroupLog log;           // has `state`; else the owner begins a new one there
  bool in_doubt = false;  // groups that were written may be missing: the machine was started again since
};

// What the primary knows of another member. A plain value.
struct Peer {
  uint64_t run = 0;
  Position next;  // what was sent
  Position matched, durable;
  BootTime sent{};                  // the last message to it
  BootTime lease{};                 // when the last message was sent that it has acknowledged
  BootTime whole{};                 // when it last said that it has all that is committed
  std::optional<Position> unknown;  // its `matched`, if this log does not have it
  bool leaves = false, damaged = false;
};

// One member. Owner: whoever runs it, on one thread. `now` is CLOCK_BOOTTIME of this machine; it never goes back.
class Protocol {
 public:
  // `members`: those that it knows of until it learns the record.
  Protocol(Member self, std::vector<Member> members, OnDisk disk, BootTime now, Settings settings = {});

  // ---- what happens ----

  void Tick(BootTime now);  // every 50 ms or so
  void Receive(const Message& message, BootTime now);
  // The record as it was at some moment since it was asked for.
  void Learn(const Record& record, BootTime now);
  // All Writes up to this one survive the process, or a power cut.
  void Written(uint64_t number, BootTime now);
  void Durable(uint64_t number, BootTime now);
  void TermKept(uint64_t term, BootTime now);
  // There is a copy of the state that the primary of that term had at this position, durably; nothing: it failed. True:
  // the copy takes the place of the state, and the log begins anew there, before anything else happens.
  bool Copied(uint64_t term, std::optional<Position> state, BootTime now);
  // The state has everything up to here, durably: the log need not keep it.
  void Forget(Position through) { log_.Forget(std::min(through, committed_)); }

  // The process is about to end: it asks to be taken out of sync, and takes over no more.
  void Leave(BootTime now);
  // The state can't be trusted; the log can. The member has itself taken out of sync, and copies the state. Until then
  // it may still lead, so that the others get what only its log has; its owner hands over as soon as one is in sync.
  void Damaged() { damaged_ = true; }
  // It lets others take over first.
  void SetReluctant(bool reluctant) { reluctant_ = reluctant; }

  // ---- for the primary ----

  bool serves() const { return serves_; }  // between Lead and Follow
  // Whether an answer may leave now. One that was prepared before the last Lead may not.
  bool MayAnswer(BootTime now) const;
  // Before this time nothing may be changed that a client may have in a cache.
  BootTime no_changes_before() const { return no_changes_before_; }
  // A new group. `txn` is higher than that of all before.
  void Submit(uint64_t txn, std::shared_ptr<const std::string> changes, BootTime now);
  // Somebody waits until it is durable everywhere.
  void WantDurable(Position at, BootTime now);
  Position committed() const { return committed_; }
  Position durable() const { return durable_everywhere_; }
  const std::map<Member, Peer>& peers() const { return peers_; }
  // Puts a member into the record, or (nothing) takes it out, when etcd answers.
  void ChangeMember(Member member, std::optional<Contact> contact, BootTime now);
  // Leads no longer, and tells that member to take over. Itself: whoever comes first does.
  void Resign(Member successor, BootTime now);

  // ---- for everybody ----

  std::vector<Action> Take() { return std::exchange(actions_, {}); }
  uint64_t term() const { return term_; }
  const Record& record() const { return record_; }
  const GroupLog& log() const { return log_; }
  bool in_doubt() const { return in_doubt_; }
  // Its log lacks what it has had on its disk.
  bool gone_back() const { return record_.in_sync.contains(self_) && log_.end() < record_.floor; }
  Member followed() const { return now_ - heard_ < settings_.silence ? primary_ : 0; }  // 0: none

 private:
  // What a member said of itself.
  struct Said {
    Standing standing;
    BootTime at{};
  };
  // A Write that is not durable yet.
  struct Writing {
    uint64_t number = 0;
    Position end;
  };

  bool On(Rule rule) const { return rule != settings_.left_out; }
  void Tell(Member to, Message::Body body);
  void Begin(uint64_t term);
  void WriteGroups(Position after, std::vector<Group> groups);
  void SyncSoon(Position wanted);
  bool DiskHangs() const;
  bool Silent() const;
  void Commit(Position through);

  // A primary.
  void StartToLead();
  void StopLeading();
  void MeetMembers();
  bool Counts(Member member) const;
  bool HasRoom(const Peer& peer) const;
  void Feed(Member to, Peer& peer);
  void OnAck(Member from, const Ack& ack);
  void Advance();
  void ChangeInSync();
  bool Joins();
  void DropLeavers(Record* next) const;
  void Propose(Record next);
  void AskAgain();

  // A standby.
  void OnAppend(Member from, uint64_t term, const Append& append);
  bool Accept(const Append& append);
  Position Matched() const { return std::min(written_, matched_); }
  void Acknowledge(bool missed = false);
  void CopyIfNeeded(Member from, const Append& append);

  // Who leads next (election.cc).
  void Elect();
  BootTime ElectionTimeout() const;
  void TakeOver();
  bool DoubtAllows() const;
  Member Newest() const;
  BootTime SilenceOf(Member member) const;
  void OnStanding(Member from, const Standing& standing);

  const Settings settings_;
  const Member self_;
  std::vector<Member> members_;
  uint64_t run_;
  const BootTime started_;
  std::vector<Action> actions_;
  BootTime now_, ticked_;
  bool leaves_ = false, damaged_ = false, reluctant_ = false;

  const uint64_t started_term_;
  uint64_t term_, kept_term_;
  Record record_;                   // the newest that is known
  std::optional<Record> proposal_;  // what this member wants it to be, and it may be already
  BootTime asked_{};                // etcd, for the last time

  GroupLog log_;
  Position written_, durable_, committed_;  // up to here
  std::deque<Writing> writes_;              // since the log was cut; their numbers have no gap
  uint64_t last_write_ = 0, last_written_ = 0, last_sync_ = 0;
  BootTime write_moved_{}, sync_moved_{};
  bool in_doubt_;

  bool won_ = false;     // the record names this member as primary of this term,
  bool leads_ = false;   // the others hear from it,
  bool serves_ = false;  // and it is the metaserver
  std::map<Member, Peer> peers_;
  std::map<Member, std::optional<Contact>> member_changes_;  // for the next proposal
  Member joining_ = 0;                                       // commits wait for it already
  BootTime joining_since_{};
  Position found_;  // the end of the log when this term began
  Position wanted_durable_, durable_everywhere_;
  BootTime no_changes_before_{};
  BootTime could_answer_{};

  Member primary_ = 0;            // the one that is followed
  Position matched_;              // up to here the log is the primary's
  std::optional<Position> told_;  // what is committed, from a primary that knows this run
  bool told_by_metaserver_ = false;
  Position told_durable_;  // on all members in sync
  BootTime last_sent_{};   // by the primary's clock, of what was accepted
  BootTime heard_;         // after the last word of a primary no answer of it counts for long
  BootTime waits_from_;    // `silence` begins
  BootTime questioned_{};
  bool copying_ = false;
  bool same_history_ = false;  // of that copy
  std::map<Member, Said> said_;
};

}  // namespace shoal::meta::standby
