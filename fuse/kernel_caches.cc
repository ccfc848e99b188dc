#include "fuse/kernel_caches.h"

#include <linux/fuse.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "common/base/fault_point.h"
#include "fuse/convert.h"
#include "fuse/mount_fs.h"

namespace shoal::fuse {
namespace {

constexpr int kNotifyIncEpoch = 8;  // newer than the headers that Debian 12 compiles with
constexpr size_t kMaxThreads = 256;
constexpr Duration kLocked = 5ms;   // pages that are not dropped by then are locked by a write that waits itself
constexpr Duration kUnlocked = 1s;  // pages that nothing has locked for long are dropped by then
constexpr Duration kAskAgain = 1ms;
constexpr uint32_t kExpireOnly = 1;           // FUSE_EXPIRE_ONLY, protocol 7.38
constexpr Duration kGivenUp = 10s;            // so long nobody waits for a processor
const int64_t kPage = sysconf(_SC_PAGESIZE);  // up to 64 KiB on arm64

constexpr Duration kGivenUpInexact = 200ms;  // the same where it is likelier that a crash has spoilt the count

// False: the kernel does not know the inode.
bool Send(int fd, int code, const void* body, size_t size) {
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof header + size);
  header.error = code;
  iovec parts[] = {{&header, sizeof header}, {const_cast<void*>(body), size}};
  return writev(fd, parts, size ? 2 : 1) >= 0 || errno != ENOENT;
}

bool SendOldAttributes(int fd, uint64_t node) {
  const fuse_notify_inval_inode_out body{node, -1, 0};  // no pages: waits for nothing
  return Send(fd, FUSE_NOTIFY_INVAL_INODE, &body, sizeof body);
}

// FUSE_NOTIFY_STORE of a file's last byte: the kernel takes the size that this means, then copies the byte into its
// page cache (fuse_notify_store in Linux's fs/fuse/dev.c). The page may have newer ones, so the byte is one that can't
// be read: the copy fails, and the size stays. No other notification tells a size.
void SendSize(int fd, uint64_t node, uint64_t size) {
  static void* const unreadable = mmap(nullptr, kPage, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (unreadable == MAP_FAILED) return;
  fuse_notify_store_out body{.nodeid = node, .offset = size - 1, .size = 1, .padding = 0};
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof header + sizeof body + 1);
  header.error = FUSE_NOTIFY_STORE;
  const iovec parts[] = {{&header, sizeof header}, {&body, sizeof body}, {unreadable, 1}};
  static_cast<void>(!writev(fd, parts, 3));
}

}  // namespace

bool KernelCaches::AreDone(const std::vector<CallPtr>& calls) {
  return std::ranges::all_of(calls, [](const CallPtr& call) { return call->done; });
}

KernelCaches::KernelCaches(MountFs& fs)
    : fs_(fs),
      paged_(fs.ledger(), RecordKind::kPaged),
      cached_(fs.ledger()),
      answered_(fs.loop(), cached_),
      dead_(fs.ledger(), RecordKind::kDead),
      changed_(fs.loop()),
      alive_(std::make_shared<bool>(true)) {}

KernelCaches::~KernelCaches() { Stop(); }

void KernelCaches::Start(int fd, KernelTraits kernel) {
  fd_ = fd;
  kernel_ = kernel;
  const MountOptions& options = fs_.options();
  const double seconds = CacheSeconds(std::max(options.entry_timeout_seconds, options.negative_timeout_seconds));
  longest_name_ = std::chrono::ceil<Duration>(std::chrono::duration<double>(seconds));
  names_ = seconds > 0;
}

void KernelCaches::Inherit() {
  InheritNames();
  InheritPlaces();
}

void KernelCaches::DoubtName(uint64_t directory, const std::string& name) {
  DropAttributes(fs_.InodeOf(directory));
  if (!std::exchange(doubted_links_, true)) {  // nobody knows any more which inode had the name
    Call all;
    all.work = [fd = fd_, nodes = fs_.nodes().AllTold()] {
      for (uint64_t node : nodes) SendOldAttributes(fd, node);
    };
    doubts_.push_back(Begin(std::move(all)));
  }
  if (!names_) return;
  cached_.Insert(fs_.InodeOf(directory), name);
  Call call;
  call.nodes = {directory};
  call.names = {name};
  doubts_.push_back(Begin(std::move(call)));
}

void KernelCaches::DoubtContent(uint64_t node) {
  DropAttributes(fs_.InodeOf(node));
  doubts_.push_back(BeginPages(node, 0, 0));
}

Task<void> KernelCaches::SettleDoubts() {
  const std::vector<CallPtr> calls = doubts_;
  co_await WaitFor(calls, kNamesLocked);  // who asks may hold the directory's lock
  std::erase_if(doubts_, [](const CallPtr& call) { return call->done; });
}

