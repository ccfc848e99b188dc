#include "fuse/ops/session.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "client/journal/journal.h"
#include "common/base/fault_point.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "fuse/base/fuse_api.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

constexpr int kRequestsAtOnce = 16;     // the most requests read one by one in an iteration of the event loop
constexpr uint32_t kMinimumMinor = 32;  // Linux 5.10
// These FUSE constants are newer than the kernel headers of Debian 12, so they are defined here.
constexpr uint64_t kDirectIoAllowMmap = 1ull << 36, kHasResend = 1ull << 39, kUniqueResent = 1ull << 63;
constexpr int kNotifyResend = 7;

// Opcodes that libfuse 3.14 doesn't know. Their requests begin like CREATE and GETATTR, so they are passed to libfuse
// as those, and flags in Wire tell the handlers the difference.
constexpr uint32_t kTmpfile = 51, kStatx = 52;

void NoteInit(Wire& wire, const fuse_in_header* in) {
  auto* init = reinterpret_cast<const fuse_init_in*>(in + 1);
  wire.init.assign(reinterpret_cast<const char*>(in), in->len);
  wire.init_unique = in->unique;
  wire.kernel_minor = init->minor;
  wire.init_flags = init->flags;
  if (init->flags & FUSE_INIT_EXT) wire.init_flags |= uint64_t{init->flags2} << 32;
}

// Prepares a request for libfuse: rewrites the opcodes that it doesn't know, and records the request's details in Wire.
void Translate(MountFs& fs, fuse_in_header* in, bool repeated) {
  Wire& wire = fs.wire();
  wire.tmpfile = in->opcode == kTmpfile;
  wire.statx = in->opcode == kStatx;
  if (wire.tmpfile) in->opcode = FUSE_CREATE;
  if (wire.statx) in->opcode = FUSE_GETATTR;
  if (in->opcode == FUSE_INIT) NoteInit(wire, in);
  wire.unique = in->unique & ~kUniqueResent;
  wire.resent = repeated || (in->unique & kUniqueResent) != 0;
  if (wire.resent) fs.UndoOpen(wire.unique);
}

void NoteAnswer(MountFs& fs, uint64_t unique) {
  if (fs.loop().InThisThread()) fs.unanswered().Answered(unique);
  else fs.loop().Post([&fs, unique] { fs.unanswered().Answered(unique); });
}

// ReceiveRequest and WriteAnswer do libfuse's I/O on /dev/fuse, to add what libfuse 3.14 lacks. In particular they set
// more flags in the answer to INIT, above all HANDLE_KILLPRIV_V2, without which the kernel asks for security.capability
// before every write(2).
ssize_t ReceiveRequest(int fd, void* buffer, size_t size, void* data) {
  MountFs& fs = *static_cast<MountFs*>(data);
  Record landing = fs.unanswered().NewLanding();
  const std::span into(static_cast<uint8_t*>(buffer), std::min(size, kRequestBuffer));
  const ssize_t n = ReadRequest(fd, *fs.engine().options().journal, into, landing);
  fs.wire().size = n > 0 ? static_cast<size_t>(n) : 0;
  if (n <= 0) return n;
  fs.unanswered().Keep(std::move(landing));
  Translate(fs, static_cast<fuse_in_header*>(buffer), false);
  return n;
}

ssize_t WriteAnswer(int fd, iovec* parts, int count, void* data) {
  MountFs& fs = *static_cast<MountFs*>(data);
  Wire& wire = fs.wire();
  const auto& header = *static_cast<const fuse_out_header*>(parts[0].iov_base);
  if (wire.init_unique && count == 2 && header.unique == wire.init_unique) {
    auto* out = static_cast<fuse_init_out*>(parts[1].iov_base);
    // Set PARALLEL_DIROPS here too, because libfuse before 3.17 drops it from the wanted flags.
    uint64_t more = wire.init_flags & (FUSE_HANDLE_KILLPRIV_V2 | FUSE_PARALLEL_DIROPS | kDirectIoAllowMmap);
    // Fall back on HANDLE_KILLPRIV, which libfuse also drops. With neither flag, Linux 5.10 clears set-id bits with a
    // chmod, which only the file's owner may do.
    if (!(more & FUSE_HANDLE_KILLPRIV_V2)) more |= wire.init_flags & FUSE_HANDLE_KILLPRIV;
    out->flags |= static_cast<uint32_t>(more);
    if (wire.init_flags & FUSE_INIT_EXT) {
      out->flags |= FUSE_INIT_EXT;
      out->flags2 |= static_cast<uint32_t>(more >> 32);
    }
    wire.answer_flags = out->flags | uint64_t{out->flags2} << 32;
    wire.init_unique = 0;
    wire.ready = true;
    if (wire.resent) return header.len;  // an earlier worker process has already answered this INIT
  }
  ssize_t n = writev(fd, parts, count);
  // Mark the request as answered even if writev failed. An answer is written whole or not at all, and ENOENT means that
  // the request is gone because its caller was killed.
  if (fs.unanswered().enabled()) {
    const int error = errno;
    NoteAnswer(fs, header.unique);
    errno = error;
  }
  return n;
}

