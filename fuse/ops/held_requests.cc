#include "fuse/ops/held_requests.h"

#include <linux/fuse.h>

#include <cerrno>
#include <utility>

namespace shoal::fuse {
namespace {

using Need = CredCache::Need;

// A request of at least this many bytes stays in its buffer while it is held. Smaller ones are copied out.
constexpr size_t kHeldInPlaceFrom = 64 << 10;

CredCache::Sender SenderOf(const RawRequest& request) {
  const auto& header = *reinterpret_cast<const fuse_in_header*>(request.buffer.data());
  return {header.uid, header.gid, header.pid};
}

}  // namespace

Need HeldRequests::NeedOf(uint32_t opcode) const {
  // clang-format off
  switch (opcode) {
    // A process sends FLUSH from within execve(2), when it can't be read.
    case FUSE_FLUSH: case FUSE_RELEASE: case FUSE_RELEASEDIR: case FUSE_FORGET: case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT: case FUSE_INIT: case FUSE_DESTROY: return Need::kNothing;
    case FUSE_READ: case FUSE_FSYNC: return Need::kProcess;
    // Before Linux 5.11, the mount decides whether a write clears the set-id bits.
    case FUSE_WRITE: return fs_.wire().answer_flags & FUSE_HANDLE_KILLPRIV_V2 ? Need::kProcess : Need::kRights;
    default: return Need::kRights;
  }
  // clang-format on
}

void HeldRequests::Admit() {
  Wire& wire = fs_.wire();
  const CredCache::Sender sender = SenderOf(wire);
  const Need need = NeedOf(wire.opcode());
  const bool is_behind = held_.contains(sender.thread);
  if (const OwnWalk& walk = fs_.working_dirs().walk(); walk.IsWalker(sender.thread)) {
    wire.caller = std::make_shared<const client::Cred>(walk.user());
  } else {
    wire.caller = is_behind ? nullptr : fs_.creds().Find(sender, need, std::chrono::steady_clock::now());
  }
  if (wire.caller && !fs_.former_holders().MustAsk(wire)) return handle_(0);
  RawRequest request = static_cast<const RawRequest&>(wire);
  if (wire.size < kHeldInPlaceFrom) request.buffer = Buffer::CopyOf(wire.buffer.Slice(0, wire.size).view());
  held_[sender.thread].push_back({std::move(request), need, fs_.queue().Hold()});
  if (!is_behind) Serve(fs_, this, sender.thread);
}

Op HeldRequests::Serve(MountFs& fs, HeldRequests* self, uint32_t thread) {
  std::deque<Held>& waiting = self->held_.at(thread);
  for (; !waiting.empty(); waiting.pop_front()) {
    auto& [request, need, number] = waiting.front();
    const CredCache::Sender sender = SenderOf(request);
    request.caller = fs.creds().Find(sender, need, std::chrono::steady_clock::now());
    if (!request.caller) request.caller = co_await fs.creds().Read(sender);
    Status admitted;
    if (fs.former_holders().MustAsk(request)) admitted = co_await fs.former_holders().Admit(*request.caller);
    std::swap<RawRequest>(fs.wire(), request);
    if (!admitted) fs.LogTrouble(fs.wire().opcode(), admitted.error());
    self->handle_(admitted ? 0 : EIO);
    std::swap<RawRequest>(fs.wire(), request);
    fs.queue().Dispatched(number);
  }
  self->held_.erase(thread);
}

}  // namespace shoal::fuse
