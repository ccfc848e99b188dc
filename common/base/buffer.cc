#include "common/base/buffer.h"

#include <pthread.h>
#include <sys/mman.h>

#include <array>
#include <atomic>
#include <bit>
#include <cstdlib>
#include <mutex>

#include "common/base/result.h"

namespace shoal {
namespace {

constexpr size_t kPage = 4096, kHugePage = 2 << 20;
constexpr int kClasses = 11;                        // pages of 4 KiB << 0 ... 4 KiB << 10 (4 MiB)
constexpr size_t kMaxFreeBytes = size_t{96} << 20;  // kept for reuse over all classes

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr bool kPooled = false;  // so that the sanitizer sees each use after free
#else
constexpr bool kPooled = true;
#endif

// Freed blocks of each size class, for reuse: a fresh MiB costs 256 page faults.
struct Pool {
  std::mutex mutex;
  std::array<std::vector<void*>, kClasses> free;
  size_t free_bytes = 0;
};

// No other thread holds its lock while the process forks, so that a child can use buffers, too.
Pool& ThePool() {
  static Pool* pool = [] {
    pthread_atfork([] { ThePool().mutex.lock(); }, [] { ThePool().mutex.unlock(); }, [] { ThePool().mutex.unlock(); });
    return new Pool;
  }();
  return *pool;
}

int ClassOf(size_t size) {
  size_t pages = (size + kPage - 1) / kPage;
  return std::countr_zero(std::bit_ceil(pages));
}

// Blocks of half a huge page or more are mapped on huge pages, where the system has them. The kernel then pins a block
// for direct I/O in one step instead of 256, and the disk gets it as one segment.
bool IsMapped(int size_class) { return kPooled && size_class < kClasses && (kPage << size_class) >= kHugePage / 2; }

uint8_t* MapHugePages(size_t size) {
  void* mapped = mmap(nullptr, size + kHugePage, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  CHECK(mapped != MAP_FAILED);
  const size_t before = -reinterpret_cast<uintptr_t>(mapped) % kHugePage;
  uint8_t* aligned = static_cast<uint8_t*>(mapped) + before;
  if (before > 0) munmap(mapped, before);
  munmap(aligned + size, kHugePage - before);
  madvise(aligned, size, MADV_HUGEPAGE);
  return aligned;
}

void GivePages(void* memory, size_t size);

void* TakePages(size_t size) {
  int c = ClassOf(size);
  if (kPooled && c < kClasses) {
    Pool& pool = ThePool();
    std::lock_guard lock(pool.mutex);
    auto& list = pool.free[c];
    if (!list.empty()) {
      void* memory = list.back();
      list.pop_back();
      pool.free_bytes -= kPage << c;
      return memory;
    }
  }
  if (IsMapped(c)) {
    const size_t block = kPage << c;
    uint8_t* pages = MapHugePages(std::max(block, kHugePage));
    if (block < kHugePage) GivePages(pages + block, block);
    return pages;
  }
  void* memory = std::aligned_alloc(kPage, kPage << c);
  CHECK(memory != nullptr);
  return memory;
}

// When the pool is full, what is freed now takes the place of the class that has most: what is in use now counts, not
// what was kept first.
void GivePages(void* memory, size_t size) {
  int c = ClassOf(size);
  if (kPooled && c < kClasses) {
    Pool& pool = ThePool();
    std::lock_guard lock(pool.mutex);
    pool.free[c].push_back(memory);
    pool.free_bytes += kPage << c;
    if (pool.free_bytes <= kMaxFreeBytes) return;
    int most = 0;
    for (int i = 1; i < kClasses; ++i) {
      if (pool.free[i].size() << i > pool.free[most].size() << most) most = i;
    }
    memory = pool.free[most].back();
    pool.free[most].pop_back();
    pool.free_bytes -= kPage << most;
    c = most;
  }
  if (IsMapped(c)) munmap(memory, kPage << c);
  else std::free(memory);
}

}  // namespace

// Small blocks follow their header in one allocation; large ones are page-aligned and stand alone.
struct Buffer::Block {
  std::atomic<uint32_t> references{1};
  uint8_t* pages = nullptr;  // null: the bytes follow this header
  size_t size = 0;
  void (*release)(void*) = nullptr;  // of borrowed memory
  void* owner = nullptr;
};

Buffer Buffer::Borrow(std::span<uint8_t> memory, void (*release)(void* owner), void* owner) {
  void* header = std::malloc(sizeof(Block));
  CHECK(header != nullptr);
  Buffer b;
  b.block_ = new (header) Block{.release = release, .owner = owner};
  b.data_ = memory.data();
  b.size_ = memory.size();
  return b;
}

Buffer Buffer::Allocate(size_t size) {
  Buffer b;
  if (size == 0) return b;
  if (size < kPage) {
    void* memory = std::malloc(sizeof(Block) + size);
    CHECK(memory != nullptr);
    b.block_ = new (memory) Block;
    b.data_ = static_cast<uint8_t*>(memory) + sizeof(Block);
  } else {
    void* header = std::malloc(sizeof(Block));
    CHECK(header != nullptr);
    b.block_ = new (header) Block;
    b.block_->pages = static_cast<uint8_t*>(TakePages(size));
    b.data_ = b.block_->pages;
  }
  b.block_->size = size;
  b.size_ = size;
  return b;
}

Buffer Buffer::CopyOf(std::string_view bytes) {
  Buffer b = Allocate(bytes.size());
  if (!bytes.empty()) std::memcpy(b.data_, bytes.data(), bytes.size());
  return b;
}

Buffer Buffer::Zeros(size_t size) {
  Buffer b = Allocate(size);
  if (size) std::memset(b.data_, 0, size);
  return b;
}

Buffer::Buffer(const Buffer& other) : block_(other.block_), data_(other.data_), size_(other.size_) {
  if (block_) block_->references.fetch_add(1, std::memory_order_relaxed);
}

Buffer::~Buffer() {
  if (!block_ || block_->references.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
  if (block_->pages) GivePages(block_->pages, block_->size);
  if (block_->release) block_->release(block_->owner);
  block_->~Block();
  std::free(block_);
}

Buffer Buffer::Slice(size_t offset, size_t length) const {
  CHECK(offset <= size_ && length <= size_ - offset);
  Buffer part(*this);
  part.data_ += offset;
  part.size_ = length;
  return part;
}

bool Buffer::unique() const { return block_ && block_->references.load(std::memory_order_acquire) == 1; }

size_t PayloadSize(const Payload& payload) {
  size_t total = 0;
  for (const Buffer& part : payload) total += part.size();
  return total;
}

Buffer Flatten(const Payload& payload) {
  if (payload.size() == 1) return payload[0];
  Buffer all = Buffer::Allocate(PayloadSize(payload));
  size_t at = 0;
  for (const Buffer& part : payload) {
    if (part.empty()) continue;
    std::memcpy(all.mutable_data() + at, part.data(), part.size());
    at += part.size();
  }
  return all;
}

}  // namespace shoal