// Fails a request that libfuse has not seen.
void WriteError(MountFs& fs, int fd, const fuse_in_header& in, int error) {
  fuse_out_header failed{.len = sizeof failed, .error = -error, .unique = in.unique};
  iovec answer{&failed, sizeof failed};
  WriteAnswer(fd, &answer, 1, &fs);
}

// Returns the node that a request is about, or 0 if the request takes no answer.
uint64_t SubjectOf(const fuse_in_header& in) {
  if (in.opcode == FUSE_LINK) return reinterpret_cast<const fuse_link_in*>(&in + 1)->oldnodeid;
  return in.opcode == FUSE_FORGET ? 0 : in.nodeid;
}

void FailPlaceholder(MountFs& fs, int fd, const fuse_in_header& in, uint64_t node) {
  fs.rename_sources().Used(node);
  fs.rename_sources().WentOn(in.pid);
  WriteError(fs, fd, in, ESTALE);
}

// Escapes the commas and backslashes in `word`, for use inside a mount option.
std::string Escape(std::string_view word) {
  std::string out;
  for (char c : word) {
    if (c == ',' || c == '\\') out += '\\';
    out += c;
  }
  return out;
}

}  // namespace

std::string KernelOptions(const MountOptions& options, bool root) {
  return "subtype=shoal,default_permissions,fsname=" + Escape(SourceText(options)) + KernelFlags(options, root);
}

std::string KernelFlags(const MountOptions& options, bool root) {
  std::string words;
  if (options.allow_other.value_or(root)) words += ",allow_other";
  if (options.read_only) words += ",ro";
  if (options.noatime) words += ",noatime";
  if (options.suid) words += ",suid";
  if (options.dev) words += ",dev";
  if (options.noexec) words += ",noexec";
  return words;
}

void InitHandler(void* data, fuse_conn_info* connection) {
  auto* fs = static_cast<MountFs*>(data);
  connection->want &=
      ~static_cast<unsigned>(FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_SPLICE_READ |
                             FUSE_CAP_SPLICE_WRITE | FUSE_CAP_SPLICE_MOVE | FUSE_CAP_WRITEBACK_CACHE);
  connection->want |= connection->capable &
                      (FUSE_CAP_EXPLICIT_INVAL_DATA | FUSE_CAP_READDIRPLUS | FUSE_CAP_ASYNC_READ |
                       FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_EXPORT_SUPPORT | FUSE_CAP_HANDLE_KILLPRIV |
                       FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_IOCTL_DIR | FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS |
                       FUSE_CAP_ASYNC_DIO | FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK | FUSE_CAP_CACHE_SYMLINKS);
#ifdef FUSE_CAP_OVER_IO_URING
  // Turn io_uring off, or libfuse 3.18 would call the handlers on its own threads if FUSE_URING_ENABLE is set.
  connection->want &= ~static_cast<unsigned>(FUSE_CAP_OVER_IO_URING);
#endif
  connection->max_write = kMaxIo;
  connection->max_readahead = std::max<uint32_t>(fs->options().read_ahead_kib * 1024, 128 << 10);
  connection->max_background = RequestQueue::kMaxBackground;
  connection->congestion_threshold = 96;
  if (connection->proto_minor < kMinimumMinor) {
    LogWarning("the kernel supports FUSE 7.{}; Shoal is tested with 7.32 (Linux 5.10) and later",
               connection->proto_minor);
  }
}

FuseSession::~FuseSession() {
  if (session_) fuse_session_destroy(session_);
}

