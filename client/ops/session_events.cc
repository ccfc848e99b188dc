// The client engine's handlers for events of its session with the metaserver (the SessionListener interface).
#include "client/ops/engine_impl.h"
#include "common/base/log.h"
#include "common/proto/mode.pb.h"

namespace shoal::client {
namespace {
constexpr Duration kTryUnreached = 5s;
}  // namespace

// ---- a session is opened or resumed ----

void EngineImpl::FillOpen(pb::OpenSessionRequest& request) {
  leases.FillOpen(request);
  core.credit.Reconnected();
  for (const auto& [inode, state] : core.states) {
    if (core.IsVirtual(inode)) continue;
    for (int i = 0; i < state->opens.count(); ++i) request.add_open_inodes(inode.value);
    if (state->exec_handles > 0) request.add_running(inode.value);
    if (state->write_handles > 0) request.add_writing(inode.value);
    (void)state->opens.TakeUnreported();
  }
  locks.FillOpen(request);
}

void EngineImpl::HearRights(const pb::ClientRights& rights) {
  if (!key_ && rights.root() && root_ == kRootInode) root_ = InodeId(rights.root());
  if (!key_ && rights.root()) key_root_ = InodeId(rights.root());
  if (std::exchange(key_, rights.serial()) != rights.serial()) core.servers.Renew();
  const bool allowed = key_allows_.has_value();
  key_allows_ = Status();
  if (rights.read_only()) key_allows_ = Fail(ErrorCode::kReadOnly, "the key '" + rights.name() + "' is read-only");
  if (!allowed || !key_allows_) core.may_write = key_allows_;
}

void EngineImpl::LocksLost(const pb::OpenSessionResponse& response) { locks.Lose(response); }

Task<void> EngineImpl::FenceFormerHolders() {
  if (fence) co_await fence->LocksLost();
}

void EngineImpl::Resumed() {
  core.leases.NamesTermOver();
  // A write grant lets a client overwrite a chunk without asking the metaserver, and a restarted or upgraded metaserver
  // may not know who has one (metaserver/writes/overwriters.h). So forget the grants of clean files: the next write
  // asks for a new one, which informs the metaserver. For a dirty file, the request that reports its writes will do
  // that.
  for (const auto& [inode, state] : core.states) {
    if (state->IsClean()) state->locations.DropGrants();
  }
}

// ---- leases ----

void EngineImpl::LeasesLost(bool certain) {
  if (certain) succession.CameTooLate();
  leases.LoseAll(certain);
}

void EngineImpl::ChangesLost(const std::set<InodeId>& inodes) {
  succession.NoteLoss();
  for (const InodeId inode : inodes) {
    const StatePtr state = core.State(inode);
    const Error lost{ErrorCode::kIo, core.leases.NameOf(inode) +
                                         ": the metaserver may have lost its latest changes, which were not synced: "
                                         "write them again"};
    LogError("{}", lost.message);
    core.write_errors.Add();
    state->errors.Add(lost);
    state->writers.ForgetUnstable(0, UINT64_MAX);
    // The metaserver has lost changes, so the file's change counters can't show whether other clients have changed it.
    // Discard the buffered writes, which might overwrite such changes.
    leases.Discard(state);
    core.DropIfUnused(state);
  }
}

void EngineImpl::AmendOutdated(pb::Method method, google::protobuf::MessageLite& request) {
  if (method != pb::COMMIT_WRITE) return;
  auto& commit = static_cast<pb::CommitWriteRequest&>(request);
  const StatePtr state = core.Find(InodeId(commit.inode()));
  if (state && (commit.expected_change() == 0 || state->lease.IsDiscarding())) state->lease.SetExpected(commit);
}

// ---- requests of the metaserver ----

void EngineImpl::HearRecall(Request request) {
  if (core.inheriting) return Postpone(&EngineImpl::HearRecall, std::move(request));
  leases.Recall(std::move(request));
}

void EngineImpl::HearPause(Request request) {
  if (core.inheriting) return Postpone(&EngineImpl::HearPause, std::move(request));
  pause.Hear(std::move(request));
}

// Handles the metaserver's notice that read-only mode begins or ends, or that free space or the features in use have
// changed. If the notice requires it, flushes all buffered writes before answering.
void EngineImpl::HearMode(Request request) {
  if (core.inheriting) return Postpone(&EngineImpl::HearMode, std::move(request));
  pb::ModeNotice notice;
  if (Status parsed = request.Parse(notice); !parsed) return request.AnswerError(parsed.error());
  const bool was_plenty = core.space.IsPlenty();
  if (notice.has_spacious()) core.space.Hear(notice.spacious());
  if (was_plenty && !core.space.IsPlenty()) leases.SpaceIsShort();
  core.shares_chunks |= notice.shares_chunks();
  // When erasure coding is first enabled, flush the buffered writes (below). The client thereby gets permission to
  // write their chunks before the metaserver starts to erasure-code those chunks.
  const bool first_code = notice.has_codes() && !std::exchange(core.has_codes, true);
  core.is_frozen = notice.read_only();
  if (notice.read_only()) {
    Status refusal = Fail(ErrorCode::kReadOnly, "the file system is read-only: " + notice.reason());
    if (core.may_write || core.may_write.error().message != refusal.error().message)
      LogWarning("{}", refusal.error().message);
    core.may_write = std::move(refusal);
    return core.tasks.Spawn(WriteOut(std::move(request)));
  }
  if (!core.may_write && key_allows_) LogWarning("the file system is writable again");
  core.may_write = key_allows_;
  if (first_code || (notice.has_spacious() && !notice.spacious()))
    return core.tasks.Spawn(WriteOut(std::move(request)));
  request.Answer(pb::ModeNoticeAnswer());
}

Task<void> EngineImpl::WriteOut(Request request) {
  if (const Status flushed = co_await writer.FlushAll(); !flushed) co_return request.AnswerError(flushed.error());
  co_await core.session.EarlyAnswered();
  request.Answer(pb::ModeNoticeAnswer());
}

void EngineImpl::HearCreditRecall(Request request) {
  if (core.inheriting) return Postpone(&EngineImpl::HearCreditRecall, std::move(request));
  if (!core.stopping) core.tasks.Spawn(ReturnCredit(std::move(request)));
}

Task<void> EngineImpl::ReturnCredit(Request request) {
  pb::RecallCreditRequest recall;
  if (Status parsed = request.Parse(recall); !parsed) {
    request.AnswerError(parsed.error());
    co_return;
  }
  // The metaserver wants back the share of a quota that it has reserved for this client. Yield first, so that
  // operations can spend a share that arrived just before. Otherwise clients at the quota's limit could take it from
  // each other forever.
  co_await core.loop.Yield();
  co_await core.loop.Yield();
  core.credit.Recalled(recall.epoch(), recall.quotas_changed());
  if (const Status flushed = co_await writer.FlushAll(); !flushed) co_return request.AnswerError(flushed.error());
  co_await core.session.EarlyAnswered();
  request.Answer(pb::RecallCreditResponse());
}

// ---- KEEP_ALIVE ----

void EngineImpl::FillKeepAlive(pb::KeepAliveRequest& request) {
  core.servers.unreached.Fill(request.mutable_unreachable());
  core.servers.links().TellLate(request.mutable_late());
}

void EngineImpl::HearKeepAlive(const pb::KeepAliveResponse& response) {
  core.servers.Hear(response.left_out(), response.not_serving());
  for (std::string& address : core.servers.unreached.addresses()) core.tasks.Spawn(TryUnreached(std::move(address)));
}

Task<void> EngineImpl::TryUnreached(std::string address) {
  (void)co_await core.servers.Connect(std::move(address), kTryUnreached);
}

bool EngineImpl::IsClosed(InodeId inode) const { return !core.Find(inode); }

// ---- refusals ----

LockFence* EngineImpl::RaisedFence() { return fence && fence->IsRaised() ? fence : nullptr; }

Task<std::shared_ptr<const Cred>> EngineImpl::RenewCredentials(const Cred& refused) {
  if (!renew_) co_return nullptr;
  co_return co_await renew_(refused);
}

Task<std::vector<InodeId>> EngineImpl::TopsOf(const Cred& refused) {
  if (!find_tops) co_return std::vector<InodeId>{root_};
  co_return co_await find_tops(refused);
}

}  // namespace shoal::client
