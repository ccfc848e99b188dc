#include "fuse/kernel/sync_device.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fuse.h>
#include <linux/loop.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include <cerrno>
#include <future>
#include <thread>
#include <vector>

#include "common/os/system_calls.h"
#include "fuse/mounting/attach.h"

namespace shoal::fuse {
namespace {

// The serving thread's descriptor numbers for /dev/fuse (kFileFuse) and for the socket to the SyncDevice (kFileOwner).
constexpr int kFileFuse = 0, kFileOwner = 1;
constexpr int kLoopTries = 20;  // attempts to attach a free loop device, which another process may take first

// Distance in bytes between the device's two pages that get dirtied, so that they never share a large folio.
constexpr off_t kPagesApart = 8 << 20;

uint32_t PageBytes() { return static_cast<uint32_t>(sysconf(_SC_PAGESIZE)); }

// Answers a FUSE request for the loop device's file. This thread has a private descriptor table, so it makes raw system
// calls: TSan assumes one table per process.
void AnswerForFile(const fuse_in_header& in, int error, const void* body = nullptr, size_t size = 0) {
  fuse_out_header out{.len = static_cast<uint32_t>(sizeof out + size), .error = -error, .unique = in.unique};
  const iovec parts[] = {{&out, sizeof out}, {const_cast<void*>(body), size}};
  syscall(SYS_writev, kFileFuse, parts, size ? 2 : 1);
}

template <typename Body>
void AnswerForFile(const fuse_in_header& in, const Body& body) {
  AnswerForFile(in, 0, &body, sizeof body);
}

void ServeFileRequest(const fuse_in_header& in) {
  switch (in.opcode) {
    case FUSE_INIT: {
      fuse_init_out init{};
      init.major = FUSE_KERNEL_VERSION;
      init.minor = FUSE_KERNEL_MINOR_VERSION;
      init.max_write = PageBytes();
      return AnswerForFile(in, init);
    }
    case FUSE_GETATTR: {
      fuse_attr_out file{};
      file.attr_valid = INT32_MAX;
      file.attr.ino = file.attr.nlink = 1;
      file.attr.mode = S_IFREG | 0600;
      file.attr.size = kPagesApart + PageBytes();
      return AnswerForFile(in, file);
    }
    case FUSE_OPEN: {
      fuse_open_out opened{};
      opened.open_flags = FOPEN_DIRECT_IO;
      return AnswerForFile(in, opened);
    }
    case FUSE_READ: {
      const std::vector<char> zeros(reinterpret_cast<const fuse_read_in*>(&in + 1)->size);
      return AnswerForFile(in, 0, zeros.data(), zeros.size());
    }
    case FUSE_WRITE: {
      char byte = 0;
      const auto& write = *reinterpret_cast<const fuse_write_in*>(&in + 1);
      // Report the write to the SyncDevice, and wait until EndWrite is called. A large folio arrives as several writes,
      // so report only the write of its first page.
      const bool counts = write.offset % kPagesApart == 0 && syscall(SYS_write, kFileOwner, &byte, 1) == 1;
      while (counts && syscall(SYS_read, kFileOwner, &byte, 1) < 0 && errno == EINTR) {
      }
      return AnswerForFile(in, fuse_write_out{.size = write.size, .padding = 0});
    }
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT: return;
    default: return AnswerForFile(in, ENOSYS);
  }
}

// Serves the FUSE file that backs the loop device. The thread takes a private descriptor table to avoid a deadlock when
// the process is killed: closing the loop device waits for its pending write, which then ends only when /dev/fuse is
// closed. With its own table, this thread closes /dev/fuse independently as it dies.
void ServeFile(int fuse, int owner, std::promise<int> started) {
  prctl(PR_SET_NAME, "sync-device");
  if (unshare(CLONE_FILES) != 0) return started.set_value(errno);
  syscall(SYS_dup3, fuse, kFileFuse, 0);
  syscall(SYS_dup3, owner, kFileOwner, 0);
  CloseFrom(kFileOwner + 1);
  started.set_value(0);
  std::vector<uint64_t> request((FUSE_MIN_READ_BUFFER + PageBytes()) / sizeof(uint64_t));
  for (;;) {
    if (syscall(SYS_read, kFileFuse, request.data(), request.size() * sizeof(uint64_t)) > 0)
      ServeFileRequest(*reinterpret_cast<const fuse_in_header*>(request.data()));
    else if (errno != EINTR && errno != ENOENT) return;
  }
}

Result<Descriptor> MountServedFile(int owner) {
  const Descriptor fuse(open("/dev/fuse", O_RDWR | O_CLOEXEC));
  if (!fuse) return Fail(ErrnoError(errno, "/dev/fuse"));
  TRY_ASSIGN(Descriptor mount, MountFuse(fuse.get(), {{"source", "shoal-sync"}, {"rootmode", "100000"}}, 0));
  std::promise<int> started;
  std::future<int> outcome = started.get_future();
  // The thread ends when the file's last user closes it.
  std::thread(ServeFile, fuse.get(), owner, std::move(started)).detach();
  if (const int error = outcome.get()) return Fail(ErrnoError(error, "unshare"));
  return mount;
}

Result<Descriptor> AttachLoop(const Descriptor& control, const Descriptor& file) {
  loop_config config{};
  config.fd = static_cast<uint32_t>(file.get());
  config.info.lo_flags = LO_FLAGS_AUTOCLEAR;
  std::string_view("shoal-sync").copy(reinterpret_cast<char*>(config.info.lo_file_name), LO_NAME_SIZE);
  for (int tries = 1;; ++tries) {
    const int number = ioctl(control.get(), LOOP_CTL_GET_FREE);
    if (number < 0) return Fail(ErrnoError(errno, "a free loop device"));
    const std::string path = fmt::format("/dev/loop{}", number);
    Descriptor device(open(path.c_str(), O_RDWR | O_CLOEXEC));
    if (device && ioctl(device.get(), LOOP_CONFIGURE, &config) == 0) return device;
    if ((errno != EBUSY && errno != ENXIO) || tries == kLoopTries) return Fail(ErrnoError(errno, path));
  }
}

}  // namespace

Result<std::unique_ptr<SyncDevice>> SyncDevice::Make() {
  const Descriptor control(open("/dev/loop-control", O_RDWR | O_CLOEXEC));
  if (!control) return Fail(ErrnoError(errno, "/dev/loop-control"));
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return Fail(ErrnoError(errno, "socketpair"));
  auto made = std::make_unique<SyncDevice>(Descriptor(ends[0]), Descriptor(ends[1]));
  TRY_ASSIGN(const Descriptor mount, MountServedFile(ends[1]));
  const Descriptor file(open(fmt::format("/proc/self/fd/{}", mount.get()).c_str(), O_RDWR | O_CLOEXEC));
  struct stat st {};
  if (!file || fstat(file.get(), &st) != 0)  // fstat makes the kernel cache the size, which the loop device takes over
    return Fail(ErrnoError(errno, "the file of the loop device"));
  TRY_ASSIGN(made->device_, AttachLoop(control, file));
  for (size_t i = 0; i < made->pages_.size(); ++i) {
    void* page =
        mmap(nullptr, PageBytes(), PROT_READ, MAP_SHARED, made->device_.get(), static_cast<off_t>(i) * kPagesApart);
    if (page == MAP_FAILED) return Fail(ErrnoError(errno, "mapping the loop device"));
    made->pages_[i] = page;
    madvise(page, PageBytes(), MADV_RANDOM);
    madvise(page, PageBytes(), MADV_DONTFORK);
    if (syscall(SYS_mlock, page, PageBytes()) != 0) return Fail(ErrnoError(errno, "locking a page of the loop device"));
  }
  return made;
}

SyncDevice::~SyncDevice() {
  shutdown(here_.get(), SHUT_WR);  // from now on, writes to the device complete without waiting for EndWrite
  for (void* page : pages_) {
    if (page) munmap(page, PageBytes());
  }
}

Status SyncDevice::Dirty() {
  const std::vector<char> page(PageBytes());
  const off_t offset = static_cast<off_t>(turn_ % pages_.size()) * kPagesApart;
  const auto write = [&] { return pwrite(device_.get(), page.data(), page.size(), offset) > 0; };
  // If the write fails, clear the read-only flag: `blockdev --setro` persists from the device's previous user.
  const int read_only = 0;
  if (!write() && (ioctl(device_.get(), BLKROSET, &read_only) != 0 || !write()))
    return Fail(ErrnoError(errno, "writing to the loop device"));
  ++turn_;
  return {};
}

bool SyncDevice::TakeWrite() {
  char byte = 0;
  return recv(here_.get(), &byte, 1, MSG_DONTWAIT) == 1;
}

void SyncDevice::EndWrite() { send(here_.get(), "", 1, MSG_NOSIGNAL); }

}  // namespace shoal::fuse
