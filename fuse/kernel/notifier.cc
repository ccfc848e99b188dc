#include "fuse/kernel/notifier.h"

#include <linux/fuse.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <thread>

#include "common/os/system_calls.h"
#include "fuse/proc/own_threads.h"

namespace shoal::fuse {
namespace {

constexpr uint32_t kExpireOnly = 1;  // FUSE_EXPIRE_ONLY, protocol 7.38

// Returns 0, or the error number.
int Send(int fd, int code, const void* body, size_t size) {
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof header + size);
  header.error = code;
  iovec parts[] = {{&header, sizeof header}, {const_cast<void*>(body), size}};
  return writev(fd, parts, size ? 2 : 1) >= 0 ? 0 : errno;
}

// Invalidates an inode's cached attributes, and its pages in the range unless `offset` is -1. Returns false if the
// kernel does not know the inode.
bool SendInode(int fd, uint64_t node, int64_t offset, int64_t length) {
  const fuse_notify_inval_inode_out body{node, offset, length};
  return Send(fd, FUSE_NOTIFY_INVAL_INODE, &body, sizeof body) != ENOENT;
}

bool SendName(int fd, uint64_t directory, const std::string& name, uint32_t flags) {
  const fuse_notify_inval_entry_out entry{directory, static_cast<uint32_t>(name.size()), flags};
  std::string body(reinterpret_cast<const char*>(&entry), sizeof entry);
  body.append(name).push_back('\0');
  return Send(fd, FUSE_NOTIFY_INVAL_ENTRY, body.data(), body.size()) != ENOENT;
}

// Raises the kernel's size of a file. Only FUSE_NOTIFY_STORE can do that, so this stores the file's last byte: the
// kernel first raises the size, then copies the byte into its page cache (fuse_notify_store in Linux's fs/fuse/dev.c).
// The cached page may have newer data, so the byte is passed in unreadable memory. The copy then fails, but the new
// size stays.
void SendSize(int fd, uint64_t node, uint64_t size) {
  static void* const unreadable = mmap(nullptr, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (unreadable == MAP_FAILED) return;
  fuse_notify_store_out body{.nodeid = node, .offset = size - 1, .size = 1, .padding = 0};
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof header + sizeof body + 1);
  header.error = FUSE_NOTIFY_STORE;
  const iovec parts[] = {{&header, sizeof header}, {&body, sizeof body}, {unreadable, 1}};
  static_cast<void>(!writev(fd, parts, 3));
}

}  // namespace

bool AreDone(const Notifications& sent) { return std::ranges::all_of(sent, &Notification::done); }

std::unique_ptr<EventLoop::Timer> WakeAfter(EventLoop& loop, Duration time, WaitList& waiting, bool* late) {
  return loop.RunAfter(time, [&waiting, late] {
    *late = true;
    waiting.WakeAll();
  });
}

void RunWithoutDescriptors(const std::function<void()>& work) {
  std::thread([&work] {
    CloseFromInThread(STDERR_FILENO + 1);
    work();
  }).join();
}

Notifier::~Notifier() {
  *alive_ = false;
  threads_.reset();
}

bool Notifier::DropAttributes(uint64_t node) const { return SendInode(fd_, node, -1, 0); }

bool Notifier::SendMarker(uint64_t node, uint64_t number) const {
  const fuse_notify_retrieve_out body{.notify_unique = number, .nodeid = node, .offset = 0, .size = 0, .padding = 0};
  return Send(fd_, FUSE_NOTIFY_RETRIEVE, &body, sizeof body) == 0;
}

NotificationPtr Notifier::DropPages(uint64_t node, int64_t offset, int64_t length) {
  return Enqueue([this, node, offset, length] { return SendInode(fd_, node, offset, length); });
}

NotificationPtr Notifier::DropName(uint64_t directory, std::string name) {
  return Enqueue([this, directory, name = std::move(name)] { return SendName(fd_, directory, name, 0); });
}

NotificationPtr Notifier::ExpireNames(std::vector<uint64_t> directories, std::vector<std::string> names) {
  return Enqueue([this, directories = std::move(directories), names = std::move(names)] {
    bool known = true;
    for (uint64_t directory : directories) {
      for (const std::string& name : names) known &= SendName(fd_, directory, name, kExpireOnly);
    }
    return known;
  });
}

// The kernel locks the inode before it checks that it is a directory (fuse_reverse_inval_entry in Linux's
// fs/fuse/dir.c), and "/" matches no entry.
NotificationPtr Notifier::Barrier(std::vector<uint64_t> nodes) { return ExpireNames(std::move(nodes), {"/"}); }

NotificationPtr Notifier::Extend(uint64_t node, uint64_t size) {
  return Run([this, node, size] { SendSize(fd_, node, size); });
}

NotificationPtr Notifier::Run(std::function<void()> work) {
  return Enqueue([work = std::move(work)] {
    work();
    return true;
  });
}

bool Notifier::Sleeps(const NotificationPtr& sent) {
  const Job& job = static_cast<const Job&>(*sent);
  const uint32_t thread = job.thread;
  return thread != 0 && IsBlocked(thread) && job.thread == thread;
}

Task<void> Notifier::Await(NotificationPtr sent) {
  while (!sent->done) co_await changed_.Wait();
}

Task<void> Notifier::Await(const Notifications& sent, Duration limit) {
  if (AreDone(sent)) co_return;
  bool late = false;
  const auto timer = WakeAfter(loop_, limit, changed_, &late);
  while (!AreDone(sent) && !late) co_await changed_.Wait();
}

NotificationPtr Notifier::Enqueue(std::function<bool()> send) {
  auto job = std::make_shared<Job>();
  job->send = std::move(send);
  ++unfinished_;
  if (!threads_) threads_.emplace("notify", kMaxThreads);
  threads_->Push([this, job] { SendOnThread(job); });
  return job;
}

void Notifier::SendOnThread(std::shared_ptr<Job> job) {
  // Skip the job if the Notifier is being destroyed, so that the destructor waits only for jobs that have begun.
  if (!*alive_) return;
  job->thread = static_cast<uint32_t>(syscall(SYS_gettid));
  job->known = job->send();
  job->thread = 0;
  loop_.Post([this, alive = alive_, job = std::move(job)] {
    job->done = true;
    if (!*alive) return;
    --unfinished_;
    changed_.WakeAll();
  });
}

}  // namespace shoal::fuse
