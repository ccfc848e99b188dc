// TimedFiles: a directory that may hang, without hanging whoever uses it.
#pragma once

#include <atomic>
#include <list>

#include "common/os/detached_call.h"
#include "common/os/files.h"

namespace shoal {

// Passes all calls on to `inner`. One for `directory` or below it fails with kTimeout after the limit, and may still
// take effect later. Until it returns, all others there fail at once. One thread, except for SetLimit.
class TimedFiles final : public Files {
 public:
  TimedFiles(Files& inner, std::string directory, Duration limit)
      : inner_(inner), directory_(std::move(directory)), limit_(limit) {}
  void SetDirectory(std::string directory) { directory_ = std::move(directory); }
  // Also for the call under way.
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
  std::list<DetachedCall> calls_;  // that may not have returned
};

}  // namespace shoal
