#include "fuse/fs/mount_fs.h"

#include <fcntl.h>
#include <linux/fuse.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "fuse/fs/call.h"
#include "fuse/fs/convert.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

constexpr auto kInterruptCheck = 500ms;  // how often an interrupted request's caller is looked at

template <typename Body>
const Body* BodyOf(const RawRequest& wire) {
  if (wire.size < sizeof(fuse_in_header) + sizeof(Body)) return nullptr;
  return reinterpret_cast<const Body*>(wire.buffer.data() + sizeof(fuse_in_header));
}

// OPEN and IOCTL may, too.
bool AlwaysChanges(uint32_t opcode) {
  // clang-format off
  switch (opcode) {
    case FUSE_WRITE: case FUSE_FALLOCATE: case FUSE_COPY_FILE_RANGE: case FUSE_SETATTR: case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR: case FUSE_CREATE: case FUSE_MKNOD: case FUSE_MKDIR: case FUSE_SYMLINK: case FUSE_LINK:
    case FUSE_UNLINK: case FUSE_RMDIR: case FUSE_RENAME: case FUSE_RENAME2: return true;
    default: return false;
  }
  // clang-format on
}

}  // namespace

const char* OpcodeName(uint32_t opcode) {
  // clang-format off
  switch (opcode) {
#define SHOAL_NAME_(name) \
  case FUSE_##name: return #name;
    SHOAL_NAME_(LOOKUP) SHOAL_NAME_(FORGET) SHOAL_NAME_(GETATTR) SHOAL_NAME_(SETATTR) SHOAL_NAME_(READLINK)
    SHOAL_NAME_(SYMLINK) SHOAL_NAME_(MKNOD) SHOAL_NAME_(MKDIR) SHOAL_NAME_(UNLINK) SHOAL_NAME_(RMDIR)
    SHOAL_NAME_(RENAME) SHOAL_NAME_(LINK) SHOAL_NAME_(OPEN) SHOAL_NAME_(READ) SHOAL_NAME_(WRITE) SHOAL_NAME_(STATFS)
    SHOAL_NAME_(RELEASE) SHOAL_NAME_(FSYNC) SHOAL_NAME_(SETXATTR) SHOAL_NAME_(GETXATTR) SHOAL_NAME_(LISTXATTR)
    SHOAL_NAME_(REMOVEXATTR) SHOAL_NAME_(FLUSH) SHOAL_NAME_(INIT) SHOAL_NAME_(OPENDIR) SHOAL_NAME_(READDIR)
    SHOAL_NAME_(RELEASEDIR) SHOAL_NAME_(FSYNCDIR) SHOAL_NAME_(GETLK) SHOAL_NAME_(SETLK) SHOAL_NAME_(SETLKW)
    SHOAL_NAME_(ACCESS) SHOAL_NAME_(CREATE) SHOAL_NAME_(INTERRUPT) SHOAL_NAME_(IOCTL) SHOAL_NAME_(FALLOCATE)
    SHOAL_NAME_(READDIRPLUS) SHOAL_NAME_(RENAME2) SHOAL_NAME_(LSEEK) SHOAL_NAME_(COPY_FILE_RANGE)
#undef SHOAL_NAME_
    default: return "OTHER";
  }
  // clang-format on
}

uint64_t Wire::node() const {
  return size < sizeof(fuse_in_header) ? 0 : reinterpret_cast<const fuse_in_header*>(buffer.data())->nodeid;
}

uint32_t Wire::opcode() const {
  if (size < sizeof(fuse_in_header)) return 0;
  return reinterpret_cast<const fuse_in_header*>(buffer.data())->opcode;
}

bool RawRequest::IsChange() const {
  const uint32_t opcode = reinterpret_cast<const fuse_in_header*>(buffer.data())->opcode;
  if (const auto* in = BodyOf<fuse_open_in>(*this); in && opcode == FUSE_OPEN) return (in->flags & O_TRUNC) != 0;
  if (const auto* in = BodyOf<fuse_write_in>(*this); in && opcode == FUSE_WRITE)
    return !(in->write_flags & FUSE_WRITE_CACHE);
  return AlwaysChanges(opcode);
}

bool Wire::KillSuidSgid() const {
  switch (opcode()) {
    case FUSE_WRITE: {
      auto* in = BodyOf<fuse_write_in>(*this);
      return in && (in->write_flags & FUSE_WRITE_KILL_SUIDGID);
    }
    case FUSE_OPEN: {
      auto* in = BodyOf<fuse_open_in>(*this);
      return in && (in->open_flags & FUSE_OPEN_KILL_SUIDGID);
    }
    case FUSE_CREATE: {
      auto* in = BodyOf<fuse_create_in>(*this);
      return in && (in->open_flags & FUSE_OPEN_KILL_SUIDGID);
    }
    case FUSE_SETATTR: {
      auto* in = BodyOf<fuse_setattr_in>(*this);
      return in && (in->valid & FATTR_KILL_SUIDGID);
    }
    default: return false;
  }
}

