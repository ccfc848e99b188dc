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
#include <sys/sysmacros.h>
#include <sys/uio.h>

#include <atomic>
#include <cerrno>
#include <future>
#include <optional>
#include <thread>

#include "common/os/system_calls.h"
#include "fuse/mounting/attach.h"

namespace shoal::fuse {
namespace {

// The serving thread's descriptor numbers for /dev/fuse, for the socket to the SyncDevice, and for the mount namespace.
constexpr int kFileFuse = 0, kFileOwner = 1, kFileNamespace = 2;
constexpr size_t kKeptFuse = 0, kKeptMemory = 1, kKeptDevice = 2;
constexpr int kLoopTries = 20;  // attempts to attach a free loop device, which another process may take first

// Distance in bytes between the device's pages that get dirtied, so that they never share a large folio. None lies at
// either end of the device, where udev looks for a file system.
constexpr off_t kPagesApart = 8 << 20;
constexpr int kPairsOfPages = 4;

uint32_t PageBytes() { return static_cast<uint32_t>(sysconf(_SC_PAGESIZE)); }

// The start of a FUSE request, which is all that is needed to answer it.
struct FileRequest {
  fuse_in_header in;
  fuse_write_in write;  // a READ has its size in the same place
};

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

void ServeFileRequest(const FileRequest& request) {
  const fuse_in_header& in = request.in;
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
      file.attr.size = (2 * kPairsOfPages + 1) * kPagesApart;
      return AnswerForFile(in, file);
    }
    case FUSE_OPEN: {
      fuse_open_out opened{};
      opened.open_flags = FOPEN_DIRECT_IO;
      return AnswerForFile(in, opened);
    }
    case FUSE_READ: {
      const std::vector<char> zeros(request.write.size);
      return AnswerForFile(in, 0, zeros.data(), zeros.size());
    }
    case FUSE_WRITE: return AnswerForFile(in, fuse_write_out{.size = request.write.size, .padding = 0});
    case 0:
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT: return;
    default: return AnswerForFile(in, ENOSYS);
  }
}

// Reports the write of a page to the SyncDevice, and returns what EndWrite says. Returns nullopt if the socket is shut.
std::optional<bool> AskOwner(uint8_t page) {
  bool succeeded = false;
  long got = syscall(SYS_sendto, kFileOwner, &page, 1, MSG_NOSIGNAL, nullptr, 0);
  if (got != 1) return std::nullopt;
  do {
    got = syscall(SYS_read, kFileOwner, &succeeded, 1);
  } while (got < 0 && errno == EINTR);
  return got == 1 ? std::optional(succeeded) : std::nullopt;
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

// `blockdev --setro` persists from the device's previous user.
bool MakeWritable(const Descriptor& device) {
  const int read_only = 0;
  return ioctl(device.get(), BLKROSET, &read_only) == 0;
}

}  // namespace

// Memory that outlives the process. The kernel copies each request straight there, so a crash loses none.
struct SyncDevice::Shared {
  FileRequest last;
  uint32_t servers;  // how many processes have served the file
  std::atomic<bool> released;
};

// Serves the FUSE file that backs the loop device, until its last user closes it. It begins with the last request of
// the previous process. The kernel ignores a second answer to that.
void SyncDevice::Serve(Shared& shared) {
  FileRequest& request = shared.last;
  std::vector<char> rest(FUSE_MIN_READ_BUFFER + PageBytes());
  const iovec parts[] = {{&request, sizeof request}, {rest.data(), rest.size()}};
  do {
    std::optional<bool> succeeded = true;
    // A large folio arrives as several writes, so report only the write of its first page.
    if (request.in.opcode == FUSE_WRITE && request.write.offset % kPagesApart == 0)
      succeeded = AskOwner(static_cast<uint8_t>(request.write.offset / kPagesApart));
    if (!succeeded && !shared.released) return;  // the process is exiting, and leaves the write to the next
    if (succeeded == false) AnswerForFile(request.in, EIO);
    else ServeFileRequest(request);
    request.in.opcode = 0;
  } while (syscall(SYS_readv, kFileFuse, parts, std::size(parts)) > 0 || errno == EINTR || errno == ENOENT);
}

Status SyncDevice::Start(const Descriptor& fuse, const Descriptor& memory) {
  void* const mapped = mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED, memory.get(), 0);
  if (mapped == MAP_FAILED) return Fail(ErrnoError(errno, "the memory of the loop device"));
  shared_.reset(static_cast<Shared*>(mapped), [](Shared* all) { munmap(all, sizeof(Shared)); });
  first_page_ = static_cast<uint8_t>(1 + 2 * (shared_->servers++ % kPairsOfPages));
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return Fail(ErrnoError(errno, "socketpair"));
  here_ = Descriptor(ends[0]);
  there_ = Descriptor(ends[1]);
  namespace_ = Descriptor(open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC));
  if (!namespace_) return Fail(ErrnoError(errno, "/proc/self/ns/mnt"));
  std::promise<int> started;
  std::future<int> outcome = started.get_future();
  // The thread takes a private descriptor table to avoid a deadlock when the process is killed: closing the loop device
  // waits for its pending write, which then ends only when /dev/fuse is closed. With its own table, the thread closes
  // /dev/fuse independently as it dies.
  std::thread([this, file = fuse.get(), shared = shared_, started = std::move(started)]() mutable {
    prctl(PR_SET_NAME, "sync-device");
    if (unshare(CLONE_FILES) != 0) return started.set_value(errno);
    syscall(SYS_dup3, file, kFileFuse, 0);
    syscall(SYS_dup3, there_.get(), kFileOwner, 0);
    syscall(SYS_dup3, namespace_.get(), kFileNamespace, 0);
    CloseFrom(kFileNamespace + 1);
    started.set_value(0);
    Serve(*shared);
  }).detach();
  if (const int error = outcome.get()) return Fail(ErrnoError(error, "unshare"));
  return {};
}