Status FuseSession::Mount(Callback on_ready, Callback on_end, Descriptor fuse) {
  on_ready_ = std::move(on_ready);
  on_end_ = std::move(on_end);
  const MountOptions& options = fs_.options();
  std::string words = KernelOptions(options, geteuid() == 0);
  std::string program = "shoal", flag = "-o";
  char* argv[] = {program.data(), flag.data(), words.data(), nullptr};
  fuse_args args = FUSE_ARGS_INIT(3, argv);
  session_ = fuse_session_new(&args, &MountFs::Operations(), sizeof(fuse_lowlevel_ops), &fs_);
  fuse_opt_free_args(&args);
  if (!session_) return Fail(ErrorCode::kInternal, "libfuse refused the mount options '" + words + "'");
  // Given "/dev/fd/N" as the mount point, libfuse uses that already mounted /dev/fuse descriptor instead of mounting.
  const std::string place = fuse ? "/dev/fd/" + std::to_string(fuse.Release()) : options.mountpoint;
  if (fuse_session_mount(session_, place.c_str()) != 0) {
    std::string why = "cannot mount on " + options.mountpoint;
    if (access("/dev/fuse", R_OK | W_OK) != 0) {
      why += std::string(access("/dev/fuse", F_OK) == 0 ? ": this user can't open /dev/fuse; its mode should be 0666"
                                                        : ": /dev/fuse is missing; load the module with modprobe fuse");
    } else if (geteuid() != 0 && options.allow_other.value_or(false)) {
      why += ": leave out allow_other, or have root add user_allow_other to /etc/fuse.conf";
    } else if (geteuid() != 0 && access(options.mountpoint.c_str(), W_OK) == 0 &&
               access("/etc/apparmor.d/fusermount3", F_OK) == 0) {
      why +=
          ": fusermount3 refused it. If it said 'mount failed: Permission denied', AppArmor may forbid this place: mount below your home, /mnt, /media or /tmp, or see docs/reference/platforms.md";
    } else if (geteuid() != 0) {
      why += ": fusermount3 refused it; you must own the directory";
    } else {
      why += ": the kernel refused it (is this a container without CAP_SYS_ADMIN?)";
    }
    return Fail(ErrorCode::kNotPermitted, why);
  }
  fd_ = fuse_session_fd(session_);
  fuse_custom_io io{};
  io.read = ReceiveRequest;
  io.writev = WriteAnswer;
  CHECK(fuse_session_custom_io(session_, &io, fd_) == 0);
  fcntl(fd_, F_SETFL, fcntl(fd_, F_GETFL) | O_NONBLOCK);
  fs_.loop().AddPoller([this] { return !paused_ && Serve(); });
  fs_.loop().WatchReadable(fd_, nullptr);
  return {};
}

void FuseSession::OnAgreed() {
  const Wire& wire = fs_.wire();
  ready_told_ = true;
  fs_.caches().Start(fd_, TraitsOf(wire.kernel_minor, wire.init_flags));
  if (!(wire.init_flags & kHasResend) || LEFT_OUT("mount:resend")) fs_.unanswered().Enable();
  if (!wire.resent) {
    LogInfo("FUSE protocol 7.{} (libfuse {}), agreed flags {:#x}", wire.kernel_minor, fuse_pkgversion(),
            wire.answer_flags);
  }
  on_ready_();
}

Status FuseSession::RepeatInit(std::string_view init) {
  Dispatch(Buffer::CopyOf(init), true);
  if (!fs_.wire().ready) return Fail(ErrorCode::kNotSupported, "libfuse refused the protocol of the mount");
  OnAgreed();
  return {};
}

Status FuseSession::RepeatRequests() {
  if (!fs_.unanswered().enabled()) {
    const fuse_out_header resend{.len = sizeof resend, .error = kNotifyResend, .unique = 0};
    pollfd ended{fd_, 0, 0};
    if (write(fd_, &resend, sizeof resend) >= 0 || poll(&ended, 1, 0) != 0) return {};
    return Fail(ErrnoError(errno, "asking the kernel for the unanswered requests"));
  }
  for (const std::string& request : fs_.unanswered().Inherit(fd_)) {
    const auto& in = *reinterpret_cast<const fuse_in_header*>(request.data());
    if (in.len == request.size()) {
      Dispatch(Buffer::CopyOf(request), true);
      continue;
    }
    LogWarning("inode {}: a large {} was under way at the crash, and fails", in.nodeid, OpcodeName(in.opcode));
    fs_.caches().DoubtContent(in.nodeid);
    WriteError(fs_, fd_, in, EIO);
  }
  return {};
}

