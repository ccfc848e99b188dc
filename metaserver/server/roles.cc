#include "metaserver/server/roles.h"

#include <algorithm>
#include <future>

#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/cluster/contact.h"
#include "common/rpc/resolver.h"
#include "metaserver/events/mirror.h"
#include "metaserver/standby/etcd_cluster.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/standby/membership.h"
#include "metaserver/standby/node.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

std::unexpected<Error> NoStandbys() {
  return Fail(ErrorCode::kNotSupported, "this metaserver has no standbys; to get some: shoal meta standby enable");
}

Status SetFormatAlone(const MetaServerOptions& options) {
  TRY_ASSIGN(const std::unique_ptr<Database> database, Database::Open(options));
  return database->SetHasStandbys(false);
}

// Returns the host at which other machines can reach this metaserver. Blocks. The choices, in order:
// - `local`, the local address of the operator's connection, unless it is loopback and the key file names metaservers;
// - `used`, the host that the operator's command was given, unless it is loopback;
// - an address from the key file (`named`), preferably this machine's: after a restore, the first may be another's.
std::string HostForOthers(const std::string& local, const std::string& used, const std::vector<Address>& named) {
  if (!IsLoopback(local) || named.empty()) return local;
  if (!used.empty() && !IsLoopback(used)) return used;
  const auto own = std::ranges::find_if(named, IsThisMachine, &Address::host);
  return own == named.end() || IsLoopback(own->host) ? named.front().host : own->host;
}

}  // namespace

Roles::Roles(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Front& front,
             std::function<void(const Error&)> fatal)
    : loop_(loop),
      options_(options),
      metrics_(metrics),
      rpc_(rpc),
      front_(front),
      fatal_(std::move(fatal)),
      changes_(loop) {
  for (const pb::Method method : {pb::WHO_LEADS, pb::STANDBY_STATUS, pb::CHANGE_STANDBYS, pb::JOIN_STANDBY,
                                  pb::STANDBY_MESSAGE, pb::ETCD_STREAM}) {
    front.dispatcher().On(method, [this](Request request) { Serve(std::move(request)); });
  }
}

Roles::~Roles() = default;

Status Roles::Start(const std::function<Result<uint16_t>()>& listen) {
  const bool member = standby::IsMember(*options_.files.files, options_.data_dir);
  const bool joins = !member && !options_.join.empty();
  rpc_.standbys = member || joins;
  if (!joins) {
    TRY(member ? StartNode() : StartCore(nullptr));
  }
  TRY_ASSIGN(port_, listen());
  if (!joins) return {};
  TRY(standby::BecomeStandby(loop_, rpc_, options_, port_));
  return StartNode();
}

void Roles::Leave() {
  loop_.Sync([this] { stopping_ = true; });
  RunOn(loop_, changes_.Join());
  if (node_) RunOn(loop_, node_->Leave());
}

void Roles::Stop() {
  std::promise<void> stopped;
  const auto stop = [this, &stopped] {
    StopNode();
    loop_.Sync([this] { CloseFront(); });
    StopCore();
    stopped.set_value();
  };
  loop_.Sync([this, &stop] {
    // Queue `stop` before halting the node. Halt queues a job that would start copying the primary's events, as a
    // standby does, and that job is skipped if `stop` has run first.
    thread_.Push(stop);
    // Halt the node here rather than in `stop`, because the worker thread may be blocked in StartCore until the node
    // halts.
    if (node_ && !MUTATED("stop:halt")) node_->Halt();
  });
  stopped.get_future().wait();
  thread_.Finish();
}

Result<Parts*> Roles::Serving() const {
  if (node_) {
    TRY(node_->ExpectPrimary());
  }
  if (!serving_) return Fail(ErrorCode::kNotReady, "the metaserver is starting or stopping");
  return serving_;
}

Status Roles::StandbyHealth() const { return node_ ? node_->Health() : Fail(Serving().error()); }

Status Roles::Readiness() const {
  if (node_) return node_->Readiness();
  TRY(Serving());
  return {};
}

std::vector<std::string> Roles::MemberAddresses() const {
  std::vector<std::string> addresses;
  if (!node_) return addresses;
  for (const auto& [member, contact] : node_->record().members) addresses.push_back(contact.address);
  return addresses;
}

// ---- the Core ----

