// FileChange: keeps the kernel's cached pages and size correct around one change of a file's contents.
#pragma once

#include <cstdint>
#include <optional>

#include "client/engine.h"
#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {

class MountFs;
struct FileHandle;

// Runs the steps, such as invalidating pages, that the kernel's caches need before and after a change of a file;
// file_steps.h decides which. A request handler that changes a file's bytes calls Begin, makes the change through the
// client library (the engine), calls Done if that has succeeded, and calls Finish before it answers. A handler that
// must not suspend may skip Begin if IsQuiet returns true, and Finish if IsFinished does.
//
// Owned by the request's handler or coroutine, which must keep the handle alive. Used on the mount's event loop.
class FileChange {
 public:
  FileChange(MountFs& fs, FileHandle& handle, const Change& change);
  FileChange(FileChange&& other) noexcept;
  FileChange& operator=(FileChange&&) = delete;
  ~FileChange() { SetBypass(std::nullopt); }

  // Corrects Change::append before the change is made. Call Begin again afterwards.
  void SetAppend(bool append);
  bool IsQuiet() const;
  Task<void> Begin();
  // Passes `data` to Engine::Write, and returns its errors. Requires that the change is a write, or the kernel's
  // write-back of dirty pages.
  Task<Result<uint64_t>> Write(Buffer data, client::WriteHow how);
  // Records that the engine has successfully changed `length` bytes at `offset`.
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
  // The range that this change writes without going through the page cache. It is set while the range is listed in the
  // file's InFlight::bypasses, which makes write-backs of stale pages skip it.
  std::optional<Extent> bypass_;
};

}  // namespace shoal::fuse
