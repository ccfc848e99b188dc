#include "client/engine.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/ops/engine_impl.h"
#include "client/read/read_ahead.h"
#include "common/base/log.h"
#include "common/proto/mode.pb.h"

namespace shoal::client {
namespace {
constexpr Duration kTick = 250ms;
constexpr Duration kTryUnreached = 5s;
}  // namespace

// ---- the outside ----

Handle::~Handle() = default;

Engine::Engine(EventLoop& loop, ClientOptions options, Metrics& metrics)
    : impl_(std::make_unique<EngineImpl>(loop, std::move(options), metrics)) {}

Engine::~Engine() = default;

Task<Status> Engine::Start() { return impl_->Start(); }
Task<Status> Engine::Stop(Duration timeout) { return impl_->Stop(timeout); }
void Engine::SetName(std::string name) {
  impl_->core.context.name = std::move(name);
  impl_->core.session.KeepAliveSoon();
}
InodeId Engine::root() const { return impl_->root(); }
const ClientOptions& Engine::options() const { return impl_->core.options; }
const std::string& Engine::cluster_uuid() const { return impl_->core.session.cluster_uuid(); }
void Engine::UseCaches(Caches* caches) { impl_->leases.UseCaches(caches); }
void Engine::OnRefused(Renew renew) { impl_->core.session.OnRefused(std::move(renew)); }
uint64_t Engine::LeaseClock() const { return impl_->core.leases.Now(); }
bool Engine::HeldSince(InodeId inode, uint64_t since) const { return impl_->core.leases.HeldSince(inode, since); }
void Engine::Forgotten(InodeId inode) {
  constexpr size_t kMaxKept = 100'000;  // of some 300 bytes each, and as many where their chunks are
  LeaseBook& leases = impl_->core.leases;
  const Attr* known = leases.Find(inode);
  const bool useful = known && known->nlink > 0 && leases.held().size() < kMaxKept;
  if (!useful && !impl_->core.Find(inode)) leases.Forget(inode);
}
bool Engine::Truncates(InodeId inode) const {
  StatePtr state = impl_->core.Find(inode);
  return state && state->writes_blocked;
}

std::vector<std::pair<uint64_t, uint64_t>> Engine::WaitingWrites(InodeId inode) const {
  StatePtr state = impl_->core.Find(inode);
  return state ? state->lease.waiting() : std::vector<std::pair<uint64_t, uint64_t>>();
}
size_t Engine::dirty_bytes() const { return impl_->core.dirty_bytes; }

// ---- start and stop ----

EngineImpl::EngineImpl(EventLoop& loop, ClientOptions options, Metrics& metrics)
    : core(loop, std::move(options), metrics) {
  core.session.OnOpen([this](pb::OpenSessionRequest& request) { FillOpen(request); });
  core.session.OnAskClosed([this](InodeId inode) { return !core.Find(inode); });
  core.session.OnLost([this](bool certain) {
    leases.LoseAll(certain);
    locks.CheckSession();
  });
  core.session.OnOutdated([this](pb::Method method, google::protobuf::MessageLite& request) {
    if (method != pb::COMMIT_WRITE) return;
    auto& commit = static_cast<pb::CommitWriteRequest&>(request);
    const StatePtr state = core.Find(InodeId(commit.inode()));
    if (state && (commit.expected_change() == 0 || state->lease.IsDiscarding()))
      commit.set_expected_change(state->lease.expected_change());
  });
  core.session.OnLockLost([this](const pb::OpenSessionResponse& response) { locks.Lose(response); });
  locks.OnLost([this](const StatePtr& state) { leases.Discard(state); });
  core.session.OnResumed([this] { core.leases.NamesTermOver(); });
  core.session.OnRecall([this](Request request) { leases.Recall(std::move(request)); });
  core.session.OnMode([this](Request request) { HearMode(std::move(request)); });
  core.session.OnRights([this](const pb::ClientRights& rights) {
    if (std::exchange(key_, rights.serial()) != rights.serial()) core.servers.Renew();
    const bool allowed = key_allows_.has_value();
    key_allows_ = Status();
    if (rights.read_only()) key_allows_ = Fail(ErrorCode::kReadOnly, "the key '" + rights.name() + "' is read-only");
    if (!allowed || !key_allows_) core.may_write = key_allows_;
  });
  core.servers.unreached.OnNew([this] { core.session.KeepAliveSoon(); });
  core.session.OnKeepAlive(
      [this](pb::KeepAliveRequest& request) { core.servers.unreached.Fill(request.mutable_unreachable()); },
      [this](const pb::KeepAliveResponse& response) {
        core.servers.unreached.Forget(response.not_serving());
        for (std::string& address : core.servers.unreached.addresses())
          core.tasks.Spawn(TryUnreached(std::move(address)));
      });
}

Task<void> EngineImpl::TryUnreached(std::string address) {
  (void)co_await core.servers.Connect(std::move(address), kTryUnreached);
}

Task<Status> EngineImpl::Start() {
  CO_TRY(co_await core.session.Start());
  if (core.options.open_session) {
    CO_TRY(co_await FindRoot());
    ArmTick();
  }
  co_return Status{};
}

Task<Status> EngineImpl::Stop(Duration timeout) {
  // When the time is over, what still waits for servers fails.
  std::unique_ptr<EventLoop::Timer> alarm = core.loop.RunAfter(timeout, [this] {
    core.stopping = true;
    core.session.Close();
    core.servers.Close();
    for (auto& [inode, state] : core.states) state->progress.WakeAll();
    core.room.WakeAll();
  });
  uint64_t errors = core.write_errors.value();
  if (core.options.open_session && !core.session.closed()) {
    co_await writer.FlushAll();
    co_await core.session.EarlyAnswered();
  }
  alarm.reset();
  tick_.reset();
  core.stopping = true;
  core.room.WakeAll();
  for (auto& [inode, state] : core.states) state->progress.WakeAll();
  co_await core.session.Stop();
  co_await core.servers.Stop();
  co_await core.tasks.Join();
  const bool unheard = !core.unheard_errors.empty() || std::ranges::any_of(core.states, [](const auto& entry) {
    return entry.second->errors.unheard() != nullptr;
  });
  core.to_write.clear();
  core.states.clear();
  if (unheard || core.write_errors.value() != errors)
    co_return Fail(ErrorCode::kIo, "some data or changes could not be written: see the log");
  co_return Status{};
}

Task<Status> EngineImpl::FindRoot() {
  Cred cred;
  std::string_view rest = core.options.subdir;
  while (!rest.empty()) {
    size_t slash = rest.find('/');
    std::string_view name = rest.substr(0, slash);
    rest = slash == std::string_view::npos ? std::string_view() : rest.substr(slash + 1);
    if (name.empty()) continue;
    pb::LookupRequest request;
    request.set_parent(root_.value);
    request.set_name(name.data(), name.size());
    Result<pb::AttrResponse> found =
        co_await core.session.Call<pb::AttrResponse>(pb::LOOKUP, request, cred, CallKind::kRead);
    if (!found) {
      const Error& why = found.error();
      std::string what = "the directory " + core.options.subdir + " of the file system: ";
      what += why.code == ErrorCode::kNotFound ? "there is no '" + std::string(name) + "'"
              : why.message.empty()            ? std::string(ErrorName(why.code))
                                               : why.message;
      co_return Fail(why.code, std::move(what));
    }
    root_ = InodeId(found->attr().inode());
    if (!S_ISDIR(found->attr().mode())) {
      co_return Fail(ErrorCode::kNotDirectory, "'" + std::string(name) + "' in " + core.options.subdir +
                                                   " of the file system is not a directory");
    }
  }
  co_return Status{};
}

void EngineImpl::ArmTick() {
  tick_ = core.loop.RunAfter(kTick, [this] {
    writer.Tick();
    opens.ReportAllLate();
    locks.Tick();
    small_files.Tick();
    // The metaserver may have ended the session, and others may have changed what is cached here.
    if (core.session.Silent() && !core.leases.held().empty()) core.session.LoseLeases(false);
    sync_all.SyncIfMany();
    if (!core.stopping) ArmTick();
  });
}

// ---- the session ----

void EngineImpl::FillOpen(pb::OpenSessionRequest& request) {
  leases.FillOpen(request);
  for (const auto& [inode, state] : core.states) {
    for (int i = 0; i < state->opens.count(); ++i) request.add_open_inodes(inode.value);
    (void)state->opens.TakeUnreported();
  }
  locks.FillOpen(request);
}

void EngineImpl::HearMode(Request request) {
  pb::ModeNotice notice;
  if (Status parsed = request.Parse(notice); !parsed) return request.AnswerError(parsed.error());
  if (notice.has_spacious()) core.space.Hear(notice.spacious());
  if (notice.read_only()) {
    Status refusal = Fail(ErrorCode::kReadOnly, "the file system is read-only: " + notice.reason());
    if (core.may_write || core.may_write.error().message != refusal.error().message)
      LogWarning("{}", refusal.error().message);
    core.may_write = std::move(refusal);
    return core.tasks.Spawn(WriteOut(std::move(request)));
  }
  if (!core.may_write && key_allows_) LogWarning("the file system is writable again");
  core.may_write = key_allows_;
  if (notice.has_spacious() && !notice.spacious()) return core.tasks.Spawn(WriteOut(std::move(request)));
  request.Answer(pb::ModeNoticeAnswer());
}

Task<void> EngineImpl::WriteOut(Request request) {
  co_await writer.FlushAll();
  co_await core.session.EarlyAnswered();
  request.Answer(pb::ModeNoticeAnswer());
}

}  // namespace shoal::client