Status Roles::StartCore(Primacy* primacy) {
  mirror_.reset();
  running_ = std::make_unique<Running>(*this);
  TRY(running_->core.Start(MakeChunkService, primacy));
  loop_.Sync([this, primacy] {
    if (primacy != leading_) return;  // the term as primary ended while the Core started
    serving_ = &running_->core.parts();
    front_.Open(running_->dispatcher, primacy ? [this] { return node_->MayAnswer(); } : std::function<bool()>());
    if (primacy) node_->SetGauges();
    if (unnoted_) serving_->journal.Note(*unnoted_);
    unnoted_.reset();
    if (std::exchange(forced_, false)) {
      serving_->journal.Note({.kind = EventKind::kStandbyChanged,
                              .text = "an operator has forced this metaserver to go on without the others"});
    }
  });
  return {};
}

void Roles::CloseFront() {
  serving_ = nullptr;
  leading_ = nullptr;
  front_.Close({ErrorCode::kUnavailable, "the metaserver is no longer serving"}, operator_);
}

void Roles::StopCore() {
  if (!running_) return;
  running_.reset();
  metrics_.ClearGauges();
}

// ---- the Node ----

// Returns the primary's address, or nullopt if no primary is known or this metaserver is the primary.
std::optional<Address> Roles::Followed() const {
  pb::StandbyStatusResponse status;
  if (node_) node_->Fill(&status);
  const auto primary = std::ranges::find(status.members(), pb::MemberStatus::PRIMARY, &pb::MemberStatus::state);
  if (primary == status.members().end() || primary->member().id() == status.self()) return std::nullopt;
  const Result<Address> address = Address::Parse(primary->member().address(), kMetaPort);
  return address ? std::optional(*address) : std::nullopt;
}

void Roles::StartMirror() {
  if (!mirror_) mirror_ = std::make_unique<Mirror>(loop_, rpc_, options_, [this] { return Followed(); });
}

Status Roles::StartNode() {
  standby::Host host;
  // Queues a job for this node on the worker thread. The job is skipped if StopNode has finished before it runs.
  const auto in_turn = [this, number = nodes_stopped_](Callback job) {
    thread_.Push([this, number, job = std::move(job)]() mutable {
      if (number == nodes_stopped_) job();
    });
  };
  host.lead = [this, in_turn](Primacy& primacy) {
    leading_ = &primacy;
    in_turn([this, &primacy] {
      const Status started = StartCore(&primacy);
      if (!started && started.error().code != ErrorCode::kCancelled)
        loop_.Sync([this, &started] { node_->CoreFailed(started.error()); });
    });
  };
  host.follow = [this, in_turn](Callback done) {
    CloseFront();
    in_turn([this, done = std::move(done)]() mutable {
      StopCore();
      loop_.Sync(std::move(done));
      StartMirror();
    });
  };
  host.has_core = [this] { return serving_ != nullptr; };
  host.may_answer = [this] { front_.Release(); };
  host.note = [this](EventKind kind, std::string text) {
    if (!serving_) return LogInfo("{}", text);
    serving_->journal.Note({.kind = kind, .text = std::move(text)});
  };
  host.fatal = fatal_;
  TRY_ASSIGN(auto node, standby::Node::Open(loop_, options_, rpc_, metrics_, std::move(host)));
  in_turn([this] { StartMirror(); });
  loop_.Sync([&] {
    node_ = std::move(node);
    node_->Start();
  });
  return {};
}

void Roles::StopNode() {
  if (!node_) return;
  loop_.Sync([this] { node_->Halt(); });
  StopCore();
  mirror_.reset();
  node_->Stop();
  loop_.Sync([this] { node_.reset(); });
  ++nodes_stopped_;
}

// ---- operators' requests ----

void Roles::Serve(Request request) {
  if (request.method() == pb::CHANGE_STANDBYS) return changes_.Spawn(Change(std::move(request)));
  if (node_) return node_->Serve(std::move(request));
  if (rpc_.standbys) return request.AnswerError({ErrorCode::kNotReady, "the metaserver is starting"});
  if (request.method() == pb::STANDBY_STATUS) return request.Answer(pb::StandbyStatusResponse());
  request.AnswerError(NoStandbys().error());
}

