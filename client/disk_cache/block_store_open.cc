// Opening and closing a BlockStore, and reporting the faults of its disk.
#include <fmt/format.h>

#include <algorithm>

#include "client/disk_cache/block_store.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {

constexpr size_t kCacheReaders = 8;
constexpr Duration kOpenTimeout = 2s;  // a mount that was just unmounted may hold the directory's lock this long
constexpr Duration kLoadTimeout = 2s;
constexpr Duration kCloseTimeout = 1s;
constexpr Duration kLockAgain = 20ms, kOpenAgain = 1s;
constexpr Duration kWarnAgain = 60s;

// Returns whether opening failed because another process holds the directory's lock, which it may soon release.
bool IsLocked(const Status& opened) {
  return !opened && (opened.error().code == ErrorCode::kBusy || opened.error().code == ErrorCode::kNotReady);
}

}  // namespace

BlockStore::BlockStore(EventLoop& loop, std::string path, uint64_t size, Metrics& m)
    : loop_(loop),
      path_(std::move(path)),
      size_(size),
      opening_(loop),
      index_(size, [this](uint32_t segment) { return by_id_.contains(segment); }),
      stored_bytes_(m.counter("shoal_client_cache_stored_bytes_total", "Bytes written to the disk cache")),
      evicted_bytes_(m.counter("shoal_client_cache_evicted_bytes_total", "Bytes of segments removed from it")),
      mismatches_(m.counter("shoal_client_cache_mismatched_blocks_total", "Cached blocks found outdated or damaged")),
      faults_(m.counter("shoal_client_cache_faults_total", "Times that the cache's disk failed, was slow or was full")),
      used_bytes_(m.gauge("shoal_client_cache_used_bytes", "Bytes that the cache takes on its disk")),
      healthy_(m.gauge("shoal_client_cache_healthy", "1 if the cache's disk has worked since its last fault")),
      readers_(loop, kCacheReaders),
      writer_(loop, 1) {
  m.gauge("shoal_client_cache_size_bytes", "Bytes that the cache may take on its disk").Set(static_cast<int64_t>(size));
}

Task<Status> BlockStore::Open(std::string cluster) {
  OpenInBackground(std::move(cluster));
  const auto alarm = loop_.RunAfter(kOpenTimeout, [this] { opening_.WakeAll(); });
  while (!directory_ && (opened_ || IsLocked(opened_)) && Now() < began_ + kOpenTimeout) co_await opening_.Wait();
  if (directory_) co_return Status();
  const Error why = opened_ ? Error{ErrorCode::kNotReady, "its disk does not answer"} : opened_.error();
  if (why.code == ErrorCode::kBusy || why.code == ErrorCode::kInvalidArgument) co_return Fail(why);
  if (why.code == ErrorCode::kNotReady) Fault("is not used: " + why.message, 0s);
  co_return Status();
}

void BlockStore::OpenInBackground(std::string cluster) {
  cluster_ = std::move(cluster);
  began_ = Now();
  TryToOpen();
}

void BlockStore::TryToOpen() {
  const auto done = [this](Result<std::shared_ptr<CacheDirectory>> directory) {
    opening_.WakeAll();
    if (!directory) {
      opened_ = Fail(directory.error());
      const bool soon = IsLocked(opened_) && Now() < began_ + 2 * kOpenTimeout;
      if (!soon) Fault("is not used: " + opened_.error().message, 0s);
      retry_ = loop_.RunAfter(soon ? kLockAgain : kOpenAgain, [this] { TryToOpen(); });
      return;
    }
    opened_ = {};
    directory_ = std::move(*directory);
    Works();
    if (const uint64_t capacity = directory_->capacity(); capacity > 0 && capacity < size_) {
      trouble_ = fmt::format("the cache in {} can't reach its size: its disk has only {} MiB", path_, capacity >> 20);
      trouble_until_ = Now() + kOpenTimeout;
    }
    Load(0);
  };
  writer_.Run([path = path_, cluster = cluster_] { return CacheDirectory::Open(path, cluster); }, done);
}

// Loads the index of segment file number `next`, then of the rest: one per job, so the loop is never busy for long.
void BlockStore::Load(size_t next) {
  if (next < directory_->segments().size()) {
    const SegmentFile file{directory_, directory_->segments()[next]};
    return writer_.Run([file] { return file.Load(); },
                       [this, next, name = file.name](Result<SegmentFile::Contents> contents) {
                         AddLoaded(name, std::move(contents));
                         Load(next + 1);
                       });
  }
  segments_.sort([](const Segment& a, const Segment& b) { return a.used_ns < b.used_ns; });
  while (used_ > size_) Evict(segments_.front());
  loaded_ = true;
  opening_.WakeAll();
  LogInfo("the cache in {} holds {} MiB, and may take {} MiB", path_, used_ >> 20, size_ >> 20);
}

void BlockStore::AddLoaded(uint64_t name, Result<SegmentFile::Contents> contents) {
  if (!contents) Fault("has lost a segment: " + contents.error().message, 0s);
  if (!contents || contents->extents.empty()) return Remove(name);
  Segment& segment = AddSegment(name, std::clamp<int64_t>(contents->used_ns, 0, WallClock()));
  Resize(segment, static_cast<int64_t>(contents->bytes));
  segment.extents = static_cast<uint32_t>(contents->extents.size());
  extents_ += segment.extents;
  const uint32_t id = segment.id;
  for (CachedExtent& extent : contents->extents) {
    extent.segment = id;
    AddToIndex(extent);
  }
}

Task<void> BlockStore::Loaded(bool patient) {
  while (!loaded_ && (opened_ || IsLocked(opened_))) {
    const Duration left =
        patient && directory_ ? kWriteTimeout - writer_.Silence() : Duration(began_ + kLoadTimeout - Now());
    if (left <= 0s) break;
    const auto alarm = loop_.RunAfter(left, [this] { opening_.WakeAll(); });
    co_await opening_.Wait();
  }
}

// Forgets all cached blocks and opens the cache directory again. Called when somebody has removed the directory.
void BlockStore::Reopen() {
  DropAll();
  directory_->Unlock();
  directory_ = nullptr;
  loaded_ = false;
  TryToOpen();
}

Task<void> BlockStore::Close() {
  if (loaded_) (void)co_await writer_.Drain(kCloseTimeout, 3 * kCloseTimeout);
  retry_.reset();
  readers_.Stop();
  writer_.Stop();
  if (directory_) directory_->Unlock();
  directory_ = nullptr;
  loaded_ = false;
  opened_ = Fail(ErrorCode::kCancelled);
  opening_.WakeAll();
}

void BlockStore::Fault(std::string_view what, Duration lasts) {
  faults_.Add();
  healthy_.Set(0);
  trouble_ = fmt::format("the cache in {} {}", path_, what);
  trouble_until_ = Now() + lasts;
  if (Now() < next_warning_) return;
  next_warning_ = Now() + kWarnAgain;
  warned_ = true;
  LogWarning("{}", trouble_);
}

void BlockStore::Works() {
  if (!Trouble().empty()) return;
  healthy_.Set(1);
  if (std::exchange(warned_, false)) LogInfo("the cache in {} works again", path_);
}

std::string BlockStore::Trouble() const {
  if (writer_.Silence() >= kWriteTimeout) return "the cache in " + path_ + " stores nothing: its disk does not answer";
  return IsReadable() && Now() >= trouble_until_ ? "" : trouble_;
}

}  // namespace shoal::client
