// The replication protocol between metaservers, as a state machine without a clock, socket or disk of its own.
//
// One member (metaserver) is the **primary**. It alone answers clients, and copies each log entry (a "group" of
// changes) to the others, the standbys. etcd keeps one small record (Record, below), which is changed only by
// compare-and-swap. It says who leads, and who has everything that was acknowledged. Each takeover begins a new
// **term**.
//
// The owner of a Protocol reports each event to it, with the time, and then performs in order the actions from Take().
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

using Member = uint32_t;  // a metaserver's id; never 0

// ---- the rules ----

// The protocol's safety rules. The code names each where it applies it, so that tests can disable them one at a time
// and check that something then breaks.
enum class Rule {
  kNone,
  // A log entry is committed only when every in-sync member has it in its log, so any member that takes over has it.
  kAllHaveIt,
  // While a change of the in-sync set in etcd has an unknown outcome, commits wait for the members of both the old and
  // the proposed set. That is because an unanswered compare-and-swap may still take effect, until etcd's record has a
  // new revision.
  kBothSets,
  // The primary answers requests, even reads, only while each other in-sync member has acknowledged a message that was
  // sent less than Settings::lease ago.
  kLease,
  // A standby takes over only after hearing nothing from the primary for Settings::silence, which outlasts the
  // primary's lease.
  kSilence,
  // Only an in-sync member may take over, or appoint another member as primary.
  kOnlyInSync,
  // Once a standby has tried to take over, it accepts no more log entries from the old primary.
  kNothingOld,
  // A new primary serves only when all in-sync members have its whole log, as it can't know which of the entries were
  // acknowledged to clients.
  kOldGroupsFirst,
  // A new primary begins its term with an empty log entry, which makes the others discard uncommitted entries of
  // earlier primaries. Those could otherwise reappear when one of the others takes over.
  kOwnGroup,
  // A new primary makes no changes until the cache leases that clients got from the previous primary have expired.
  kOldLeases,
  // A member saves a term on disk before it sends anything in that term, so a restart can't take it back to an older
  // one.
  kTermOnDisk,
  // What a member acknowledged before its process was restarted does not count, as a power cut may have erased it.
  kThisRun,
  // Restricts takeovers by a member that may have lost log entries that it had acknowledged. Each other in-sync member
  // must either have been silent for Settings::timeout, or suspect such a loss too and not have a longer log.
  kDoubt,
  // A member joins the in-sync set only when it has all committed log entries.
  kHasAll,
  // A member joins the in-sync set only when it has synced all log entries that were acknowledged as durable.
  kHasAllOnDisk,
  // A member whose disk hangs stops sending messages, so that the others continue without it.
  kHangingDisk,
  // A primary that has lost its lease (the standbys no longer acknowledge it) and can't change the record in etcd stops
  // sending for a while. That lets a member that can still reach etcd take over.
  kStuck,
  // A primary stops answering before it hands over, so its successor need not wait for Settings::silence.
  kResignFirst,
  // A disk may be rolled back to an older state. So a member that may have lost log entries also asks the out-of-sync
  // members, and if one has a longer log, appoints that one instead of taking over.
  kNewest,
  // The member with the longest log may be down. So the record in etcd holds a floor, a log position that all in-sync
  // members have synced, and no member with a shorter log takes over.
  kFloor,
  // A member's run number identifies its process, and rises at each start. If a rolled-back disk has made it lower than
  // the one the primary knows, the member picks a higher one, as the primary would ignore its acknowledgements.
  kLaterRun,
  // A member replaces its database by a copy of the primary's only if the copy contains every entry that the member has
  // committed. The exception is when the member's log may have diverged from the primary's.
  kNoOlderCopy,
};

// The largest random step by which a member's run number (the id of its process) rises at each start. The step is
// random so that a start from an old copy of the disk is unlikely to repeat a number.
inline constexpr uint64_t kRunStep = 1 << 24;