MountFs::MountFs(EventLoop& loop, client::Engine& engine, Ledger& ledger, const MountOptions& options, Metrics& metrics)
    : loop_(loop),
      engine_(engine),
      ledger_(ledger),
      options_(options),
      metrics_(metrics),
      keeps_atimes_(!options.noatime),
      nodes_(ledger),
      caches_(*this),
      sizes_(*this),
      removed_(ledger),
      working_dirs_(*this),
      sync_hook_(loop, engine, options.mountpoint),
      scratch_(std::make_unique_for_overwrite<char[]>(kScratch)),
      unanswered_(ledger),
      lock_waits_(loop, engine),
      idle_(loop),
      errors_(metrics.counter("shoal_mount_trouble_total", "Requests that failed because of the cluster")) {
  engine.UseCaches(&caches_);
  engine.UseFence(&former_holders_);
  engine.atimes().UseForMount([this](InodeId file) { freshness_.Changed(file); });
  engine.OnRefused([this](const client::Cred& refused) { return creds_.Renew(refused); });
  engine.UseTops([this](const client::Cred& user) { return tops_.Find(user); });
  metrics.gauge_function("shoal_mount_dirty_bytes", "Written bytes that are not yet on the chunkservers",
                         [&engine] { return static_cast<double>(engine.dirty_bytes()); });
}

Task<void> MountFs::SyncNames(const client::Cred& cred, InodeId directory) {
  if (!options_.dirsync) co_return;
  Status synced = co_await engine_.FsyncDir(cred, directory);
  if (!synced) LogWarning("dirsync: inode {}: {}", directory.value, ToString(synced.error()));
}

// A number below `.snapshots` may mean another snapshot in the next mount, so its generation comes from its meaning.
uint64_t MountFs::GenerationOf(InodeId inode) const {
  const uint64_t node = NodeOf(inode);
  if (node != inode.value || IsLive(inode)) return nodes_.GenerationOf(node);
  const client::SnapshotInode origin = engine_.OriginOf(inode);
  const std::array<uint64_t, 2> meaning = {origin.snapshot, origin.inode.value};
  return Checksum({reinterpret_cast<const char*>(meaning.data()), sizeof meaning}) & INT32_MAX;
}

void MountFs::Finished(uint32_t opcode, Duration latency, int error) {
  queue_.Ended(opcode);
  if (error == 0 && AlwaysChanges(opcode)) sync_hook_.Changed();
  if (opcode >= kOpcodes) opcode = 0;
  Histogram*& histogram = latency_[opcode];
  if (!histogram) {
    histogram = &metrics_.histogram("shoal_mount_request_seconds", "Time from a request of the kernel to its answer",
                                    std::string("op=\"") + OpcodeName(opcode) + "\"");
  }
  histogram->Record(latency);
  if (error == EIO || error == ETIMEDOUT || error == ENOTCONN) errors_.Add();
  if (latency >= client::Engine::kSlowCall && opcode != FUSE_SETLKW) engine().LogSlowCall(OpcodeName(opcode), latency);
}

void MountFs::AddInterrupted(Call* call) {
  interrupted_.insert(call);
  CheckKilled({call->thread()});
  if (!interrupt_timer_) interrupt_timer_ = loop_.RunAfter(kInterruptCheck, [this] { CheckInterrupted(); });
}

void MountFs::CheckInterrupted() {
  interrupt_timer_.reset();
  if (interrupted_.empty()) return;
  std::vector<uint32_t> threads;
  std::ranges::transform(interrupted_, std::back_inserter(threads), &Call::thread);
  CheckKilled(std::move(threads));
  interrupt_timer_ = loop_.RunAfter(kInterruptCheck, [this] { CheckInterrupted(); });
}

// Fails the interrupted requests of those `threads` that are being killed. A signal that the process handles must not
// make a file operation fail, so a thread that can't be read goes on waiting.
void MountFs::CheckKilled(std::vector<uint32_t> threads) {
  using Threads = std::unordered_set<uint32_t>;
  processes_.AskThen(
      Threads(),
      [threads = std::move(threads)] {
        Threads killed;
        for (const uint32_t thread : threads) {
          if (ParseKillPending(ReadProcStatus(thread))) killed.insert(thread);
        }
        return killed;
      },
      [this](const Threads& killed) {
        for (Call* call : std::vector(interrupted_.begin(), interrupted_.end())) {
          if (killed.contains(call->thread())) call->Error(EINTR);
        }
      });
}

void MountFs::LogTrouble(uint32_t opcode, const Error& error) {
  auto now = std::chrono::steady_clock::now();
  if (now - last_trouble_ < 1s) {
    ++silent_troubles_;
    return;
  }
  last_trouble_ = now;
  if (silent_troubles_) {
    LogWarning("{} failed: {} (and {} more like it)", OpcodeName(opcode), ToString(error), silent_troubles_);
  } else {
    LogWarning("{} failed: {}", OpcodeName(opcode), ToString(error));
  }
  silent_troubles_ = 0;
}

void MountFs::OpEnds() {
  if (--ops_ == 0 && !idle_.empty()) idle_.WakeAll();
}

void MountFs::ReleaseAll() {
  std::vector<FileHandle*> files;
  files.reserve(files_.size());
  for (auto& [number, file] : files_) files.push_back(&file);
  for (FileHandle* file : files) {
    if (!file->released) RemoveFile(file);
  }
  std::vector<DirHandle*> dirs;
  dirs.reserve(dirs_.size());
  for (auto& [number, dir] : dirs_) dirs.push_back(&dir);
  for (DirHandle* dir : dirs) {
    if (!dir->released) RemoveDir(dir);
  }
  follower_.Stop();
  names_.Stop();
  rename_sources_.Stop();
  working_dirs_.Stop();
}

Task<void> MountFs::Drain() {
  interrupt_timer_.reset();
  while (ops_ > 0) co_await idle_.Wait();
  rename_sources_.Stop();
  co_await follower_.Join();
  co_await names_.Join();
  co_await caches_.Join();
  co_await working_dirs_.Join();
  co_await sync_hook_.Join();
}

}  // namespace shoal::fuse
