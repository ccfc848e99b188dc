#include "client/session/release_sender.h"

#include <algorithm>

namespace shoal::client {
namespace {

constexpr size_t kReleaseBatch = 256;
constexpr size_t kMaxReleased = 65536;  // most inodes in one list of a message
constexpr Duration kReleaseDelay = 10ms;

}  // namespace

void ReleaseSender::Released(InodeId inode) {
  released_.push_back(inode);
  SendSoon();
}

void ReleaseSender::EndedWriting(InodeId inode) {
  if (written_.size() < kMaxReleased) written_.push_back(inode);
  SendSoon();
}

void ReleaseSender::BeganWriting(InodeId inode) {
  if (link_.closed() || std::ranges::find(written_, inode) == written_.end()) return;
  if (link_.current()) tasks_.Spawn(Send());
  else std::erase(written_, inode);
}

void ReleaseSender::Disowned(InodeId inode) {
  disowned_.push_back(inode);
  SendSoon();
}

void ReleaseSender::HandedBack(InodeId file) {
  if (handed_back_.size() < kMaxReleased) handed_back_.push_back(file);
  SendSoon();
}

void ReleaseSender::AddUnneeded(pb::ReleaseRequest& request) {
  for (size_t count = 0; count < kMaxReleased && !disowned_.empty(); ++count, disowned_.pop_back()) {
    if (listener_.Disowns(disowned_.back())) request.add_disowned(disowned_.back().value);
  }
  for (const InodeId file : std::exchange(handed_back_, {})) {
    if (listener_.HandsBack(file)) request.add_suspended(file.value);
  }
}

void ReleaseSender::SendSoon() {
  if (link_.closed() || sending_) return;
  if (released_.size() + disowned_.size() >= kReleaseBatch) {
    tasks_.Spawn(Send());
  } else if (!timer_) {
    timer_ = loop_.RunAfter(kReleaseDelay, [this] {
      timer_.reset();
      if (!link_.closed() && !sending_) tasks_.Spawn(Send());
    });
  }
}

// Sends the queued closes in batches. Closes that are queued while the last batch is in flight are left to the next
// call. Otherwise a program that keeps closing files could delay the caller indefinitely.
Task<void> ReleaseSender::Send() {
  if (!HasUnsent()) co_return;
  sending_ = true;
  for (bool more = true; more && HasUnsent() && !link_.closed();) {
    std::shared_ptr<Connection> connection = link_.current();
    if (!connection) break;  // KeepAliveSender calls Send again after reconnecting
    pb::ReleaseRequest request;
    request.set_session(link_.session());
    const auto first = released_.end() - static_cast<ptrdiff_t>(std::min(released_.size(), kMaxReleased));
    const std::vector<InodeId> sent(first, released_.end());
    released_.erase(first, released_.end());
    more = !released_.empty();
    for (InodeId inode : sent) request.add_inodes(inode.value);
    for (InodeId inode : std::exchange(written_, {})) request.add_written(inode.value);
    AddUnneeded(request);
    PendingReply pending = connection->Call(pb::RELEASE, request, Payload(), MetaLink::kTryTime);
    Result<Reply> reply = co_await pending;
    if (!reply && reply.error().code != ErrorCode::kSessionEnded)
      unsure_.insert(unsure_.end(), sent.begin(), sent.end());
  }
  sending_ = false;
  if (HasUnsent() && link_.current()) SendSoon();
}

void ReleaseSender::FillOpen(pb::OpenSessionRequest& request) const {
  for (InodeId inode : released_) request.add_open_inodes(inode.value);
}

void ReleaseSender::FillKeepAlive(pb::KeepAliveRequest& request) {
  const auto open =
      std::stable_partition(unsure_.begin(), unsure_.end(), [&](InodeId inode) { return listener_.IsClosed(inode); });
  const auto told = std::min<ptrdiff_t>(open - unsure_.begin(), kMaxReleased);
  for (auto it = unsure_.begin(); it != unsure_.begin() + told; ++it) request.add_released(it->value);
}

void ReleaseSender::KeepAliveAnswered(const pb::KeepAliveRequest& request) {
  unsure_.erase(unsure_.begin(), unsure_.begin() + request.released_size());
}

}  // namespace shoal::client
