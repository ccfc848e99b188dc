// The methods of History that record writes and raise the directory's write progress counter, the mark.
#include <algorithm>

#include "chunkserver/disk/history.h"
#include "common/base/clock.h"

namespace shoal {
namespace {

// A pause in writes may mean that a disk snapshot was just taken. So the first write after a pause of kWritePause
// raises the directory's write progress counter at once, which makes such a snapshot recognizable as old. This happens
// at most once per kResumedEvery.
constexpr Duration kWritePause = 30ms;
constexpr Duration kResumedEvery = 250ms;
// Limit on the list of recently written chunks. When the list is full, the directory's write progress counter is raised
// early, which empties the list.
constexpr size_t kMaxTouched = 512;

uint64_t KeyOfReplica(const History::Name& name, ChunkVersion version) {
  const uint64_t whose[] = {name.first.value, name.second.value};
  return Checksum(whose, sizeof whose, version.value);
}

}  // namespace

void History::Touch(ChunkId chunk) {
  const MutexLock lock(mutex_);
  if (touched_.size() < kMaxTouched && touched_.insert(chunk.value).second && on_news_) on_news_();
}

void History::Untouch(ChunkId chunk) {
  const MutexLock lock(mutex_);
  if (touched_.erase(chunk.value) > 0 && on_news_) on_news_();
}

void History::WillWrite(const Name& name, ChunkVersion version) {
  const MutexLock noting(noting_);
  std::optional<LastWrite> last = LastWriteOf(name, version);
  if (!last || last->seal == 0) return;
  last->seal = 0;
  last->Seal();
  Note(name, *last);
}

void History::Wrote(const Name& name, ChunkVersion version, LastWrite write) {
  write.replica = KeyOfReplica(name, version);
  write.Seal();
  const MutexLock noting(noting_);
  Note(name, write);
  const SteadyTime now = Now();
  const MutexLock lock(mutex_);
  const bool resumed = now - last_write_ >= kWritePause && now - last_resumed_ >= kResumedEvery;
  last_write_ = now;
  if (resumed) last_resumed_ = now;
  resumed_ |= resumed;
  if ((!std::exchange(written_, true) || resumed) && on_news_) on_news_();
}

void History::Note(const Name& name, LastWrite write) {
  const size_t place = name.first.value % LastWrite::kPlaces;
  MutexLock lock(mutex_);
  last_writes_[place] = write;
  const std::shared_ptr<DiskFile> open = file_;
  lock.Unlock();
  // Ignore write errors: a missing record is never evidence that a replica is outdated.
  if (open) (void)open->Write(LastWrite::kOffset + place * sizeof write, RawBytes(write));
}

std::optional<LastWrite> History::LastWriteOf(const Name& name, ChunkVersion version) const {
  const MutexLock lock(mutex_);
  const LastWrite& write = last_writes_[name.first.value % LastWrite::kPlaces];
  return write.replica == KeyOfReplica(name, version) && write.Valid() ? std::optional(write) : std::nullopt;
}

bool History::BeginAdvance(Duration interval) {
  const MutexLock lock(mutex_);
  const bool due = resumed_ || touched_.size() >= kMaxTouched || Now() - last_advance_ >= interval;
  if (!written_ || !due || advancing_) return false;
  advancing_ = true;
  return true;
}

Status History::Advance(uint64_t above) {
  const MutexLock writing(writing_);
  {
    const MutexLock lock(mutex_);
    written_ = resumed_ = false;
    last_advance_ = Now();
    // After an advance has failed, touched_before_ still holds its chunks. Keep those, but bound the set's growth.
    if (touched_before_.size() < kMaxTouched) touched_before_.merge(touched_);
    touched_.clear();
  }
  HistoryHeader header = header_;
  header.mark = std::max(header.mark, above) + 1;
  Status written = begun_ ? Write(header, false) : Fail(ErrorCode::kIo, directory_ + " is not in use");
  const MutexLock lock(mutex_);
  advancing_ = false;
  if (written) touched_before_.clear();
  if (on_news_) on_news_();
  return written;
}

History::Position History::position() const {
  const MutexLock lock(mutex_);
  Position position{disk_, mark_, touched_, started_ns_};
  position.touched.insert(touched_before_.begin(), touched_before_.end());
  return position;
}

bool History::written() const {
  const MutexLock lock(mutex_);
  return written_;
}

void History::OnNews(std::function<void()> callback) {
  const MutexLock lock(mutex_);
  on_news_ = std::move(callback);
}

}  // namespace shoal