// The protocol's timeouts and limits. Tests change them.
struct Settings {
  BootTime beat = 150ms;   // the primary sends to each member at least this often
  BootTime evict = 800ms;  // a member that lags this long is removed from the in-sync set
  // How long the primary may answer clients, counted from when it sent a message that the standbys have acknowledged.
  BootTime lease = 1200ms;
  BootTime silence = 1500ms;  // a standby takes over after hearing nothing for this long
  // Staggers takeovers: a standby waits this much longer for each in-sync standby that has a lower id.
  BootTime stagger = 300ms;
  BootTime client_lease = 3s;    // How long a client may use a cached answer, counted from when it sent the request.
  BootTime clock_error = 100ms;  // allowed drift of two clocks over lease + client_lease
  // How long a member that may have lost log entries waits to hear from the other in-sync members before it takes over
  // without them. Also the pause after a member's failed attempt to join the in-sync set.
  BootTime timeout = 10s;
  BootTime etcd_timeout = 500ms;  // an unanswered request to etcd is repeated after this
  BootTime write_hangs = 1s;      // a log write without progress for this long means a hung disk
  BootTime sync_hangs = 5s;
  size_t groups_in_message = 64;
  size_t window = 2048;  // most log entries sent to a member and not acknowledged
  size_t close = 1000;   // a member at most this many entries behind may begin to join in_sync
  Rule left_out = Rule::kNone;
};

// ---- what etcd keeps ----

// A member's name, for operators, and its network address.
struct Contact {
  std::string name, address;
  bool operator==(const Contact&) const = default;
};

// The record in etcd that says which metaserver is primary and which are in sync. `revision` is 0 if unknown. Otherwise
// its lower bits are etcd's mod_revision, and its upper bits the epoch (the number of the etcd cluster).
struct Record {
  uint64_t revision = 0;
  uint64_t term = 0;
  Member primary = 0;
  std::set<Member> in_sync;
  std::map<Member, Contact> members;  // stored here, so that a new primary can reach all in-sync members
  Position floor;                     // every in-sync member has synced its log up to here
};

// Returns whether `member` is one of only two in-sync members in a group of more than two. Without it, acknowledged
// changes would be on one disk only.
inline bool IsOneOfLastTwo(const Record& record, Member member) {
  return record.members.size() > 2 && record.in_sync.size() == 2 && record.in_sync.contains(member);
}

// ---- messages between members; each may be lost, delayed or reordered ----

// From the primary to a standby: the log entries that follow `previous`. Without entries it is a heartbeat.
struct Append {
  uint64_t run = 0;  // the receiver's run number (process identity), as the primary knows it
  Position previous;
  std::vector<Group> groups;
  Position committed;
  bool serves = false;  // the sender serves clients, so its log has every entry ever committed
  Position sync;        // the receiver must sync its log up to this position
  BootTime sent{};      // when this message was sent, by the sender's clock
  // Set if the primary can't find the receiver's last reported log position (Ack::matched) in its own log; holds that
  // position. The receiver must then copy the primary's database, and continue from the copy.
  std::optional<Position> unknown;
  // True if position `unknown` is missing from the primary's log because the logs differ, rather than because old
  // entries were trimmed.
  bool lacks = false;
  Position durable;  // synced up to here on all in-sync members
};
// A standby's answer to an Append: how much of the primary's log it has.
struct Ack {
  uint64_t run = 0;
  Position matched;      // the log equals the primary's up to here, and survives a process crash
  Position durable;      // the matching part of the log is synced to disk up to here
  bool missed = false;   // the entries were refused, as the log lacks Append::previous
  BootTime sent{};       // echoes Append::sent
  bool leaves = false;   // asks to be removed from the in-sync set: it is stopping or damaged
  bool damaged = false;  // its database is damaged, and it has to copy the primary's
};
// Reports where a member's log ends, and whether it may have lost log entries. A member that may have lost some sets
// `asks`, to get the same report from the others before it takes over.
struct Standing {
  bool asks = false;
  bool in_doubt = false;
  Position end;
};
// Tells a standby that the primary has resigned, and that it should take over now.
struct HandOver {};
// A message between members. A receiver whose own term is lower than the message's switches to that term.
struct Message {
  Member from = 0;
  uint64_t term = 0;
  using Body = std::variant<Append, Ack, Standing, HandOver>;
  Body body;
};

// ---- actions that the Protocol asks its owner to perform ----

