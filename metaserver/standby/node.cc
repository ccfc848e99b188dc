#include "metaserver/standby/node.h"

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/daemon/config.h"
#include "common/os/host_name.h"
#include "common/rpc/client_key.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/standby/membership.h"
#include "metaserver/standby/node_term.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kNodeTick = 50ms, kUpkeepEvery = 1s;
// The time that a client needs to drop its caches once it has been out of touch with the metaserver for too long. It
// checks for that four times a second, and must then invalidate the kernel's caches.
constexpr Duration kDropTime = 400ms;
constexpr uint64_t kLogForLaggards = 8;  // the most log kept for a lagging member, in multiples of standby_log_bytes

Error Removed(const std::string& data) {
  return {ErrorCode::kNotPermitted,
          "this metaserver was removed from its cluster. To add it again, " + HowToJoinAgain(data)};
}

Error Misplaced(const std::string& data, const std::string& owner, const std::string& expected) {
  return {ErrorCode::kNotPermitted,
          fmt::format("{} is the directory of {}, but the others look for {} at this address. Put the right one back, "
                      "or {}",
                      data, owner, expected, HowToJoinAgain(data))};
}

}  // namespace

Result<std::unique_ptr<Node>> Node::Open(EventLoop& loop, const MetaServerOptions& options, RpcContext& context,
                                         Metrics& metrics, Host host) {
  TRY_ASSIGN(std::unique_ptr<MemberDisk> disk, MemberDisk::Open(loop, options, metrics));
  if (WasRemoved(disk->member())) return Fail(Removed(options.data_dir));
  return std::unique_ptr<Node>(new Node(loop, options, context, metrics, std::move(host), std::move(disk)));
}

Node::Node(EventLoop& loop, const MetaServerOptions& options, RpcContext& context, Metrics& metrics, Host host,
           std::unique_ptr<MemberDisk> disk)
    : loop_(loop),
      options_(options),
      context_(context),
      metrics_(metrics),
      host_(std::move(host)),
      disk_(std::move(disk)),
      self_(disk_->member().id()),
      record_(FromWire(disk_->member().record())),
      peers_(loop, context, self_,
             {.record = [this](const Record& record) { Learn(record); },
              .message =
                  [this](const Message& message) {
                    if (halted_) return;
                    protocol_->Receive(message, BootNow());
                    Settle();
                  },
              .mistaken = [this](Member other) { MistakenFor(other); }}),
      etcd_(
          loop, EtcdDirectory(options.etcd_dir), self_, [this](Member other) { return relay_.Dial(other); },
          [this](const Record& record) { Learn(record); }),
      relay_(loop, context, EtcdDirectory(options.etcd_dir), self_),
      copy_(loop, context, options, self_),
      ticked_(loop),
      tasks_(loop) {}

Node::~Node() = default;

void Node::Start() {
  context_.cluster_uuid = member().cluster_uuid();
  context_.incarnation = member().incarnation();
  const auto tell = [this](void (Protocol::*what)(uint64_t, BootTime)) {
    return [this, what](uint64_t number) {
      (protocol_.get()->*what)(number, BootNow());
      Settle();
    };
  };
  OnDisk found = disk_->Start({.written = tell(&Protocol::Written),
                               .durable = tell(&Protocol::Durable),
                               .term_kept = tell(&Protocol::TermKept),
                               .applied = [this] { Settle(); },
                               .failed =
                                   [this](const Error& why) {
                                     Fatal({why.code, "this metaserver leaves the work to the others: " + why.message});
                                   },
                               .damaged = [this](const std::string& what) { OnDamage(what); }});
  std::vector<Member> members;
  for (const auto& [member, contact] : record_.members) members.push_back(member);
  protocol_ = std::make_unique<Protocol>(self_, std::move(members), std::move(found), BootNow(),
                                         Settings{.client_lease = kBriefTrust + kDropTime});
  peers_.condition().set_settings(options_.shared_settings);
  if (!options_.backup_dir.empty()) *peers_.condition().mutable_backup() = BackupSettingsOf(options_);
  peers_.Update(record_, Contacts());
  LogInfo("{} is one of the metaservers of cluster {}", NameOf(self_), context_.cluster_uuid);
  if (!member().damage().empty()) OnDamage(member().damage());
  Tick();
}

void Node::Halt() {
  if (std::exchange(halted_, true)) return;
  timer_.reset();
  ticked_.WakeAll();
  copy_.Cancel();
  StopCore();
}

