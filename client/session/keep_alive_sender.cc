#include "client/session/keep_alive_sender.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/rpc/client_key.h"

namespace shoal::client {
namespace {
// The longest pause between KEEP_ALIVEs while changes are not yet durable, or closed files are still to be reported.
constexpr Duration kUnsyncedPause = 1s;
constexpr Duration kReplayPause = 100ms;
}  // namespace

KeepAliveSender::KeepAliveSender(EventLoop& loop, RpcContext& context, MetaLink& link, SessionListener& listener,
                                 ReleaseSender& releases, Unsynced& unsynced, InodeReservation& inodes,
                                 ClusterClock& clock)
    : loop_(loop),
      context_(context),
      link_(link),
      listener_(listener),
      releases_(releases),
      unsynced_(unsynced),
      inodes_(inodes),
      clock_(clock),
      wake_(loop),
      room_(loop),
      tasks_(loop) {}

void KeepAliveSender::UnsyncedHasGrown(bool first) {
  if (first && timer_ && !link_.liveness().brief_trust()) WakeAfter(kUnsyncedPause);
  if (unsynced_.Many()) SendSoon();
}

Task<void> KeepAliveSender::WaitForRoom() {
  while (unsynced_.Full() && !link_.closed() && link_.current()) {
    SendSoon();
    co_await room_.Wait();
  }
}

void KeepAliveSender::BeginReplay(const pb::OpenSessionResponse& opened) {
  if (!replay_) replay_ = Replay();
  replay_->inodes.merge(unsynced_.ChangedAbove(opened.hand_in_above()));
  replay_->end = opened.hand_in_below() - 1;
}

void KeepAliveSender::ConnectionClosed() {
  wake_.WakeAll();
  room_.WakeAll();
}

void KeepAliveSender::Close() {
  timer_.reset();
  ConnectionClosed();
}

Duration KeepAliveSender::Pause() const {
  if (inodes_.wanted()) return 1ms;
  if (replay_) return kReplayPause;
  const bool idle = !releases_.HasUnsure() && !releases_.HasUnsent() && unsynced_.empty();
  const Duration longest = link_.liveness().KeepAlivePause();
  return idle ? longest : std::min(longest, kUnsyncedPause);
}

void KeepAliveSender::WakeAfter(Duration pause) {
  timer_ = loop_.RunAfter(pause, [this] { wake_.WakeAll(); });
}

Task<void> KeepAliveSender::Run() {
  while (!link_.closed()) {
    if (link_.current()) {
      WakeAfter(Pause());
      co_await wake_.Wait();
      timer_.reset();
      if (link_.closed()) break;
    }
    if (link_.current()) {
      co_await SendOne();
      if (releases_.HasUnsent() && !releases_.sending() && !link_.closed()) co_await releases_.Send();
    } else {
      Result<std::shared_ptr<Connection>> made = co_await link_.Connect(Now() + 1s + link_.queue_time());
      const Duration pause = link_.state() == SessionState::kRefused ? 1s : 100ms;
      if (!made && !link_.closed()) co_await loop_.Sleep(pause);
    }
  }
}

Task<void> KeepAliveSender::SendOne() {
  std::shared_ptr<Connection> connection = link_.current();
  const BootTime asked = BootNow();
  pb::KeepAliveRequest request;
  request.set_session(link_.session());
  releases_.FillKeepAlive(request);
  request.set_sync(unsynced_.Many() || (replay_ && !refused_));
  request.set_inodes(inodes_.wanted());
  request.set_brief_trust(link_.liveness().brief_trust());
  request.set_name(context_.name);
  context_.RefreshKey();
  for (uint64_t id : KeyIds(*context_.current_key())) request.add_keys(id);
  listener_.FillKeepAlive(request);
  PendingReply pending = connection->Call(pb::KEEP_ALIVE, request, Payload(), 10s);
  Result<Reply> reply = co_await pending;
  refused_ = !reply;
  if (reply) {
    link_.liveness().Heard(asked, BootNow());
    link_.Confirmed();
    Hear(*reply);
    releases_.KeepAliveAnswered(request);
  }
  room_.WakeAll();
  if (reply || link_.closed()) co_return;
  if (reply.error().code == ErrorCode::kSessionEnded) link_.EndedOn(*connection, reply.error());
  if (reply.error().code == ErrorCode::kTimeout) connection->Close(reply.error());
}

void KeepAliveSender::Hear(const Reply& reply) {
  pb::KeepAliveResponse response;
  if (!ParseReply(reply, response)) return;
  link_.SetJitter(std::chrono::milliseconds(response.jitter_ms()));
  inodes_.Hear(response.first_inode(), response.inodes());
  if (replay_ && response.durable_txn() >= replay_->end) EndReplay(response);
  if (!replay_) unsynced_.Covered(TxnId(response.durable_txn()));
  clock_.Hear(response.now_ns(), BootNow());
  listener_.HearKeepAlive(response);
}

void KeepAliveSender::EndReplay(const pb::KeepAliveResponse& response) {
  const std::set<InodeId> inodes = std::exchange(replay_, {})->inodes;
  if (response.hand_in_failed() == 0) return;
  LogError("{} changes that the metaserver lost in a power failure could not be repeated exactly; the last one: {}",
           response.hand_in_failed(), response.hand_in_error());
  link_.LoseLeases(false);
  listener_.ChangesLost(inodes);
}

}  // namespace shoal::client