// Send `message` to member `to`. Losing it does no harm.
struct Send {
  Member to = 0;
  Message message;
};
// Discard the log entries after position `after`, append `groups`, then call Written(number).
struct Write {
  uint64_t number = 0;
  Position after;
  std::vector<Group> groups;
};
// Sync the log, then call Durable with the number of the last Write. The owner also does this unasked, at least every
// two seconds.
struct Sync {};
// Save `term` durably, then call TermKept(term).
struct KeepTerm {
  uint64_t term = 0;
};
// Read the record from etcd, then call Learn. If etcd does not answer, do nothing.
struct ReadRecord {};
// Store `next` in etcd if the record there still has the revision `next.revision`. Then call Learn with the record that
// is stored now. If etcd does not answer, do nothing.
struct SwapRecord {
  Record next;
};
// Apply the log entries up to `through` to the database. They are committed, and are never rolled back.
struct Apply {
  Position through;
};
// Start serving clients as the primary; the whole log is committed. `in_doubt` is true if this member may have lost log
// entries in a power cut. Even if it is false, clients replay the changes that are missing, since an earlier primary
// may have lost some.
struct Lead {
  bool in_doubt = false;
};
// Stop serving as the primary. This member must not answer the requests that are still pending.
struct Follow {};
// Copy the database of member `from` into a directory beside the local one, then call Copied(term).
struct CopyState {
  Member from = 0;
  uint64_t term = 0;
  bool keep = false;  // Don't delete the local database, as it has committed changes that the copy lacks.
};
// An invariant is broken: end the process before it does harm.
struct Halt {
  std::string why;
};
using Action = std::variant<Send, Write, Sync, KeepTerm, ReadRecord, SwapRecord, Apply, Lead, Follow, CopyState, Halt>;

// What a member has on its disk when its process starts. All of it is durable.
struct OnDisk {
  uint64_t run = 0;       // identifies this process; differs from all earlier ones, and is usually higher
  uint64_t term = 0;      // the last term that was saved
  Position state;         // everything up to here is committed and applied to the database
  GroupLog log;           // must contain `state`; if not, the owner starts a new log there
  bool in_doubt = false;  // log entries that were written may be missing, as after a power cut
};

// What the primary knows about another member's progress.
struct Peer {
  uint64_t run = 0;
  Position next;  // the last log position sent to it
  Position matched, durable;
  BootTime sent{};                  // when the last message was sent to it
  BootTime lease{};                 // the send time of the latest message that it has acknowledged
  BootTime whole{};                 // when it last reported having all committed entries
  std::optional<Position> unknown;  // the log position that it reported, if that is not in the primary's log
  bool leaves = false, damaged = false;
};

// One member's state machine. Not thread-safe. `now` is this machine's CLOCK_BOOTTIME, and must never decrease.
class Protocol {
 public:
  // `members`: the members to assume until the record has been read from etcd.
  Protocol(Member self, std::vector<Member> members, OnDisk disk, BootTime now, Settings settings = {});

  // ---- events ----

  void Tick(BootTime now);  // every 50 ms or so
  void Receive(const Message& message, BootTime now);
  // Reports the record from etcd, as it was at some moment after it was requested.
  void Learn(const Record& record, BootTime now);
  // Report that all Write actions up to `number` now survive a crash of the process (Written) or a power cut (Durable).
  void Written(uint64_t number, BootTime now);
  void Durable(uint64_t number, BootTime now);
  void TermKept(uint64_t term, BootTime now);
  // Reports that copying the database of `term`'s primary (a CopyState action) has ended. `state` is the log position
  // of the durable copy, or nullopt if copying failed. If this returns true, the caller must at once replace the
  // database by the copy, and restart the log at `state`.
  bool Copied(uint64_t term, std::optional<Position> state, BootTime now);
  // Trims the log up to `through`. Requires that the database has those entries durably.
  void Forget(Position through) { log_.Forget(std::min(through, committed_)); }

  // Reports that the process is about to end. The member asks to leave the in-sync set, and no longer takes over.
  void Leave(BootTime now);
  // Reports that the database is damaged, though the log is intact. The member leaves the in-sync set and copies the
  // primary's database. Before that it may still become primary, to pass on entries that only its log has; the caller
  // must then hand over as soon as another member is in sync.
  void Damaged() { damaged_ = true; }
  // If set, this member waits longer before a takeover, so that others go first.
  void SetReluctant(bool reluctant) { reluctant_ = reluctant; }

  // ---- for the primary ----

