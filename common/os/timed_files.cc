#include "common/os/timed_files.h"

#include <algorithm>

#include "common/base/clock.h"

namespace shoal {

bool TimedFiles::Hangs() {
  calls_.remove_if([](const DetachedCall& call) { return call.Await({}); });
  return !calls_.empty();
}

bool TimedFiles::Finishes(std::function<void()> work) {
  const bool hangs = Hangs();
  const DetachedCall& call = calls_.emplace_back(std::move(work));
  for (const auto begun = Now(); !hangs && Now() - begun < limit_.load();) {
    if (call.Await(100ms)) return true;
  }
  return false;
}

template <typename Work>
std::invoke_result_t<Work> TimedFiles::Call(Work work) {
  const auto result = std::make_shared<std::invoke_result_t<Work>>();
  if (!Hangs() && Finishes([result, work = std::move(work)] { *result = work(); })) return std::move(*result);
  return Fail(ErrorCode::kTimeout, directory_ + " does not answer: check the disk or server behind it");
}

template <typename Method, typename... Rest>
auto TimedFiles::At(Method method, const std::string& path, Rest... rest) {
  const auto work = std::bind_front(method, &inner_, path, rest...);
  return Covers(path) ? Call(work) : work();
}

// An open file whose calls time out. They use their own copies of the buffers, as a hung call may outlive its caller.
class TimedFiles::File final : public DiskFile {
 public:
  File(TimedFiles& owner, std::unique_ptr<DiskFile> file) : owner_(owner), file_(std::move(file)) {}
  ~File() override {
    owner_.Finishes([closing = std::move(file_)] {});
  }

  Result<size_t> Read(uint64_t offset, std::span<uint8_t> into) override {
    return ReadBy(&DiskFile::Read, offset, into);
  }
  Result<size_t> ReadCached(uint64_t, std::span<uint8_t>) override { return Fail(ErrorCode::kWouldBlock); }
  Result<size_t> ReadDisk(uint64_t offset, std::span<uint8_t> into) override {
    return ReadBy(&DiskFile::ReadDisk, offset, into);
  }
  Status Write(uint64_t offset, std::span<const uint8_t> bytes) override {
    return Do<Status>(&DiskFile::Write, offset, std::vector(bytes.begin(), bytes.end()));
  }
  Status SyncData() override { return Do<Status>(&DiskFile::SyncData); }
  Status SyncFileSystem() override { return Do<Status>(&DiskFile::SyncFileSystem); }
  Status Truncate(uint64_t size) override { return Do<Status>(&DiskFile::Truncate, size); }
  Status PunchHole(uint64_t offset, uint64_t length) override {
    return Do<Status>(&DiskFile::PunchHole, offset, length);
  }
  Result<uint64_t> Size() override { return Do<Result<uint64_t>>(&DiskFile::Size); }
  Result<uint64_t> AllocatedBytes() override { return Do<Result<uint64_t>>(&DiskFile::AllocatedBytes); }

 private:
  template <typename Outcome, typename Method, typename... Arguments>
  Outcome Do(Method method, Arguments... arguments) {
    return owner_.Call(std::bind_front(method, file_, std::move(arguments)...));
  }
  Result<size_t> ReadBy(decltype(&DiskFile::Read) method, uint64_t offset, std::span<uint8_t> into) {
    const auto bytes = std::make_shared<std::vector<uint8_t>>(into.size());
    Result<size_t> got = owner_.Call([file = file_, method, offset, bytes] { return (*file.*method)(offset, *bytes); });
    std::copy_n(bytes->begin(), got.value_or(0), into.begin());
    return got;
  }

  TimedFiles& owner_;
  std::shared_ptr<DiskFile> file_;
};

Result<std::unique_ptr<DiskFile>> TimedFiles::Open(const std::string& path, Mode mode) {
  TRY_ASSIGN(std::unique_ptr<DiskFile> file, At(&Files::Open, path, mode));
  if (!Covers(path)) return file;
  return std::make_unique<File>(*this, std::move(file));
}

Result<std::vector<std::string>> TimedFiles::List(const std::string& path) { return At(&Files::List, path); }
Status TimedFiles::CreateDirectory(const std::string& path) { return At(&Files::CreateDirectory, path); }
Status TimedFiles::Rename(const std::string& from, const std::string& to) { return At(&Files::Rename, from, to); }
Status TimedFiles::Unlink(const std::string& path) { return At(&Files::Unlink, path); }
Status TimedFiles::Link(const std::string& from, const std::string& to) { return At(&Files::Link, from, to); }
Status TimedFiles::RemoveDirectory(const std::string& path) { return At(&Files::RemoveDirectory, path); }
Result<bool> TimedFiles::Exists(const std::string& path) { return At(&Files::Exists, path); }
Status TimedFiles::SyncDirectory(const std::string& path) { return At(&Files::SyncDirectory, path); }
Result<FileSystemSpace> TimedFiles::Space(const std::string& path) { return At(&Files::Space, path); }
Result<std::unique_ptr<DiskFile>> TimedFiles::Lock(const std::string& path) { return At(&Files::Lock, path); }

}  // namespace shoal