Task<void> Roles::Change(Request request) {
  pb::ChangeStandbysRequest change;
  Status made = request.Parse(change);
  if (made && (operator_ || stopping_))
    made = Fail(ErrorCode::kBusy, "the metaserver is stopping, or busy with another change of the standbys");
  if (made) {
    operator_ = request.connection().get();
    // Log the request as an event before making the change, which may end or begin this metaserver's term as primary.
    // If the metaserver is not serving now, the event is logged once it is.
    const Event asked{.kind = EventKind::kStandbyChanged,
                      .text = fmt::format("a change of the standbys was asked for: {}{}{}",
                                          pb::ChangeStandbysRequest::Change_Name(change.change()),
                                          change.name().empty() ? "" : " ", change.name()),
                      .by = AuthorOf({request.connection(), request.deadline()})};
    if (serving_) serving_->journal.Note(asked);
    else unnoted_ = asked;
    made = co_await Make(&change, operator_);
    if (!made) unnoted_.reset();
    operator_ = nullptr;
  }
  if (made) {
    request.Answer(pb::ChangeStandbysResponse());
  } else {
    request.AnswerError(made.error());
  }
}

Task<Status> Roles::Make(const pb::ChangeStandbysRequest* change, const Connection* asker) {
  using Asked = pb::ChangeStandbysRequest;
  std::function<Status()> job;
  if (change->change() == Asked::ENABLE) {
    if (rpc_.standbys) co_return Status();
    job = [this, local = asker->local_host(), used = change->name()] {
      return Enable(HostForOthers(local, used, options_.key.meta));
    };
  } else if (!node_) {
    co_return NoStandbys();
  } else if (change->change() == Asked::SWITCH) {
    co_return node_->SwitchTo(change->name());
  } else if (change->change() == Asked::READDRESS) {
    co_return node_->Readdress(*change);
  } else if (change->change() == Asked::REMOVE) {
    co_return co_await node_->Remove(change->name());
  } else if (change->change() == Asked::DISABLE) {
    CO_TRY(co_await node_->RemoveAll());
    job = [this] { return Disable(); };
  } else if (change->change() == Asked::FORCE) {
    CO_TRY(node_->ExpectForcible());
    WorkQueue aside("roles-aside");  // a second thread, as `thread_` may be blocked in StartCore
    job = [this] { return standby::ExpectSupervisor(standby::EtcdDirectory(options_.etcd_dir)); };
    CO_TRY(co_await OnThread(&aside, job));
    node_->Halt();
    job = [this] { return Force(); };
  } else {
    co_return Fail(ErrorCode::kNotSupported, "this metaserver does not know that change: upgrade it");
  }
  co_return co_await OnThread(&thread_, std::move(job));
}

Task<Status> Roles::OnThread(WorkQueue* thread, std::function<Status()> job) {
  OneShot<Status> done(loop_);
  thread->Push([this, &job, &done] { loop_.Post([&done, status = job()] { done.Set(status); }); });
  co_return co_await done;
}

// Makes this metaserver the first member of a group with standbys. It keeps serving until etcd is ready; clients then
// see the switch as a restart.
Status Roles::Enable(const std::string& local_host) {
  TRY(standby::BecomeFirst(options_, rpc_, {port_, local_host}));
  loop_.Sync([this] {
    rpc_.standbys = true;
    CloseFront();
  });
  StopCore();
  return Resume({});
}

Status Roles::Disable() {
  StopNode();
  // Stop this member's etcd, which would otherwise keep running unused.
  (void)standby::EtcdDirectory(options_.etcd_dir).Cancel();
  if (on_alone_) on_alone_();
  // Clear the database's standby flag first, and only then delete the member file. After a crash in between, a
  // metaserver that still has its member file sets the flag again.
  Status changed = SetFormatAlone(options_);
  if (changed) changed = standby::DeleteMember(*options_.files.files, options_.data_dir);
  return Resume(std::move(changed));
}

Status Roles::Force() {
  StopNode();
  const Result<pb::MemberFile> member = standby::LoadMember(*options_.files.files, options_.data_dir);
  Status changed = member ? standby::BecomeOnly(options_, *member) : Fail(member.error());
  forced_ = changed.has_value();
  return Resume(std::move(changed));
}

// Starts serving again after the standbys were enabled, disabled or forced. Runs with standbys if the data directory
// now has a member file. Returns `changed`, the result of that change, unless the start fails.
Status Roles::Resume(Status changed) {
  const bool member = standby::IsMember(*options_.files.files, options_.data_dir);
  loop_.Sync([this, member] {
    rpc_.standbys = member;
    CloseFront();  // disconnect all peers, so that they learn the new value of `standbys` on reconnecting
  });
  const Status started = member ? StartNode() : StartCore(nullptr);
  if (!started) fatal_(started.error());
  return started ? changed : started;
}

}  // namespace shoal::meta