Result<std::unique_ptr<SyncDevice>> SyncDevice::Make(std::vector<Descriptor>* kept) {
  const Descriptor control(open("/dev/loop-control", O_RDWR | O_CLOEXEC));
  if (!control) return Fail(ErrnoError(errno, "/dev/loop-control"));
  Descriptor fuse(open("/dev/fuse", O_RDWR | O_CLOEXEC));
  if (!fuse) return Fail(ErrnoError(errno, "/dev/fuse"));
  Descriptor memory(memfd_create("shoal-sync", MFD_CLOEXEC));
  if (!memory || ftruncate(memory.get(), sizeof(Shared)) != 0) return Fail(ErrnoError(errno, "memfd_create"));
  TRY_ASSIGN(const Descriptor mount, MountFuse(fuse.get(), {{"source", "shoal-sync"}, {"rootmode", "100000"}}, 0));
  auto made = std::make_unique<SyncDevice>();
  TRY(made->Start(fuse, memory));
  if (!kept) fuse = Descriptor();
  const Descriptor file(open(fmt::format("/proc/self/fd/{}", mount.get()).c_str(), O_RDWR | O_CLOEXEC));
  struct stat st {};
  if (!file || fstat(file.get(), &st) != 0)  // fstat makes the kernel cache the size, which the loop device takes over
    return Fail(ErrnoError(errno, "the file of the loop device"));
  TRY_ASSIGN(made->device_, AttachLoop(control, file));
  if (!kept) return made;
  Descriptor device(fcntl(made->device_.get(), F_DUPFD_CLOEXEC, 0));
  Descriptor space(fcntl(made->namespace_.get(), F_DUPFD_CLOEXEC, 0));
  if (!device || !space || !MakeWritable(device)) return Fail(ErrnoError(errno, "the loop device"));
  for (Descriptor* one : {&fuse, &memory, &device, &space}) kept->push_back(std::move(*one));
  return made;
}

Result<std::unique_ptr<SyncDevice>> SyncDevice::Adopt(std::span<Descriptor> kept) {
  const Descriptor fuse = std::move(kept[kKeptFuse]), memory = std::move(kept[kKeptMemory]);
  auto adopted = std::make_unique<SyncDevice>();
  TRY(adopted->Start(fuse, memory));
  adopted->device_ = std::move(kept[kKeptDevice]);
  return adopted;
}

std::string SyncDevice::number() const {
  struct stat st {};
  fstat(device_.get(), &st);
  return fmt::format("{}:{}", major(st.st_rdev), minor(st.st_rdev));
}

void SyncDevice::Release() {
  if (!device_) return;
  shared_->released = true;
  shutdown(here_.get(), SHUT_WR);
  for (void* page : locked_) {
    if (page) munmap(page, PageBytes());
  }
  // A mount that outlives this process would write a dirty page later, and the kernel would log that as an I/O error.
  sync_file_range(device_.get(), 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
  device_ = Descriptor();
}

Status SyncDevice::Dirty() {
  const std::vector<char> page(PageBytes());
  const size_t which = turn_ % locked_.size();
  const off_t offset = static_cast<off_t>(first_page_ + which) * kPagesApart;
  const auto write = [&] { return pwrite(device_.get(), page.data(), page.size(), offset) > 0; };
  if (!write() && !(MakeWritable(device_) && write())) return Fail(ErrnoError(errno, "writing to the loop device"));
  ++turn_;
  if (locked_[which]) return {};
  // The page is in memory now, so locking it needs no read.
  void* const mapped = mmap(nullptr, PageBytes(), PROT_READ, MAP_SHARED, device_.get(), offset);
  if (mapped == MAP_FAILED) return Fail(ErrnoError(errno, "mapping the loop device"));
  locked_[which] = mapped;
  madvise(mapped, PageBytes(), MADV_RANDOM);
  madvise(mapped, PageBytes(), MADV_DONTFORK);
  if (syscall(SYS_mlock, mapped, PageBytes()) != 0) return Fail(ErrnoError(errno, "locking a page of the loop device"));
  return {};
}

SyncDevice::Write SyncDevice::TakeWrite() {
  uint8_t page = 0;
  if (recv(here_.get(), &page, 1, MSG_DONTWAIT) != 1 || !device_) return Write::kNone;
  return page == first_page_ || page == first_page_ + 1 ? Write::kOwn : Write::kInherited;
}

void SyncDevice::EndWrite(bool succeeded) { send(here_.get(), &succeeded, 1, MSG_NOSIGNAL); }

// Waiting for the writeback of any range takes the device's error (file_fdatawait_range() in Linux's mm/filemap.c). The
// first page is never written.
void SyncDevice::ForgetFailures() { sync_file_range(device_.get(), 0, PageBytes(), SYNC_FILE_RANGE_WAIT_BEFORE); }

}  // namespace shoal::fuse
