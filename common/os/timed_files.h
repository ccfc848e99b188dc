// TimedFiles: file access with a timeout, for a directory that may hang.
#pragma once

#include <atomic>
#include <list>

#include "common/os/detached_call.h"
#include "common/os/files.h"

namespace shoal {

// Forwards calls to `inner`. A call on a path at or below `directory` fails with kTimeout after `limit`, but may still
// take effect later. Until the hung call returns, all other calls in the directory fail at once. Not thread-safe,
// except for SetLimit.
class TimedFiles final : public Files {
 public:
  TimedFiles(Files& inner, std::string directory, Duration limit)
      : inner_(inner), directory_(std::move(directory)), limit_(limit) {}
  void SetDirectory(std::string directory) { directory_ = std::move(directory); }
  // Changes the timeout, also for the call in progress.
  void SetLimit(Duration limit) { limit_ = limit; }

  Result<std::unique_ptr<DiskFile>> Open(const std::string& path, Mode mode) override;
  Result<std::vector<std::string>> List(const std::string& path) override;
  Status CreateDirectory(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Unlink(const std::string& path) override;
  Status Link(const std::string& from, const std::string& to) override;
  Status RemoveDirectory(const std::string& path) override;
  Result<bool> Exists(const std::string& path) override;
  Status SyncDirectory(const std::string& path) override;
  Result<FileSystemSpace> Space(const std::string& path) override;
  Result<std::unique_ptr<DiskFile>> Lock(const std::string& path) override;

 private:
  class File;
  bool Covers(const std::string& path) const { return (path + "/").starts_with(directory_ + "/"); }
  bool Hangs();
  bool Finishes(std::function<void()> work);
  template <typename Work>
  std::invoke_result_t<Work> Call(Work work);
  template <typename Method, typename... Rest>
  auto At(Method method, const std::string& path, Rest... rest);

  Files& inner_;
  std::string directory_;
  std::atomic<Duration> limit_;
  std::list<DetachedCall> calls_;  // calls that may still be running
};

}  // namespace shoal
