#include "fuse/fs/appends.h"

#include <fcntl.h>
#include <linux/fuse.h>

#include <algorithm>
#include <utility>

#include "client/state/inode_state.h"
#include "common/base/limits.h"
#include "fuse/fs/call.h"
#include "fuse/fs/file_change.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// A recall admits this much. Appends of 16 MiB fit, even if a second and third call get the lock before the barrier.
constexpr uint64_t kMostHeldBytes = 64 << 20;
constexpr Duration kLongestHold = 10s;
// A recall waits this long for the next piece. Something else may have the file's lock, such as a rename that waits for
// the mount that has caused the recall.
constexpr Duration kNextPieceComes = 2s;
constexpr Duration kNextPieceComesSoon = 100ms;  // the same where the kernel has no barriers
constexpr Duration kLookAtBarrier = 200us;
constexpr uint64_t kMostSegments = 256;
constexpr uint32_t kAsksBeforeSizing = 8;
// Values of pwritev2's flags. Debian 12's headers lack the second.
constexpr uint64_t kRwfAppend = 0x10, kRwfNoAppend = 0x20;

// Returns whether the piece ends where the kernel usually cuts a call. It may cut a cached write anywhere else too, if
// the caller's memory is paged out just then.
bool MayBeCut(const Piece& piece) {
  if (piece.direct) return piece.length >= kMostSegments;
  return piece.end() % PageSize() == 0 || piece.length >= kMaxIo;
}

// Gives the kernel the file's size, as before a read.
Op TellSize(MountFs& fs, FileHandle* file) {
  const Using<FileHandle> use(fs, file);
  Result<client::Attr> attr = co_await fs.engine().GetAttr(file->handle->cred(), file->inode());
  if (attr) co_await fs.files().Prepare(&*attr, 0, KernelFiles::Use::kRead);
}

}  // namespace

bool Appends::IsSized(const KernelFile& file) const {
  return file.size && file.appends.sized_since && fs_.engine().HeldSince(file.inode, *file.appends.sized_since);
}

void Appends::Opened(const FileHandle& file) {
  KernelFile& kernel = *file.kernel;
  // A call through another handle may have read the kernel's size already, and O_TRUNC does not wait for it.
  if (kernel.handles.all > 1) {
    if (file.flags & O_TRUNC) kernel.appends.sized_since.reset();
    return;
  }
  kernel.appends.hides_calls = false;
  if (fs_.files().IsSized(kernel)) kernel.appends.sized_since = fs_.engine().LeaseClock();
}

std::optional<uint64_t> Appends::ConditionOf(const FileHandle& file, const Piece& piece) const {
  const KernelFile& kernel = *file.kernel;
  const uint64_t size = file.handle->state()->size();
  if (piece.appends) {
    // After another mount has truncated the file, the kernel's end stays too high for as long as nobody asks for it.
    const Piece& last = kernel.appends.last;
    const bool goes_on = piece.offset > size && last.appends && piece.offset == last.end();
    return goes_on ? std::nullopt : std::optional(piece.offset);
  }
  const bool may_be_end =
      (piece.offset >= size && kernel.size && piece.offset <= kernel.size->most) || !IsSized(kernel);
  return may_be_end ? std::optional(piece.offset) : std::nullopt;
}

bool Appends::IsFree(const KernelFile& file) {
  const AppendState& state = file.appends;
  return !state.held_until && state.served == state.next_ticket && !(state.barrier && !state.barrier->done);
}

void Appends::Written(FileHandle& file, const Piece& piece, bool doubtful, uint64_t offset) {
  KernelFile& kernel = *file.kernel;
  AppendState& state = kernel.appends;
  state.last = piece;
  state.last_end = offset + piece.length;
  state.bytes += piece.length;
  // Most doubtful pieces are those of plain sequential writes, so spare their recalls the barrier where possible.
  state.may_go_on = piece.appends || (doubtful && MayBeCut(piece));
  if (offset != piece.offset) {
    state.sized_since.reset();  // or the call's next piece would pass for an overwrite
  } else if (!IsSized(kernel) && (piece.end() >= file.handle->state()->size() || fs_.files().IsSized(kernel))) {
    state.sized_since = fs_.engine().LeaseClock();
    state.asked_in_vain = 0;
  }
}

Task<Result<uint64_t>> Appends::Write(FileHandle& file, FileChange& change, Piece piece, Buffer data,
                                      client::WriteHow how) {
  AppendState& state = file.kernel->appends;
  WaitList& changed = fs_.caches().notifier().changed();
  // A cached piece may keep a page locked, and so must not wait for another piece, whose lease may wait for that page.
  const bool takes_ticket = piece.appends && piece.direct;
  if (takes_ticket) {
    for (const uint64_t ticket = state.next_ticket++; state.served != ticket;) co_await changed.Wait();
  }
  if (state.held_until) co_await AwaitTurn(state, piece);
  const bool may_continue = piece.Follows(state.last) && MayBeCut(state.last);
  const std::optional<uint64_t> continues_at = may_continue ? std::optional(state.last_end) : std::nullopt;
  state.last = piece;
  if (piece.appends || how.if_size) state.may_go_on = true;
  else End(state);
  ++state.writing;
  Result<uint64_t> written = co_await Place(file, change, piece, std::move(data), how, continues_at);
  --state.writing;
  if (takes_ticket) ++state.served;
  if (!written) End(state);
  else Written(file, piece, how.if_size && *written == *how.if_size, *written);
  if (state.held_until || state.served != state.next_ticket) changed.WakeAll();
  co_return written;
}