void Node::Fatal(const Error& why) {
  if (halted_) return;
  Halt();
  host_.fatal(why);
}

// Called when the other members keep addressing this metaserver as member `other`. If this machine's name differs from
// the one in its data directory, it has another member's directory, which is fatal. Otherwise it has merely been given
// the address of `other`, which is logged.
void Node::MistakenFor(Member other) {
  if (NameOf(self_) != (options_.member_name.empty() ? HostName() : options_.member_name))
    return Fatal(Misplaced(options_.data_dir, NameOf(self_), NameOf(other)));
  if (std::exchange(mistaken_for_, other) == other) return;
  LogError(
      "{} has the address at which the others look for {}. Keep its metadata, and give all metaservers' current "
      "addresses to: shoal meta standby readdress ADDRESS...",
      NameOf(self_), NameOf(other));
}

void Node::Stop() {
  RunOn(loop_, peers_.Stop());
  RunOn(loop_, relay_.Stop());
  RunOn(loop_, tasks_.Join());
  copy_.Stop();
  etcd_.Stop();
  disk_->Stop();
}

bool Node::MayAnswer() const { return term_ && !term_->is_over() && protocol_->MayAnswer(BootNow()); }

void Node::Serve(Request request) {
  if (halted_) return request.AnswerError({ErrorCode::kNotReady, "the metaserver is stopping"});
  switch (request.method()) {
    case pb::STANDBY_MESSAGE: return peers_.Serve(std::move(request));
    case pb::ETCD_STREAM: return relay_.Serve(std::move(request));
    case pb::WHO_LEADS: return WhoLeads(std::move(request));
    case pb::JOIN_STANDBY: return tasks_.Spawn(Join(std::move(request)));
    default: break;
  }
  pb::StandbyStatusResponse status;
  Fill(&status);
  request.Answer(status);
}

// ---- timers and changes of the record ----

void Node::Tick() {
  timer_ = loop_.RunAfter(kNodeTick, [this] { Tick(); });
  if (Now() >= upkeep_at_) Upkeep();
  pb::MemberCondition& condition = peers_.condition();
  etcd_.Tick(record_, disk_->has_state());
  condition.set_etcd_problem(etcd_.own_problem());
  condition.set_short_of_space(disk_->short_of_space());
  condition.set_copied_bytes(copy_.copied_bytes());
  condition.set_verifying(disk_->is_verifying());
  condition.set_kept(member().kept());
  condition.set_clock_ns(WallClock());
  condition.set_gone_back(protocol_->gone_back());
  if (protocol_->serves() || protocol_->followed() != 0) led_at_ = Now();
  peers_.Tick();
  protocol_->SetReluctant(disk_->short_of_space() || condition.verifying());
  protocol_->Tick(BootNow());
  Settle();
  if (!halted_) TendDamage();
  ticked_.WakeAll();
}

void Node::Upkeep() {
  upkeep_at_ = Now() + kUpkeepEvery;
  FollowMoves();
  relay_.Update(Contacts());
  context_.RefreshKey();
  const std::vector<uint64_t> keys = KeyIds(*context_.current_key());
  peers_.condition().mutable_keys()->Assign(keys.begin(), keys.end());
  SetGauges();
  if (paused_) return;
  disk_->Tick();
  TrimLog();
}

// Discards old log entries. Keeps the last standby_log_bytes bytes, so that a member that is briefly down can catch up
// from the log. Keeps up to kLogForLaggards times as much while a running member still needs it.
void Node::TrimLog() {
  const GroupLog& log = protocol_->log();
  Position through = log.BeforeLast(options_.standby_log_bytes);
  for (const auto& [member, peer] : protocol_->peers()) {
    if (StateOf(member) == pb::MemberStatus::AWAY) continue;
    const Position copied = term_ && (peer.unknown || peer.damaged) ? term_->NeededBy(member) : Position();
    through = std::min(through, std::max(copied, peer.unknown ? log.base() : peer.matched));
  }
  through = std::max(through, log.BeforeLast(kLogForLaggards * options_.standby_log_bytes));
  through = std::min(through, disk_->state());
  if (through <= log.base()) return;
  protocol_->Forget(through);
  disk_->Forget(through);
}

