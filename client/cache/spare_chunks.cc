#include "client/cache/spare_chunks.h"

#include <fcntl.h>

#include <algorithm>

namespace shoal::client {
namespace {

constexpr uint32_t kSparesAtOnce = 16;
constexpr int kWaitsForSpares = 2, kMostWaits = 8;
// The value that waits_ gets when the metaserver refuses to allocate chunks in advance. The
// client then tries again only after about a hundred writes have had to wait for a new file's chunk.
constexpr int kAfterRefusedSpare = -100;
constexpr Duration kSparesKept = 1s;

}  // namespace

LocationPtr SpareChunks::Take(const Cred& cred, InodeId directory) {
  // Spare chunks, allocated before their files are created, belong to an unnamed file. A quota would count that file,
  // so use none under a quota.
  if (waits_ < kWaitsForSpares || core_.session.IsNear() || !core_.credit.Covers({directory}, {.files = UINT64_MAX}))
    return nullptr;
  used_ = Core::Now();
  LocationPtr spare;
  if (next_ < end_) {
    spare = holder_->locations.Find(next_);
    holder_->locations.Forget(next_++);
    if (!spare || !spare->lease || spare->replicas.empty()) {
      GiveBack();
      return nullptr;
    }
  }
  if (end_ - next_ < kSparesAtOnce / 2 && !std::exchange(refilling_, true)) core_.tasks.Spawn(Refill(cred, directory));
  return spare;
}

void SpareChunks::Answered(InodeState& file) {
  if (file.awaited > 0) waits_ = std::min(waits_ + 1, kMostWaits);
  else if (waits_ > 0) --waits_;
  const LocationPtr spare = std::exchange(file.spare, nullptr);
  if (!spare) return;
  if (file.locations.HasGrantOf(0, *spare)) core_.spare_chunks.Add();
  else waits_ = kAfterRefusedSpare;
}

void SpareChunks::Tick() {
  if (holder_ && Core::Now() - used_ > kSparesKept) GiveBack();
}

void SpareChunks::GiveBack() {
  if (refilling_) return;
  next_ = end_ = 0;
  opens_.End(std::exchange(holder_, nullptr), false);
}

Task<void> SpareChunks::Refill(Cred cred, InodeId directory) {
  co_await core_.loop.Yield();  // let the CREATE request that triggered this refill go out first
  Status status;
  if (!holder_) status = co_await MakeHolder(cred, directory);
  Result<LocationPtr> granted = Fail(ErrorCode::kCancelled);
  if (status) granted = co_await locator_.Grant(holder_, end_, kSparesAtOnce);
  refilling_ = false;
  if (granted) end_ += kSparesAtOnce;
  else waits_ = kAfterRefusedSpare;
}

// Creates the unnamed file that holds the chunks allocated in advance for future files. It gets no Handle, so that a
// process that takes over the mount (after a crash or upgrade) does not inherit it and keep it open.
Task<Status> SpareChunks::MakeHolder(const Cred& cred, InodeId directory) {
  pb::CreateRequest request;
  request.set_parent(directory.value);
  request.set_unnamed(true);
  request.set_exclusive(true);
  request.set_mode(0600);
  request.set_open(true);
  request.set_open_flags(O_RDWR);
  const uint64_t since = core_.leases.Now();
  CO_TRY_ASSIGN(const pb::OpenResponse made,
                co_await core_.session.Call<pb::OpenResponse>(pb::CREATE, request, cred, CallKind::kMutate));
  holder_ = core_.State(InodeId(made.attr().inode()));
  holder_->opens.Add();
  holder_->cred = cred;
  ApplyAttr(*holder_, core_.AttrOf(made.attr(), since));
  co_return Status();
}

}  // namespace shoal::client
