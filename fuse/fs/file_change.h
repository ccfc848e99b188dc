// FileChange: runs the steps around one change of a file.
#pragma once

#include <cstdint>
#include <optional>

#include "client/engine.h"
#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// Every handler that changes a file's bytes calls Begin, then the engine, then Done if that has succeeded, and Finish
// before it answers. file_steps.h decides what these do. A handler that must not suspend asks IsQuiet instead of Begin,
// and may leave out Finish if IsFinished.
//
// Owner: the request's handler or coroutine, which keeps the handle. On the mount's loop.
class FileChange {
 public:
  FileChange(MountFs& fs, FileHandle& handle, const Change& change);
  FileChange(FileChange&& other) noexcept;
  FileChange& operator=(FileChange&&) = delete;
  ~FileChange() { SetBypass(std::nullopt); }

  bool IsQuiet() const;
  Task<void> Begin();
  // Engine::Write, for a change that is a write or a write-back. Errors: those of Engine::Write.
  Task<Result<uint64_t>> Write(Buffer data, client::WriteHow how);
  // The engine has changed `length` bytes at `offset`.
  void Done(uint64_t offset, uint64_t length);
  bool IsFinished() const;
  Task<void> Finish();

 private:
  Task<Result<uint64_t>> WriteBack(Buffer pages, client::WriteHow how);
  Task<void> Run(Step step);
  Task<void> Drop();
  Task<void> DropZeroed();
  void SetBypass(std::optional<Extent> extent);

  MountFs& fs_;
  FileHandle& handle_;
  KernelFile& file_;
  Change change_;
  std::optional<Extent> bypass_;  // this change's entry in InFlight::bypasses
};

}  // namespace shoal::fuse
