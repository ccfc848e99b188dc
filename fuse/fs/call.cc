#include "fuse/fs/call.h"

#include <linux/fuse.h>
#include <sys/statvfs.h>
#include <sys/uio.h>

#include <cerrno>
#include <utility>

#include "common/base/loop_pool.h"
#include "fuse/fs/convert.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {

static bool MayBeOfWalk(uint32_t opcode) {
  return opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR || opcode == FUSE_READLINK ||
         opcode == FUSE_ACCESS;
}

void Op::promise_type::Begin() { fs_.OpBegins(); }
void Op::promise_type::End() { fs_.OpEnds(); }

Call::Call(MountFs& fs, fuse_req_t req)
    : fs_(&fs),
      req_(req),
      opcode_(fs.wire().opcode()),
      locked_(fs.rename_sources().Began(opcode_, fs.wire().node())),
      umask_(fuse_req_ctx(req)->umask),
      statx_(fs.wire().statx),
      started_(std::chrono::steady_clock::now()),
      cred_(fs.wire().caller) {
  fs.queue().Began(opcode_);
  fs.caches().Heard(thread());
  if (!MayBeOfWalk(opcode_)) fs.caches().moves().WalkEnded(thread());
}

Call::Call(Call&& other) noexcept
    : fs_(other.fs_),
      req_(std::exchange(other.req_, nullptr)),
      opcode_(other.opcode_),
      locked_(other.locked_),
      umask_(other.umask_),
      statx_(other.statx_),
      started_(other.started_),
      cred_(std::move(other.cred_)) {}

Call::~Call() {
  if (req_) Error(EIO);
}

void Call::Arm(uint64_t wait_id) {
  wait_id_ = wait_id;
  arming_ = true;
  fuse_req_interrupt_func(req_, &Call::OnInterrupt, this);
  arming_ = false;
  if (interrupted_) Interrupted();
}

void Call::OnInterrupt(fuse_req_t, void* data) {
  auto* call = static_cast<Call*>(data);
  call->interrupted_ = true;
  if (!call->arming_) call->Interrupted();
}

void Call::Interrupted() {
  if (wait_id_) return fs_->engine().CancelLock(wait_id_);
  if (!listed_) {
    listed_ = true;
    fs_->AddInterrupted(this);
  }
}

uint32_t Call::thread() const { return req_ ? static_cast<uint32_t>(fuse_req_ctx(req_)->pid) : 0; }

fuse_req_t Call::Take(int error) {
  if (listed_) fs_->RemoveInterrupted(this);
  listed_ = false;
  if (req_) fs_->rename_sources().Ended(locked_);
  if (req_) fs_->Finished(opcode_, std::chrono::steady_clock::now() - started_, error);
  return std::exchange(req_, nullptr);
}

template <typename Send, typename... Args>
bool Call::Reply(Send send, const Args&... args) {
  fuse_req_t req = Take(0);
  return req && Sent(send(req, args...));
}

bool Call::Error(int error) {
  fuse_req_t req = Take(error);
  return req && Sent(fuse_reply_err(req, error));
}

bool Call::Fail(const shoal::Error& error) {
  int number = error.code == ErrorCode::kCancelled ? ENOTCONN : ErrorErrno(error.code);
  if (number == ENOSYS) number = EOPNOTSUPP;  // or the kernel would never ask again, and let each fsync succeed
  if (number == EIO || number == ETIMEDOUT || number == ENOTCONN) fs_->LogTrouble(opcode_, error);
  return Error(number ? number : EIO);
}

NameLease::NameLease(MountFs& fs, InodeId parent) : fs_(fs), parent_(parent), since_(fs.engine().LeaseClock()) {}
bool NameLease::Holds() const {
  return !fs_.nodes().Several(parent_) && fs_.engine().HeldSince(parent_, since_) &&
         fs_.engine().MayShareNames(parent_);
}

Duration NameLease::MayBeCached(const std::string& name, InodeId inode, uint32_t thread) const {
  if (name == client::kSnapshotListName) return {};  // it comes and goes without a recall
  return Holds() ? fs_.caches().MayCache(parent_, name, inode, thread, false) : Duration();
}