void FuseSession::Process() {
  const auto& in = *reinterpret_cast<const fuse_in_header*>(fs_.wire().buffer.data());
  if (in.opcode == FUSE_GETATTR || in.opcode == FUSE_OPEN) fs_.rename_sources().WentOn(in.pid);
  fs_.appends().Heard(in.opcode, SubjectOf(in));
  if (in.opcode == FUSE_NOTIFY_REPLY) fs_.queue().MarkerCame(fs_.wire().unique);
  else if (const uint64_t node = SubjectOf(in); RenameSources::IsPlaceholder(node)) FailPlaceholder(fs_, fd_, in, node);
  else held_.Admit();
}

void FuseSession::Handle(int refusal) {
  if (ended_) return;  // the request was held until its handles were gone
  Wire& wire = fs_.wire();
  if (refusal) return WriteError(fs_, fd_, *reinterpret_cast<const fuse_in_header*>(wire.buffer.data()), refusal);
  fuse_buf request{};  // NOLINT(bugprone-invalid-enum-default-initialization): no flag is set
  request.size = wire.size;
  request.mem = wire.buffer.mutable_data();
  fuse_session_process_buf(session_, &request);
}

void FuseSession::Dispatch(Buffer request, bool repeated) {
  Wire& wire = fs_.wire();
  wire.buffer.swap(request);
  wire.size = wire.buffer.size();
  Translate(fs_, reinterpret_cast<fuse_in_header*>(wire.buffer.mutable_data()), repeated);
  Process();
  wire.buffer.swap(request);
}

// Reads several requests in parallel and dispatches them. Returns false if no request was waiting.
bool FuseSession::ServeBatch() {
  std::vector<Buffer> batch = reader_.ReadBatch(fd_);
  in_batches_ = std::ranges::count_if(batch, [this](const Buffer& one) { return reader_.Suits(one.size()); }) > 1;
  for (Buffer& one : batch) Dispatch(std::move(one), false);
  return !batch.empty();
}

bool FuseSession::Serve() {
  if (ended_) return false;
  if (in_batches_ && ServeBatch()) return true;
  Wire& wire = fs_.wire();
  bool worked = false;
  for (int i = 0; i < kRequestsAtOnce && !in_batches_; ++i) {
    // The engine may still hold a large write's bytes in this buffer. If so, use a new buffer.
    if (wire.buffer.empty() || !wire.buffer.unique()) wire.buffer = fs_.engine().options().journal->NewBuffer();
    fuse_buf request{};
    request.mem = wire.buffer.mutable_data();
    int n = fuse_session_receive_buf(session_, &request);
    if (n == -EAGAIN || n == -EINTR) return worked;
    if (n <= 0) {
      if (n < 0) LogError("reading /dev/fuse: {}", std::strerror(-n));
      End();
      return true;
    }
    worked = true;
    // Switch to reading in parallel only if large requests come from different threads, since a single writer has only
    // one request at a time.
    if (reader_.Suits(wire.size)) {
      const uint32_t writer = static_cast<const fuse_in_header*>(request.mem)->pid;
      in_batches_ = std::exchange(last_writer_, writer) != writer;
    }
    Process();
    if (wire.ready && !ready_told_) OnAgreed();
    if (fuse_session_exited(session_)) {
      End();
      return true;
    }
  }
  return worked;
}

void FuseSession::End() {
  if (ended_) return;
  ended_ = true;
  fs_.queue().Stop();
  on_end_();
}

void FuseSession::Cut(const std::string& device) {
  ended_ = true;
  fs_.queue().Stop();
  if (fd_ < 0) return;
  // Abort the FUSE connection, since closing the descriptor may not end it. A thread that is invalidating pages in the
  // kernel keeps the descriptor open, and waits for requests that will no longer be answered.
  if (!device.empty()) AbortConnection(device, fs_.options().mountpoint, fd_);
  // Replace the descriptor with /dev/null instead of closing it, since requests in progress will still write their
  // answers to that number.
  int null = open("/dev/null", O_RDWR | O_CLOEXEC);
  if (null >= 0) {
    dup3(null, fd_, O_CLOEXEC);
    close(null);
  }
}

}  // namespace shoal::fuse