void Node::Learn(const Record& record) {
  if (halted_ || record.revision < record_.revision) return;
  if (record.revision > record_.revision) {
    FAULT_POINT("standby:record-changed");
    const Record before = std::exchange(record_, record);
    disk_->KeepRecord(record_);
    if (!record_.members.contains(self_)) return Fatal(Removed(options_.data_dir));
    peers_.Update(record_, Contacts());
    relay_.Update(Contacts());
    NoteChanges(before);
  }
  protocol_->Learn(record, BootNow());
  Settle();
  ticked_.WakeAll();
}

// ---- executing the protocol's actions ----

void Node::Settle() {
  if (halted_ || std::exchange(settling_, true)) return;
  const auto take = [this] {
    for (Action& action : protocol_->Take()) actions_.push_back(std::move(action));
    return !actions_.empty() && !paused_ && !halted_;
  };
  do {
    while (take()) {
      Action action = std::move(actions_.front());
      actions_.pop_front();
      Do(action);
    }
    if (paused_ || halted_) break;
    if (term_) term_->Advance();
    if (!term_ && protocol_->serves() && disk_->is_usable() && disk_->has_applied_all() && Now() >= withholds_until_)
      StartCore();
  } while (take());
  settling_ = false;
  if (term_) host_.may_answer();
}

// Calls Settle in a later iteration of the event loop. For callers in the middle of an operation, during which no other
// operation may be started or answered.
Task<void> Node::SettleSoon() {
  co_await loop_.Yield();
  settles_soon_ = false;
  Settle();
}

void Node::Do(Action& action) {
  if (auto* send = std::get_if<Send>(&action)) {
    peers_.Send(send->to, send->message);
  } else if (auto* write = std::get_if<Write>(&action)) {
    disk_->Do(std::move(*write));
  } else if (auto* apply = std::get_if<Apply>(&action)) {
    const GroupLog& log = protocol_->log();
    disk_->Apply(log.Next(disk_->given(), log.CountBehind(disk_->given()) - log.CountBehind(apply->through)));
  } else if (std::holds_alternative<Sync>(action)) {
    disk_->Do(Sync{});
  } else if (auto* keep = std::get_if<KeepTerm>(&action)) {
    copy_.Cancel();  // a database copy in progress belongs to the previous term
    disk_->Do(*keep);
  } else if (std::holds_alternative<ReadRecord>(action)) {
    etcd_.Read(record_);
  } else if (auto* swap = std::get_if<SwapRecord>(&action)) {
    FAULT_POINT("standby:before-swap");
    etcd_.Swap(swap->next);
  } else if (std::holds_alternative<Follow>(action)) {
    StopCore();
  } else if (auto* copy = std::get_if<CopyState>(&action)) {
    BeginCopy(*copy);
  } else if (auto* halt = std::get_if<standby::Halt>(&action)) {
    Fatal({ErrorCode::kInternal, fmt::format("{}: {}", halt->why, HowToJoinAgain(options_.data_dir))});
  }
  // A Lead action (become the primary) needs nothing here: Settle starts serving once the database has applied the
  // whole log.
}

void Node::BeginCopy(CopyState copy) {
  const auto from = record_.members.find(copy.from);
  const Result<Address> address = Address::Parse(from == record_.members.end() ? "" : from->second.address, kMetaPort);
  if (!address) return (void)protocol_->Copied(copy.term, std::nullopt, BootNow());
  LogInfo("copying the metadata of {}", from->second.name);
  copy_.Begin(*address, [this, term = copy.term, keep = copy.keep](const Result<Position>& copied) {
    if (!copied) LogWarning("the metadata could not be copied, and is asked for again: {}", copied.error().message);
    if (!protocol_->Copied(term, copied && !paused_ ? std::optional(*copied) : std::nullopt, BootNow()))
      return Settle();
    paused_ = true;
    disk_->Install(*copied, keep, [this, txn = copied->txn] {
      peers_.condition().set_damage(member().damage());
      LogInfo("the metadata is copied, as of transaction {}", txn);
      paused_ = false;
      Settle();
    });
  });
}

void Node::StartCore() {
  term_ = std::make_unique<Term>(*this);
  host_.lead(*term_);
}

// Stops the Core, the part that serves requests as the primary. Pauses the protocol's actions until it has stopped: it
// still reads the database, so the next primary's changes must not be applied yet.
void Node::StopCore() {
  if (!term_ || std::exchange(paused_, true)) return;
  host_.follow([this] {
    term_.reset();
    SetGauges();
    paused_ = false;
    Settle();
  });
  term_->End();
}

}  // namespace shoal::meta::standby