bool Call::Entry(const client::Attr& attr, Duration named) {
  if (req_) fs_->files().Told(attr, thread(), opcode_ != FUSE_LOOKUP);
  fuse_req_t req = Take(0);
  if (!req) return false;
  fuse_entry_param entry = ToEntry(*fs_, attr, named);
  fs_->nodes().Told(entry.ino);
  const bool sent = Sent(fuse_reply_entry(req, &entry));
  if (!sent) fs_->nodes().Forget(entry.ino, 1);
  if (sent && !attr.leased) fs_->removed().MayBeLost(attr, WallNanoseconds());
  return sent;
}

bool Call::Placeholder(const client::Attr& attr, uint64_t node) {
  fuse_entry_param entry = ToEntry(*fs_, attr, {});
  entry.ino = node;
  entry.attr_timeout = 0;
  return Reply(fuse_reply_entry, &entry);
}

bool Call::NoEntry(Duration named) {
  const double seconds = NameSeconds(named, fs_->options().negative_timeout_seconds);
  if (seconds <= 0) return Error(ENOENT);
  fuse_entry_param entry{};
  entry.entry_timeout = seconds;
  return Reply(fuse_reply_entry, &entry);
}

bool Call::Attr(const client::Attr& attr) {
  if (req_) fs_->files().Told(attr, thread(), opcode_ == FUSE_SETATTR);
  fuse_req_t req = Take(0);
  if (!req) return false;
  const double seconds = AttrSeconds(*fs_, attr);
  if (!attr.leased && attr.nlink > 0) fs_->removed().MayBeLost(attr, WallNanoseconds());
  if (statx_) {
    StatxAnswer answer = ToStatx(attr, seconds);
    answer.stat.stx_ino = fs_->ShownNumber(attr.inode);
    return Sent(fuse_reply_buf(req, reinterpret_cast<const char*>(&answer), sizeof answer));
  }
  struct stat st = ToStat(attr);
  st.st_ino = fs_->ShownNumber(attr.inode);
  return Sent(fuse_reply_attr(req, &st, seconds));
}

bool Call::Open(fuse_file_info* info) { return Reply(fuse_reply_open, info); }

bool Call::Create(const client::Attr& attr, Duration named, fuse_file_info* info) {
  if (req_) fs_->files().Told(attr, thread(), true);
  fuse_req_t req = Take(0);
  if (!req) return false;
  fuse_entry_param entry = ToEntry(*fs_, attr, named);
  fs_->nodes().Told(entry.ino);
  const bool sent = Sent(fuse_reply_create(req, &entry, info));
  if (!sent) fs_->nodes().Forget(entry.ino, 1);
  return sent;
}

bool Call::Written(size_t bytes) { return Reply(fuse_reply_write, bytes); }

static int ReplyWithData(fuse_req_t req, const Payload& payload) {
  constexpr size_t kFew = 8;
  iovec few[kFew];
  std::vector<iovec> many;
  iovec* parts = few;
  if (payload.size() > kFew) {
    many.resize(payload.size());
    parts = many.data();
  }
  int count = 0;
  for (const Buffer& part : payload) {
    if (!part.empty()) parts[count++] = {const_cast<uint8_t*>(part.data()), part.size()};
  }
  return count ? fuse_reply_iov(req, parts, count) : fuse_reply_buf(req, nullptr, 0);
}

bool Call::Data(const Payload& payload) { return Reply(ReplyWithData, payload); }

Task<void> Call::DataByWorker(Payload payload) {
  fuse_req_t req = Take(0);
  if (!req) co_return;
  fuse_req_interrupt_func(req, nullptr, nullptr);
  auto reply = [req, &payload] { return ReplyWithData(req, payload); };
  fs_->queue().Began(FUSE_READ);  // the kernel counts the request until the worker has answered it
  co_await fs_->engine().workers().Run(&reply);
  fs_->queue().Ended(FUSE_READ);
}

bool Call::Bytes(const void* data, size_t size) { return Reply(fuse_reply_buf, static_cast<const char*>(data), size); }

bool Call::Text(const char* text) { return Reply(fuse_reply_readlink, text); }

bool Call::Size(size_t size) { return Reply(fuse_reply_xattr, size); }

bool Call::Position(uint64_t offset) { return Reply(fuse_reply_lseek, static_cast<off_t>(offset)); }

bool Call::StatFs(const client::FsStat& stat) {
  const struct statvfs st = ToStatVfs(stat);
  return Reply(fuse_reply_statfs, &st);
}

bool Call::Lock(const struct flock& lock) { return Reply(fuse_reply_lock, &lock); }

bool Call::Ioctl(const void* data, size_t size) { return Reply(fuse_reply_ioctl, 0, data, size); }

}  // namespace shoal::fuse
