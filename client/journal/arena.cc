#include "client/journal/arena.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <array>

#include "common/base/log.h"

namespace shoal::client {
namespace {

constexpr uint64_t kJournalMagic = 0x4c4e'4a4c'414f'4853;  // "SHOALJNL"
constexpr size_t kSegmentBytes = 64 << 20;
constexpr size_t kSegmentHeadBytes = 4096;
constexpr size_t kSegmentSlabs = (kSegmentBytes - kSegmentHeadBytes) / Arena::kSlabBytes;
constexpr int kPunchedAtOnce = 16;  // the most slabs whose pages one Tick frees; takes a few milliseconds

using Signature = std::array<uint64_t, 2>;
constexpr Signature kSignature{kJournalMagic, kJournalVersion};

struct SegmentHead {
  Signature signature;  // `signature` and `journal` are used only in the first segment
  JournalHead journal;
  std::array<Arena::SlabHead, kSegmentSlabs> slabs;
};
static_assert(sizeof(SegmentHead) <= kSegmentHeadBytes && Arena::kSlabBytes == 257 * 4096);

}  // namespace

Status Arena::Check(int fd) {
  Signature found{};
  if (pread(fd, &found, sizeof found, 0) < 0) return Fail(ErrnoError(errno, "reading the mount's journal"));
  if (found == Signature{} || found == kSignature) return {};
  if (found[0] != kJournalMagic) return Fail(ErrorCode::kNotSupported, "the mount's journal is damaged: mount again");
  return Fail(ErrorCode::kNotSupported,
              fmt::format("the mount's journal has version {}, and this program reads {}: unmount and mount again",
                          found[1], kJournalVersion));
}

Result<std::shared_ptr<Arena>> Arena::Open(int fd) {
  TRY(Check(fd));
  struct stat file {};
  auto arena = std::make_shared<Arena>(Descriptor(fcntl(fd, F_DUPFD_CLOEXEC, 0)));
  if (!arena->fd_ || fstat(fd, &file) != 0) return Fail(ErrnoError(errno, "opening the mount's journal"));
  while (arena->segments_.size() < static_cast<size_t>(file.st_size) / kSegmentBytes) {
    TRY(arena->MapNext());
  }
  if (const Status grown = arena->segments_.empty() ? arena->Grow() : Status(); !grown) {
    LogWarning("{}; until then the mount can neither be upgraded nor survive a crash", grown.error().message);
    void* own = mmap(nullptr, kSegmentBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (own == MAP_FAILED) return Fail(grown.error());
    arena->segments_.push_back(static_cast<uint8_t*>(own));
    arena->fd_ = Descriptor();
  } else if (pwrite(fd, &kSignature, sizeof kSignature, 0) < 0) {
    return Fail(ErrnoError(errno, "writing the mount's journal"));
  }
  arena->head_ = &reinterpret_cast<SegmentHead*>(arena->segments_.front())->journal;
  return arena;
}

Arena::~Arena() {
  for (uint8_t* segment : segments_) munmap(segment, kSegmentBytes);
}

Status Arena::Grow() {
  const size_t size = (segments_.size() + 1) * kSegmentBytes;
  if (rlimit limit{}; getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < size)  // SIGXFSZ would end the process
    return Fail(ErrorCode::kFileTooBig, "the mount's journal is larger than 'ulimit -f' allows: raise that");
  if (ftruncate(fd_.get(), static_cast<off_t>(size)) != 0)
    return Fail(ErrnoError(errno, "extending the mount's journal"));
  return MapNext();
}

Status Arena::MapNext() {
  const size_t start = segments_.size() * kSegmentBytes;
  void* mapped = mmap(nullptr, kSegmentBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd_.get(), static_cast<off_t>(start));
  if (mapped == MAP_FAILED) return Fail(ErrnoError(errno, "mapping the mount's journal"));
  // Exclude the mapping from core dumps: dumping it would allocate memory for all holes of the sparse file.
  madvise(mapped, kSegmentBytes, MADV_DONTDUMP);
  segments_.push_back(static_cast<uint8_t*>(mapped));
  for (size_t i = 0; i < kSegmentSlabs; ++i) {
    const size_t at = kSegmentHeadBytes + i * kSlabBytes;
    Slab& slab = slabs_.emplace_back();
    slab.head = &static_cast<SegmentHead*>(mapped)->slabs[i];
    slab.bytes = segments_.back() + at;
    slab.position = start + at;
  }
  return {};
}

std::vector<Arena::Slab*> Arena::All() {
  const MutexLock lock(mutex_);
  std::vector<Slab*> all;
  for (Slab& slab : slabs_) all.push_back(&slab);
  return all;
}

Arena::Slab* Arena::Take(bool warm) {
  const MutexLock lock(mutex_);
  if (warm_.empty() && cold_.empty()) {
    if (!fd_ || !Grow()) return nullptr;
    for (size_t i = 1; i <= kSegmentSlabs; ++i) cold_.push_back(&slabs_[slabs_.size() - i]);
  }
  Slab* slab = nullptr;
  if (warm && !warm_.empty()) {
    slab = warm_.back();
    warm_.pop_back();
  } else if (!cold_.empty()) {
    slab = cold_.back();
    cold_.pop_back();
  } else {
    slab = warm_.front();
    warm_.pop_front();
  }
  slab->idle = 0;
  return slab;
}

void Arena::Give(Slab* slab) {
  const MutexLock lock(mutex_);
  if (slab->idle < kIdleTicks) warm_.push_back(slab);
  else warm_.push_front(slab);
}

Buffer Arena::Lend(Slab* slab) {
  slab->lender = shared_from_this();
  auto give = [](void* owner) {
    auto* lent = static_cast<Slab*>(owner);
    const std::shared_ptr<Arena> arena = std::move(lent->lender);
    arena->Give(lent);
  };
  return Buffer::Borrow({slab->bytes, kSlabBytes}, give, slab);
}

uint64_t Arena::PositionOf(const uint8_t* bytes) {
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < segments_.size(); ++i) {
    const uintptr_t at = reinterpret_cast<uintptr_t>(bytes) - reinterpret_cast<uintptr_t>(segments_[i]);
    if (at < kSegmentBytes) return i * kSegmentBytes + at;
  }
  return 0;
}

Arena::Slab* Arena::SlabAt(const uint8_t* bytes) {
  const uint64_t position = PositionOf(bytes);
  const size_t index = position / kSegmentBytes * kSegmentSlabs + position % kSegmentBytes / kSlabBytes;
  const MutexLock lock(mutex_);
  return index < slabs_.size() && slabs_[index].bytes == bytes ? &slabs_[index] : nullptr;
}

void Arena::Tick() {
  const MutexLock lock(mutex_);
  for (Slab* slab : warm_) ++slab->idle;
  for (int i = 0; fd_ && i < kPunchedAtOnce && !warm_.empty() && warm_.front()->idle >= kIdleTicks; ++i) {
    const auto start = static_cast<off_t>(warm_.front()->position);
    if (fallocate(fd_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, start, kSlabBytes) != 0) return;
    warm_.front()->touched = 0;
    cold_.push_back(warm_.front());
    warm_.pop_front();
  }
}

void Arena::Detach() {
  const MutexLock lock(mutex_);
  for (size_t i = 0; fd_ && i < segments_.size(); ++i) {
    CHECK(mmap(segments_[i], kSegmentBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, fd_.get(),
               static_cast<off_t>(i * kSegmentBytes)) != MAP_FAILED);
  }
  fd_ = Descriptor();
}

}  // namespace shoal::client