void KernelCaches::Stop() {
  *alive_ = false;
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
  }
  work_.notify_all();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
}

Task<void> KernelCaches::Drop(InodeId inode, bool directory) {
  if (fd_ < 0 || LEFT_OUT("mount:drop")) co_return;
  const SteadyTime begin = std::chrono::steady_clock::now();
  const Duration patience = fs_.nodes().IsExact(fs_.NodeOf(inode)) ? kGivenUp : kGivenUpInexact;
  if (directory) co_await ExpireNames(inode);
  else fs_.ends().Dropped(inode);
  // Who has asked for an inode that was new to the kernel may not have run since the answer: he would cache now what is
  // dropped here.
  for (;;) {
    bool dropped = false;
    if (directory) {
      dropped = DropAttributes(inode);
    } else {
      dropped = co_await DropPages(inode);
    }
    if (dropped || !*alive_ || std::chrono::steady_clock::now() - begin > patience) break;
    co_await fs_.loop().Sleep(kAskAgain);
  }
  if (directory && *alive_ && (inode == fs_.root() || fs_.nodes().Knows(inode))) fs_.working_dirs().Recalled();
}

bool KernelCaches::DropAttributes(InodeId directory) {
  bool dropped = true;
  for (uint64_t node : fs_.NodesOf(directory)) {
    dropped &= SendOldAttributes(fd_, node) || !fs_.nodes().IsTold(node);
  }
  return dropped;
}

void KernelCaches::Exposed(const client::Attr& last) {
  if (S_ISREG(last.mode)) fs_.ends().Exposed(last.inode);
  if (fs_.nodes().Knows(last.inode)) fs_.removed().MayBeLost(last, WallNanoseconds());
}

void KernelCaches::SendNewEpoch() const { Send(fd_, kNotifyIncEpoch, nullptr, 0); }

Task<void> KernelCaches::OnThread(std::function<void()> work) {
  Call what;
  what.work = std::move(work);
  const CallPtr call = Begin(std::move(what));
  while (!call->done && *alive_) co_await changed_.Wait();
}

KernelCaches::CallPtr KernelCaches::BeginPages(uint64_t node, int64_t offset, int64_t length) {
  Call call;
  call.node = node;
  call.offset = offset;
  call.length = length;
  return Begin(std::move(call));
}

// The write that waits for this has no pages locked, and no other write(2) to the file can have: they take turns. What
// else has some locked (reading, writing out) is answered by the loop meanwhile.
Task<void> KernelCaches::DropOverwritten(InodeId file, uint64_t offset, uint64_t length) {
  if (length == 0) co_return;  // would mean: to the end
  CallPtr call = BeginPages(fs_.NodeOf(file), static_cast<int64_t>(offset), static_cast<int64_t>(length));
  while (!call->done && *alive_) co_await changed_.Wait();
}

// The last of the pages may be locked until the write is answered. Then it was not read before, and will be.
Task<void> KernelCaches::DropMisplaced(InodeId file, uint64_t offset, uint64_t length) {
  if (length == 0) co_return;
  std::vector<CallPtr> calls, locked;
  BeginAround(file, {static_cast<int64_t>(offset + length - 1) / kPage}, &calls, &locked);
  co_await WaitFor(calls, kUnlocked);
  co_await WaitFor(locked, kLocked);
}

KernelCaches::CallPtr KernelCaches::BeginSize(InodeId file, uint64_t size) {
  Call call;
  call.node = fs_.NodeOf(file);
  call.size = size;
  return Begin(std::move(call));
}

void KernelCaches::Extend(InodeId file, uint64_t size) {
  if (fd_ >= 0 && size > 0) BeginSize(file, size);
}

Task<bool> KernelCaches::ExtendNow(InodeId file, uint64_t size) {
  const std::vector<CallPtr> calls = {BeginSize(file, size)};
  co_await WaitFor(calls, kLocked);
  co_return AreDone(calls);
}

std::unique_ptr<EventLoop::Timer> KernelCaches::WakeLater(bool* late) {
  return fs_.loop().RunAfter(kLocked, [this, late] {
    *late = true;
    changed_.WakeAll();
  });
}

KernelCaches::CallPtr KernelCaches::Begin(Call what) {
  auto call = std::make_shared<Call>(std::move(what));
  ++calls_;
  {
    std::lock_guard lock(mutex_);
    queue_.push_back(call);
    if (idle_ < queue_.size() && threads_.size() < kMaxThreads && !stop_) threads_.emplace_back([this] { Work(); });
  }
  work_.notify_one();
  return call;
}

