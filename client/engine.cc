#include "client/engine.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/disk_cache/disk_cache.h"
#include "client/ops/engine_impl.h"
#include "client/read/read_ahead.h"

namespace shoal::client {
namespace {

constexpr Duration kTick = 250ms;

// The live directories above the root are of no further use, so they are not cached.
Task<Result<Attr>> StepToRoot(Engine& engine, Core& core, InodeId parent, std::string_view name) {
  const Cred cred;
  if (name == kSnapshotListName || core.IsVirtual(parent)) co_return co_await engine.Lookup(cred, parent, name);
  pb::LookupRequest request;
  request.set_parent(parent.value);
  request.set_name(name.data(), name.size());
  CO_TRY_ASSIGN(const pb::AttrResponse found,
                co_await core.session.Call<pb::AttrResponse>(pb::LOOKUP, request, cred, CallKind::kRead));
  co_return FromProto(found.attr());
}

}  // namespace

// ---- the outside ----

Handle::~Handle() = default;

Engine::Engine(EventLoop& loop, ClientOptions options, Metrics& metrics)
    : impl_(std::make_unique<EngineImpl>(loop, std::move(options), metrics)) {}

Engine::~Engine() = default;

Task<Status> Engine::Start() { return impl_->Start(*this); }
Task<Status> Engine::Stop(Duration timeout) { return impl_->Stop(timeout); }
Task<Result<Inheritance>> Engine::Succeed() { return impl_->Succeed(); }
void Engine::Proceed() { impl_->Proceed(); }
Task<Status> Engine::WriteOut(Duration timeout) { return impl_->succession.WriteOut(timeout); }
Task<Status> Engine::Freeze(Duration timeout) { return impl_->succession.Freeze(timeout); }
void Engine::Abandon() { impl_->Abandon(); }
void Engine::SetName(std::string name) {
  impl_->core.context.name = std::move(name);
  impl_->core.session.KeepAliveSoon();
}
InodeId Engine::root() const { return impl_->root(); }
InodeId Engine::key_root() const { return impl_->key_root(); }
const std::set<InodeId>& Engine::outer_key_roots() const { return impl_->core.session.outer_roots(); }
uint64_t Engine::losses() const { return impl_->core.write_errors.value() + impl_->core.early_losses.value(); }
const ClientOptions& Engine::options() const { return impl_->core.options; }
std::shared_ptr<const ClusterKey> Engine::current_key() const { return impl_->core.context.current_key(); }
const std::string& Engine::cluster_uuid() const { return impl_->core.session.cluster_uuid(); }
void Engine::UseCaches(Caches* caches) { impl_->leases.UseCaches(caches); }
void Engine::OnRefused(Renew renew) { impl_->OnRefused(std::move(renew)); }
void Engine::UseTops(FindTops find) { impl_->find_tops = std::move(find); }
bool Engine::MayShareNames(InodeId directory) const {
  return !impl_->core.IsVirtual(directory) || impl_->core.leases.ModeOf(directory) != LeaseMode::kNone;
}
bool Engine::Owns(InodeId inode) const { return impl_->core.leases.Own(inode) != nullptr; }
uint64_t Engine::LeaseClock() const { return impl_->core.leases.Now(); }
bool Engine::HeldSince(InodeId inode, uint64_t since) const {
  return impl_->core.leases.HeldSince(inode, since) || impl_->core.session.numbers().IsFrozen(inode);
}
void Engine::Forgotten(InodeId inode) {
  constexpr size_t kMaxKept = 100'000;  // of some 300 bytes each, and as many where their chunks are
  LeaseBook& leases = impl_->core.leases;
  const Attr* known = leases.Find(inode);
  const bool useful = known && known->nlink > 0 && leases.held().size() < kMaxKept;
  if (!useful && !impl_->core.Find(inode)) leases.Forget(inode);
  impl_->core.session.Disowned(inode);
}
Lookups& Engine::lookups() { return impl_->core.lookups; }
bool Engine::Truncates(InodeId inode) const {
  StatePtr state = impl_->core.Find(inode);
  return state && state->writes_blocked;
}

std::vector<std::pair<uint64_t, uint64_t>> Engine::WaitingWrites(InodeId inode) const {
  StatePtr state = impl_->core.Find(inode);
  return state ? state->lease.waiting() : std::vector<std::pair<uint64_t, uint64_t>>();
}
size_t Engine::dirty_bytes() const { return impl_->core.dirty_bytes; }
LoopPool& Engine::workers() { return impl_->core.workers; }
void Engine::LogSlowCall(std::string_view call, Duration took) { impl_->core.session.waits().LogCall(call, took); }

// ---- start and stop ----

EngineImpl::EngineImpl(EventLoop& loop, ClientOptions options, Metrics& metrics)
    : core(loop, std::move(options), metrics, *this) {
  locks.OnLost([this](const StatePtr& state) { leases.Discard(state); });
  early.calls().OnLoss([this] { succession.NoteLoss(); });
  core.servers.unreached.OnNew([this] { core.session.KeepAliveSoon(); });
  if (core.options.cache.empty() || !core.options.open_session) return;
  disk_cache = std::make_unique<DiskCache>(core, locator, reader, metrics);
  reader.UseCache(disk_cache.get());
}

EngineImpl::~EngineImpl() = default;

Task<Status> EngineImpl::Start(Engine& engine) {
  if (core.journal) core.journal->TakeInherited().clear();  // of a start that did not get this far
  const SteadyTime began = Core::Now();
  const Status started = co_await core.session.Start();
  core.session.waits().Note(pb::HELLO, "", began);
  CO_TRY(started);
  if (core.options.open_session) {
    CO_TRY(co_await FindRoot(engine));
    if (disk_cache) {
      CO_TRY(co_await disk_cache->store().Open(core.session.cluster_uuid()));
    }
    if (core.journal) StoreWord(core.journal->head().root, root_.value);
    ArmTick();
  }
  co_return Status{};
}

Task<Result<Inheritance>> EngineImpl::Succeed() {
  CO_TRY_ASSIGN(Inheritance inheritance, co_await succession.Succeed());
  root_ = InodeId(core.journal->head().root);
  co_return inheritance;
}

void EngineImpl::Proceed() {
  succession.Proceed();
  if (disk_cache) disk_cache->store().OpenInBackground(core.session.cluster_uuid());
  for (auto& [hear, request] : std::exchange(postponed_, {})) (this->*hear)(std::move(request));
  ArmTick();
}

void EngineImpl::Abandon() {
  core.journal->Detach();
  core.inheriting = false;
  tick_.reset();
  Interrupt();
  postponed_.clear();
}

// What still waits for servers fails.
void EngineImpl::Interrupt() {
  core.stopping = true;
  pause.Stop();
  atimes.Stop();
  core.session.Close();
  core.servers.Close();
  for (auto& [inode, state] : core.states) state->progress.WakeAll();
  core.room.WakeAll();
}

void EngineImpl::InterruptWhenStalled(Duration patience, SteadyTime since) {
  stall_timer_ = core.loop.RunAfter(patience - (Core::Now() - since), [this, patience, since] {
    if (core.progressed > since) InterruptWhenStalled(patience, core.progressed);
    else Interrupt();
  });
}

Task<Status> EngineImpl::Stop(Duration timeout) {
  if (core.inheriting) Abandon();
  InterruptWhenStalled(timeout, Core::Now());
  uint64_t errors = core.write_errors.value();
  if (core.options.open_session && !core.session.closed()) {
    while (!co_await writer.FlushAll()) continue;
    co_await core.session.EarlyAnswered();
    co_await early.calls().Reviewed();
    co_await atimes.Flush();
  }
  stall_timer_.reset();
  tick_.reset();
  core.stopping = true;
  pause.Stop();
  atimes.Stop();
  locks.Stop();
  core.room.WakeAll();
  for (auto& [inode, state] : core.states) state->progress.WakeAll();
  co_await core.session.Stop();
  co_await core.servers.Stop();
  co_await core.tasks.Join();
  if (disk_cache) co_await disk_cache->store().Close();
  const bool unheard = core.HasUnheardErrors();
  core.to_write.clear();
  core.states.clear();
  if (unheard || early.calls().HasLost() || core.write_errors.value() != errors)
    co_return Fail(ErrorCode::kIo, "some data or changes could not be written: see the log");
  CO_TRY(succession.ReportLoss(&JournalHead::lost_changes));
  co_return ExplainLastSync(own_sync.last());
}

Task<Status> EngineImpl::FindRoot(Engine& engine) {
  if (root_ != kRootInode) {  // the key's, which may be gone
    const Cred anybody;
    CO_TRY(co_await engine.GetAttr(anybody, root_));
  }
  std::string_view rest = core.options.subdir;
  while (!rest.empty()) {
    size_t slash = rest.find('/');
    std::string_view name = rest.substr(0, slash);
    rest = slash == std::string_view::npos ? std::string_view() : rest.substr(slash + 1);
    if (name.empty()) continue;
    const Result<Attr> found = co_await StepToRoot(engine, core, root_, name);
    if (!found) {
      const Error& why = found.error();
      std::string what = "the directory " + core.options.subdir + " of the file system: ";
      what += why.code == ErrorCode::kNotFound ? "there is no '" + std::string(name) + "'"
              : why.message.empty()            ? std::string(ErrorName(why.code))
                                               : why.message;
      co_return Fail(why.code, what);
    }
    root_ = found->inode;
    if (!S_ISDIR(found->mode)) {
      co_return Fail(ErrorCode::kNotDirectory, "'" + std::string(name) + "' in " + core.options.subdir +
                                                   " of the file system is not a directory");
    }
  }
  co_return Status{};
}

void EngineImpl::ArmTick() {
  tick_ = core.loop.RunAfter(kTick, [this] {
    writer.Tick();
    recall_sync.Tick();
    if (core.servers.links().Tick()) core.session.KeepAliveSoon();
    opens.ReportAllLate();
    locks.Tick();
    small_files.Tick();
    spares.Tick();
    core.snapshot_leases.Expire(Core::Now());
    core.DoubtLeasesIfSilent();
    sync_all.SyncIfMany();
    if (core.journal) core.journal->Tick();
    if (!core.stopping) ArmTick();
  });
}

}  // namespace shoal::client
