#include "client/ops/access_times.h"

#include <fcntl.h>

#include <algorithm>
#include <vector>

namespace shoal::client {
namespace {
constexpr int64_t kDayNs = 86'400'000'000'000;
constexpr Duration kBetweenBatches = 1s;
// The number of access times per batch on a mount.
constexpr size_t kFewAtOnce = 32;
constexpr size_t kManyAtOnce = 1024;  // the most access times that the metaserver accepts in one request
}  // namespace

void AccessTimes::NoteRead(Handle& handle) {
  const int64_t now = core_.session.Clock();
  if (now - handle.read_noted_ns_ < kDayNs) return;
  handle.read_noted_ns_ = now;
  if ((handle.flags() & O_NOATIME) || core_.is_frozen || core_.stopping || core_.IsVirtual(handle.inode())) return;
  const Attr attr = WithLocal(*handle.state(), handle.state()->attr);
  if (attr.atime_ns > std::max(attr.mtime_ns, attr.ctime_ns) && !IsDayOld(attr)) return;
  waiting_[handle.inode()] = now;
  if (timer_ || busy_) return;
  const Duration delay = sending_ ? kBetweenBatches : std::max<Duration>(next_batch_ - Core::Now(), 0s);
  timer_ = core_.loop.RunAfter(delay, [this] { core_.tasks.Spawn(SendAll()); });
}

bool AccessTimes::IsDayOld(const Attr& attr) const {
  return !core_.is_frozen && !Find(attr.inode) && attr.atime_ns < core_.session.Clock() - kDayNs;
}

Task<void> AccessTimes::Flush() {
  if (waiting_.empty()) co_return;
  if (!busy_) core_.tasks.Spawn(SendAll());
  bool late = false;
  const auto alarm = core_.loop.RunAfter(kBetweenBatches, [this, &late] {
    late = true;
    sent_.WakeAll();
  });
  while (busy_ && !late) co_await sent_.Wait();
}

Task<void> AccessTimes::SendAll() {
  busy_ = true;
  timer_.reset();
  while (!waiting_.empty()) {
    const size_t most = sending_ ? kFewAtOnce : kManyAtOnce;
    const auto end = std::next(waiting_.begin(), static_cast<ptrdiff_t>(std::min(waiting_.size(), most)));
    const std::vector<std::pair<InodeId, int64_t>> batch(waiting_.begin(), end);
    for (const auto& [inode, time] : batch) {
      if (sending_) sending_(inode);
    }
    co_await Send(batch);
    for (const auto& [inode, time] : batch) {
      if (const int64_t* now = Find(inode); now && *now == time) Forget(inode);
    }
  }
  next_batch_ = Core::Now() + kBetweenBatches;
  busy_ = false;
  sent_.WakeAll();
}

Task<void> AccessTimes::Touch(InodeId inode, int64_t atime_ns) {
  const std::pair<InodeId, int64_t> one(inode, atime_ns);
  co_await Send(Batch(&one, 1));
}

// Sends the access times as root, in one request. If the client's key maps root to
// another user, such a batch does not need that user's permission to reach the files.
Task<void> AccessTimes::Send(Batch batch) {
  if (core_.is_frozen) co_return;
  const Cred cred;
  pb::SetAttrRequest request;
  request.set_hurried(!sending_);
  for (const auto& [inode, time] : batch) {
    pb::SetAttrRequest::Atime* one = request.add_atimes();
    one->set_inode(inode.value);
    one->set_atime_ns(time);
  }
  const uint64_t since = core_.leases.Now();
  const Result<pb::AttrResponse> response =
      co_await core_.session.Call<pb::AttrResponse>(pb::SET_ATTR, request, cred, CallKind::kMutate);
  for (const auto& [inode, time] : batch) {
    const Attr* known = core_.leases.Find(inode);
    if (!known || !response || !core_.leases.UnchangedSince(inode, since)) continue;
    if (std::ranges::count(response->touched(), inode.value) == 0) {
      // Not applied, perhaps because another client has set a later time: drop the cached attributes.
      core_.leases.Changed(inode);
      continue;
    }
    Attr touched = *known;
    touched.atime_ns = time;
    core_.leases.Learn(touched, since);
    if (const StatePtr state = core_.Find(inode)) ApplyAttr(*state, touched);
  }
}

}  // namespace shoal::client