void KernelCaches::Work() {
  std::unique_lock lock(mutex_);
  while (true) {
    ++idle_;
    work_.wait(lock, [this] { return stop_ || !queue_.empty(); });
    --idle_;
    if (stop_) return;
    CallPtr call = std::move(queue_.front());
    queue_.pop_front();
    lock.unlock();
    Notify(*call);
    fs_.loop().Post([this, alive = alive_, call] {
      call->done = true;
      if (!*alive) return;
      --calls_;
      changed_.WakeAll();
    });
    lock.lock();
  }
}

void KernelCaches::Notify(Call& call) const {
  auto send_name = [this](uint64_t node, const std::string& name, uint32_t flags) {
    fuse_notify_inval_entry_out entry{node, static_cast<uint32_t>(name.size()), flags};
    std::string body(reinterpret_cast<const char*>(&entry), sizeof entry);
    body.append(name).push_back('\0');
    return Send(fd_, FUSE_NOTIFY_INVAL_ENTRY, body.data(), body.size());
  };
  if (call.work) {
    call.work();
  } else if (!call.names.empty()) {
    for (uint64_t node : call.nodes) {
      for (const std::string& name : call.names) call.known &= send_name(node, name, kExpireOnly);
    }
  } else if (call.size > 0) {
    SendSize(fd_, call.node, call.size);
  } else if (call.name.empty()) {
    fuse_notify_inval_inode_out body{call.node, call.offset, call.length};
    call.known = Send(fd_, FUSE_NOTIFY_INVAL_INODE, &body, sizeof body);
  } else {
    send_name(call.node, call.name, 0);
  }
}

// A write(2) that fills only part of its last page keeps that locked until it is answered, and may be waiting for the
// very lease that another mount holds: then both would wait for ever. Such a page has nothing in it that can be read,
// so it is enough when all others are dropped. (One that had been read before is not locked, and dropped at once.)
Task<bool> KernelCaches::DropPages(InodeId inode) {
  std::vector<CallPtr> calls = {BeginPages(fs_.NodeOf(inode), 0, 0)}, locked;
  bool late = false;
  auto timer = WakeLater(&late);
  while (!AreDone(calls) && *alive_) {
    // While the kernel waits for the answer to a truncation it writes no pages out; and that may wait for the one who
    // wants this.
    if (late && fs_.engine().Truncates(inode)) co_return true;
    if (std::exchange(late, false) && !BeginAroundWaiting(inode, &calls, &locked)) timer = WakeLater(&late);
    co_await changed_.Wait();
  }
  co_await WaitFor(locked, kLocked);
  co_return std::ranges::all_of(calls, &Call::known) || !fs_.nodes().IsTold(fs_.NodeOf(inode));
}

Task<void> KernelCaches::WaitFor(Duration limit) {
  const auto timer = fs_.loop().RunAfter(limit, [this] { changed_.WakeAll(); });
  co_await changed_.Wait();
}

Task<void> KernelCaches::WaitFor(const std::vector<CallPtr>& calls, Duration limit) {
  if (AreDone(calls)) co_return;
  bool late = false;
  auto timer = fs_.loop().RunAfter(limit, [this, &late] {
    late = true;
    changed_.WakeAll();
  });
  while (!AreDone(calls) && !late && *alive_) co_await changed_.Wait();
}

// False: no write waits, so nothing is locked for long.
bool KernelCaches::BeginAroundWaiting(InodeId inode, std::vector<CallPtr>* calls, std::vector<CallPtr>* locked) {
  std::vector<int64_t> pages;
  for (auto [offset, length] : fs_.engine().WaitingWrites(inode)) {
    if (length == 0) continue;
    const auto begin = static_cast<int64_t>(offset), end = static_cast<int64_t>(offset + length),
               last = (end - 1) / kPage;
    if (end % kPage != 0 || begin > last * kPage) pages.push_back(last);
  }
  if (pages.empty()) return false;
  std::ranges::sort(pages);
  pages.erase(std::ranges::unique(pages).begin(), pages.end());
  BeginAround(inode, pages, calls, locked);
  return true;
}

void KernelCaches::BeginAround(InodeId inode, const std::vector<int64_t>& pages, std::vector<CallPtr>* calls,
                               std::vector<CallPtr>* locked) {
  calls->clear();
  int64_t next = 0;
  for (int64_t page : pages) {
    locked->push_back(BeginPages(fs_.NodeOf(inode), page * kPage, kPage));
    if (page > next) calls->push_back(BeginPages(fs_.NodeOf(inode), next * kPage, (page - next) * kPage));
    next = page + 1;
  }
  calls->push_back(BeginPages(fs_.NodeOf(inode), next * kPage, 0));
}

}  // namespace shoal::fuse