  bool serves() const { return serves_; }  // true between the Lead and Follow actions
  // Returns whether this member is the primary and holds its lease, so that it may answer a client now. An answer
  // prepared before the last Lead action must not be sent in any case.
  bool MayAnswer(BootTime now) const;
  // Returns the time before which a new primary must not change anything that a client may still have cached.
  BootTime no_changes_before() const { return no_changes_before_; }
  // Appends a new log entry and sends it to the standbys. `txn` must be higher than that of all earlier entries.
  void Submit(uint64_t txn, std::shared_ptr<const std::string> changes, BootTime now);
  // Asks all in-sync members to sync their logs up to `at`, because a request is waiting for that.
  void WantDurable(Position at, BootTime now);
  Position committed() const { return committed_; }
  Position durable() const { return durable_everywhere_; }
  const std::map<Member, Peer>& peers() const { return peers_; }
  // Adds a member to the record in etcd or, if `contact` is empty, removes it. Takes effect with a later
  // compare-and-swap.
  void ChangeMember(Member member, std::optional<Contact> contact, BootTime now);
  // Stops being the primary, and tells `successor` to take over. If `successor` is this member, nobody is told, and an
  // ordinary election follows.
  void Resign(Member successor, BootTime now);

  // ---- for every member ----

  std::vector<Action> Take() { return std::exchange(actions_, {}); }
  uint64_t term() const { return term_; }
  const Record& record() const { return record_; }
  const GroupLog& log() const { return log_; }
  bool in_doubt() const { return in_doubt_; }
  // Returns whether this member's log lacks entries that it had synced, so that its disk must have been rolled back.
  bool gone_back() const { return record_.in_sync.contains(self_) && log_.end() < record_.floor; }
  // Returns the primary that this member follows, or 0 if none was heard within Settings::silence.
  Member followed() const { return now_ - heard_ < settings_.silence ? primary_ : 0; }

 private:
  // The last Standing message from a member, and when it arrived.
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

  // Used by the primary.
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

  // Used by a standby.
  void OnAppend(Member from, uint64_t term, const Append& append);
  bool Accept(const Append& append);
  Position Matched() const { return std::min(written_, matched_); }
  void Acknowledge(bool missed = false);
  void CopyIfNeeded(Member from, const Append& append);

  // The election of the next primary (election.cc).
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
  Record record_;                   // the newest version of the group's record in etcd that this member has seen
  std::optional<Record> proposal_;  // the record proposed to etcd, while the outcome is unknown
  BootTime asked_{};                // when the last request to etcd was made

  GroupLog log_;
  Position written_, durable_, committed_;  // how far the log is written, synced and committed
  // The Write actions that are not synced yet, with consecutive numbers. Cleared when the log is truncated.
  std::deque<Writing> writes_;
  uint64_t last_write_ = 0, last_written_ = 0, last_sync_ = 0;
  BootTime write_moved_{}, sync_moved_{};
  bool in_doubt_;

  bool won_ = false;     // the record names this member as primary of this term
  bool leads_ = false;   // this member has begun sending its log to the others, as the primary
  bool serves_ = false;  // this member serves clients
  std::map<Member, Peer> peers_;
  // Members to add or (nullopt) remove in the next update of etcd's record.
  std::map<Member, std::optional<Contact>> member_changes_;
  Member joining_ = 0;  // The member that is catching up to join the in-sync set, or 0. Commits already wait for it.
  BootTime joining_since_{};
  Position found_;  // the end of the log when this member began to lead, including its first, empty entry
  Position wanted_durable_, durable_everywhere_;
  BootTime no_changes_before_{};
  BootTime could_answer_{};

  Member primary_ = 0;  // the primary that this standby follows
  Position matched_;    // this member's log is known to equal the primary's up to here
  // The primary's commit position, once it has sent an acceptable Append with this process's run number.
  std::optional<Position> told_;
  bool told_by_metaserver_ = false;
  Position told_durable_;  // what the primary reported as synced on all in-sync members
  BootTime last_sent_{};   // Append::sent of the latest message from the primary
  BootTime heard_;         // when a primary was last heard, from which the end of its lease is computed
  BootTime waits_from_;    // when the current election timeout began
  BootTime questioned_{};
  bool copying_ = false;
  // The database being copied is known to come from the same log history as the local one, so the copy must not be
  // older.
  bool same_history_ = false;
  std::map<Member, Said> said_;
};

}  // namespace shoal::meta::standby
