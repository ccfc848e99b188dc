// Appends: keeps each append whole, and at the file's true end, while other mounts write the file too.
#pragma once

#include <cstdint>
#include <optional>

#include "client/base/attr.h"
#include "common/base/buffer.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class FileChange;
class MountFs;
struct FileHandle;

// A WRITE request leaves out two things.
//
// It doesn't say whether its call goes on. The kernel cuts a call at 1 MiB, after 256 segments, and at a page that it
// has only in part. But it holds the file's lock throughout (fuse_cache_write_iter and fuse_direct_write_iter in
// Linux's fs/fuse/file.c). So a lease recall first waits for that lock (Notifier::Barrier), and lets only the calls
// that get it earlier go on writing.
//
// And it has the descriptor's O_APPEND, but not the call's RWF_APPEND or RWF_NOAPPEND. An append comes with the offset
// at which the kernel believes the file to end. The flags make no difference if a write begins at the true end, so the
// engine takes a doubtful write only there (WriteHow::if_size). Otherwise the mount reads the flags from /proc. If that
// does not show them, O_APPEND decides.
//
// Owned by MountFs, and used on the mount's event loop. Write returns the errors of Engine::Write, and kIo for a piece
// that would be cut off from the start of its append, or appended twice.
class Appends {
 public:
  explicit Appends(MountFs& fs) : fs_(fs) {}

  // Returns WriteHow::if_size for the piece.
  std::optional<uint64_t> ConditionOf(const FileHandle& file, const Piece& piece) const;
  // Returns whether the engine has refused a write because of that condition.
  static bool IsMisplaced(const Result<uint64_t>& written) {
    return !written && written.error().code == ErrorCode::kWouldBlock;
  }
  // Returns whether a piece may go to Engine::TryWrite. If that takes it, call Written. Otherwise call Write.
  static bool IsFree(const KernelFile& file);
  // Records that the engine has put the piece at `offset`. `doubtful` says that it had a condition.
  void Written(FileHandle& file, const Piece& piece, bool doubtful, uint64_t offset);
  // Begins `change` and writes the piece, once its turn has come. Returns the offset at which it was put.
  Task<Result<uint64_t>> Write(FileHandle& file, FileChange& change, Piece piece, Buffer data, client::WriteHow how);

  void Opened(const FileHandle& file);
  // Call it for each request: some show that no write call has the lock of `node`.
  void Heard(uint32_t opcode, uint64_t node);
  // Waits, for a limited time, until no append to the file is half written. New calls wait until the caller suspends.
  Task<void> Finish(InodeId inode);

 private:
  bool IsSized(const KernelFile& file) const;
  Task<void> AwaitTurn(AppendState& state, const Piece& piece);
  Task<Result<uint64_t>> Place(FileHandle& file, FileChange& change, Piece& piece, Buffer data, client::WriteHow how,
                               std::optional<uint64_t> continues_at);
  Task<bool> IsAppend(FileHandle& file, const Piece& piece);
  void End(AppendState& state);

  MountFs& fs_;
};

}  // namespace shoal::fuse