// Holds a piece back during a recall, until the lease is gone or the barrier is sure to wait for the piece's call.
Task<void> Appends::AwaitTurn(AppendState& state, const Piece& piece) {
  WaitList& changed = fs_.caches().notifier().changed();
  while (state.held_until) {
    if (!piece.Follows(state.last) || (!state.barrier && !MayBeCut(state.last))) End(state);
    const bool may_help = state.may_go_on && state.bytes < *state.held_until;
    if (may_help && (!state.barrier || Notifier::Sleeps(state.barrier))) break;
    const auto timer = fs_.loop().RunAfter(kLookAtBarrier, [&changed] { changed.WakeAll(); });
    co_await changed.Wait();
  }
}

// Writes the piece where its call wants it, and corrects `piece.appends`. `continues_at` is set if the piece may be the
// rest of an append that has got as far as that offset.
Task<Result<uint64_t>> Appends::Place(FileHandle& file, FileChange& change, Piece& piece, Buffer data,
                                      client::WriteHow how, std::optional<uint64_t> continues_at) {
  AppendState& state = file.kernel->appends;
  if (how.if_size) {
    co_await change.Begin();
    Result<uint64_t> written = co_await change.Write(data, how);
    if (!IsMisplaced(written)) co_return written;
    piece.appends = co_await IsAppend(file, piece);
    how.append = piece.appends;
    change.SetAppend(piece.appends);
    // Such a piece may need a stronger lease than the one that a waiting recall has left.
    if (!piece.appends) End(state);
  }
  if (piece.appends && piece.resent) {
    fs_.caches().DoubtContent(fs_.NodeOf(file.inode()));
    co_return Fail(ErrorCode::kIo, "an append was under way when the mount's worker process ended");
  }
  how.if_size = piece.appends ? continues_at : std::nullopt;
  co_await change.Begin();
  Result<uint64_t> written = co_await change.Write(data, how);
  if (!IsMisplaced(written)) co_return written;
  // The lease has changed hands since the last piece. So this is a new call, unless the recall has given up waiting.
  if (state.barrier && !state.barrier->done && !state.held_until)
    co_return Fail(ErrorCode::kIo, "an append has stalled halfway, and another client has written behind its start");
  how.if_size.reset();
  co_return co_await change.Write(std::move(data), how);
}

Task<bool> Appends::IsAppend(FileHandle& file, const Piece& piece) {
  AppendState& state = file.kernel->appends;
  SystemCall call;
  // The caller of an asynchronous write may keep running, and the look at it then takes long.
  if (!piece.may_be_async || !state.hides_calls) call = co_await fs_.processes().CallOf(piece.thread);
  state.hides_calls |= piece.may_be_async && !call.known();
  const uint64_t flags = call.Is(SYS_pwritev2) ? call.Argument(5) : 0;
  const bool appends = (flags & kRwfAppend) || (piece.appends && !(flags & kRwfNoAppend));
  // A program that only overwrites never makes the kernel ask for the size. Asking would end all range leases.
  if (!appends && !file.handle->state()->lease.ranged() && ++state.asked_in_vain == kAsksBeforeSizing)
    TellSize(fs_, &file);
  if (state.asked_in_vain >= kAsksBeforeSizing * kAsksBeforeSizing) state.asked_in_vain = 0;  // that has not worked
  co_return appends;
}

void Appends::End(AppendState& state) {
  if (std::exchange(state.may_go_on, false) && state.held_until) fs_.caches().notifier().changed().WakeAll();
}

void Appends::Heard(uint32_t opcode, uint64_t node) {
  constexpr uint32_t kUnderLock[] = {FUSE_SETATTR,  FUSE_FSYNC,       FUSE_FALLOCATE,
                                     FUSE_SETXATTR, FUSE_REMOVEXATTR, FUSE_LINK};
  if (std::ranges::count(kUnderLock, opcode) == 0) return;
  if (const KernelFilePtr file = fs_.files().Find(fs_.InodeOf(node))) End(file->appends);
}

Task<void> Appends::Finish(InodeId inode) {
  const KernelFilePtr file = fs_.files().Find(inode);
  Notifier& notifier = fs_.caches().notifier();
  if (!file || file->handles.all == 0 || !file->appends.may_go_on || !notifier.started()) co_return;
  AppendState& state = file->appends;
  state.barrier = fs_.caches().HasBarriers() ? notifier.Barrier(fs_.NodesOf(inode)) : nullptr;
  state.held_until = state.bytes + kMostHeldBytes;
  const auto has_ended = [&state] {
    return !state.may_go_on || (state.barrier ? state.barrier->done : state.writing == 0 && !MayBeCut(state.last));
  };
  const SteadyTime end = std::chrono::steady_clock::now() + kLongestHold;
  bool late = false;
  while (!has_ended() && !late && state.bytes < *state.held_until) {
    const Duration patience = state.barrier ? kNextPieceComes : kNextPieceComesSoon;
    const Duration left = std::min<Duration>(patience, end - std::chrono::steady_clock::now());
    const auto timer = WakeAfter(fs_.loop(), std::max(left, Duration()), notifier.changed(), &late);
    for (const uint64_t bytes = state.bytes; !has_ended() && !late && state.bytes == bytes;)
      co_await notifier.changed().Wait();
    if (state.writing > 0 && std::chrono::steady_clock::now() < end) late = false;  // the chunkservers are slow
  }
  if (has_ended() || !late) state.barrier = nullptr;
  state.may_go_on = false;
  state.held_until.reset();
  notifier.changed().WakeAll();
}

}  // namespace shoal::fuse
