#include "chunkserver/disk/name_sync.h"

#include <map>

namespace shoal {
namespace {
constexpr size_t kOneByOne = 8;  // more directories than that: the whole file system
}  // namespace

void NameSync::Wait(std::string directory, Done done) {
  std::lock_guard lock(mutex_);
  waiting_.push_back({std::move(directory), std::move(done)});
  if (waiting_.size() == 1) queue_.Push([this] { Run(); });
}

void NameSync::Run() {
  std::vector<Waiter> waiting;
  {
    std::lock_guard lock(mutex_);
    waiting.swap(waiting_);
  }
  std::map<std::string, Status> synced;
  for (const Waiter& waiter : waiting) synced.try_emplace(waiter.directory);
  synced.erase("");
  const Status packed = packs_.SyncRemoved();  // also for a file: it may just have been unpacked
  Status all = synced.size() > kOneByOne ? SyncAll() : Fail(ErrorCode::kNotSupported);
  const bool each = !all && all.error().code == ErrorCode::kNotSupported;
  for (auto& [directory, status] : synced) status = each ? files_.SyncDirectory(directory) : all;
  for (const Waiter& waiter : waiting) waiter.done(packed ? synced[waiter.directory] : packed);
}

Status NameSync::SyncAll() {
  if (!all_) {
    TRY_ASSIGN(all_, files_.Open(path_ + "/identity", Files::Mode::kRead));
  }
  return all_->SyncFileSystem();
}

}  // namespace shoal
