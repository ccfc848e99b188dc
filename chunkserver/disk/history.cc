// The methods of History that maintain DIR/history and detect files replaced while the server was down.
#include "chunkserver/disk/history.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>

#include "common/base/clock.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr int64_t kSecondNs = 1'000'000'000;
constexpr int64_t kSeenEveryNs = 30 * kSecondNs;
// After a crash, a file that changed more than this long after the last timestamp in DIR/history counts as changed by
// another program. Earlier changes may be the crashed process's own.
constexpr int64_t kUnseenNs = 120 * kSecondNs;

// Returns whether the file seems to have been renamed, or copied with its times. Both leave ctime later than mtime,
// whereas a write sets the two alike.
bool WasPlaced(const FileTimes& times) { return times.changed_ns - times.modified_ns > kSecondNs / 2000; }

}  // namespace

History::History(Files& files, std::string directory)
    : files_(files), directory_(std::move(directory)), last_writes_(LastWrite::kPlaces) {}

bool History::Open(const DirectoryIdentity& identity) {
  auto file = files_.Open(path(), Files::Mode::kRead);
  if (file) before_ = ReadHistoryHeader(**file);
  const std::optional<DirectoryIdentity> whose = before_ ? before_->Identity() : std::nullopt;
  if (!whose || whose->server_uuid != identity.server_uuid) before_.reset();
  if (before_) {
    header_ = *before_;
    disk_ = header_.disk;  // set here in case the file can't be written later
    mark_ = header_.mark;
    started_ns_ = header_.started_ns;
    witnessed_ = ReadSealed<WitnessedMarks>(**file, WitnessedMarks::kOffset).value_or(WitnessedMarks());
    crash_ =
        was_killed() ? LastCrash{before_->seen_ns} : ReadSealed<LastCrash>(**file, LastCrash::kOffset).value_or({});
    // Ignore read errors: entries that were not read fail their checksum.
    (void)(*file)->Read(LastWrite::kOffset,
                        {reinterpret_cast<uint8_t*>(last_writes_.data()), last_writes_.size() * sizeof(LastWrite)});
  } else {
    std::random_device random;
    header_.disk = (uint64_t{random()} << 32 | random()) | 1;
  }
  header_.SetIdentity(identity);
  return !before_ || before_->clean;
}

void History::SetRun(uint64_t run, bool kept) {
  header_.run = run;
  judge_times_ = before_ && kept;
}

// Returns whether the replica and pack files have the same names and mtimes as at the last clean stop. `cp -a` and
// chown preserve those, but an older copy of a file has another mtime.
bool History::IsAsAtStop() {
  if (!as_at_stop_) as_at_stop_ = before_->files != 0 && before_->files == DigestOfFiles(files_, directory_);
  return *as_at_stop_;
}

bool History::WasReplaced(const FileTimes& times) {
  if (!judge_times_ || times.changed_ns <= before_->started_ns) return false;
  if (before_->clean && times.changed_ns > before_->seen_ns) return !IsAsAtStop();
  return WasPlaced(times) || times.changed_ns > before_->seen_ns + kUnseenNs;
}

void History::Begin(const ReplicaIndex& all, size_t count, const std::vector<Name>& replaced) {
  const MutexLock writing(writing_);
  const Status listed = header_.listed ? suspects_.Load(files_, directory_, all) : Status();
  if (!listed) Tell(fmt::format("{}: all its replicas are compared with other copies", listed.error().message));
  if (!listed || header_.all_suspect) {
    for (ReplicaIndex::Cursor cursor(all); cursor.entry(); cursor.Next()) suspects_.Add({cursor.entry()->name()});
  }
  suspects_.Add(replaced, Suspects::Sign::kFileTimes);
  if (!replaced.empty()) {
    Tell(fmt::format(
        "{}: the files of {} of {} replicas were put back or changed by somebody else. They are not used until they have been compared with other copies",
        directory_, replaced.size(), count));
  }
  begun_ = true;
  header_.clean = false;
  header_.files = 0;
  header_.started_ns = std::max(header_.seen_ns, WallClock());
  if (!before_) (void)files_.Unlink(path());  // no valid header was read, so delete any damaged or foreign file
  if (Status written = Write(header_, true); !written)
    LogWarning("an older copy of {} may not be recognised: {}", directory_, written.error().message);
}

Status History::End() {
  const MutexLock writing(writing_);
  if (!file()) return {};
  if (LookAtFile() != Fate::kUntouched || put_back_)
    return Fail(ErrorCode::kCorrupt, path() + " was changed by somebody else");
  HistoryHeader header = header_;
  header.clean = true;
  header.files = DigestOfFiles(files_, directory_);
  return Write(header, true);
}

Status History::SetIdentity(const DirectoryIdentity& identity) {
  const MutexLock writing(writing_);
  HistoryHeader header = header_;
  header.SetIdentity(identity);
  if (file()) return Write(header, false);
  header_ = header;
  return {};
}

// Checks whether another program has deleted, damaged or replaced DIR/history. Requires writing_.
History::Fate History::LookAtFile() {
  const std::shared_ptr<DiskFile> ours = file();
  if (!ours || !stored_) return Fate::kUntouched;
  auto named = files_.Open(path(), Files::Mode::kRead);
  if (!named) return named.error().code == ErrorCode::kNotFound ? Fate::kGone : Fate::kUntouched;
  const std::optional<HistoryHeader> found = ReadHistoryHeader(**named);
  if (found && *found != header_) return Fate::kPutBack;
  return found && (*named)->Number() == ours->Number() ? Fate::kUntouched : Fate::kGone;
}

History::Fate History::Look() {
  const MutexLock writing(writing_);
  return std::exchange(put_back_, false) ? Fate::kPutBack : LookAtFile();
}

void History::Upkeep(Fate fate) {
  const MutexLock writing(writing_);
  if (!begun_) return;
  if (fate != Fate::kUntouched) {
    if (fate == Fate::kGone) Tell(path() + " was deleted or damaged, and is written again");
    (void)files_.Unlink(path());
    stored_ = false;
    const MutexLock lock(mutex_);
    file_ = nullptr;
  }
  const Result<bool> listed = suspects_.Save(files_, directory_, false);
  const bool same = listed ? !header_.all_suspect && *listed == (header_.listed != 0) : header_.all_suspect != 0;
  if (stored_ && same && WallClock() - header_.seen_ns < kSeenEveryNs) return;
  if (Status written = Write(header_, false); !written) LogDebug("{}", written.error().message);
}

Status History::OpenFile() {
  auto file = files_.Open(path(), Files::Mode::kReadWrite);
  if (!file && file.error().code == ErrorCode::kNotFound) file = files_.Open(path(), Files::Mode::kCreate);
  if (!file) return Fail(std::move(file).error());
  TRY(files_.SyncDirectory(directory_));
  const MutexLock lock(mutex_);
  file_ = std::move(*file);
  return {};
}

// Writes and syncs `header`. First saves the list of possibly outdated replicas: the old header is the evidence against
// them, so a restart could not detect them again once it is overwritten. Requires writing_.
Status History::Write(HistoryHeader header, bool exact) {
  put_back_ |= LookAtFile() == Fate::kPutBack;
  const Result<bool> listed = suspects_.Save(files_, directory_, exact);
  header.listed = listed.value_or(false);
  header.all_suspect = put_back_ || (!listed && !suspects_.empty());
  // Never lower the timestamp, even if the clock was set back: replica files would seem to have changed after it.
  header.seen_ns = std::max(header.seen_ns, WallClock());
  if (!file()) {
    TRY(OpenFile());
  }
  stored_ = false;
  if (LastCrash crash = crash_; crash.seen_ns != 0) {
    TRY(WriteSealed(*file(), LastCrash::kOffset, crash));
  }
  TRY(WriteSealed(*file(), 0, header));
  header_ = header;
  TRY(file()->SyncData());
  stored_ = true;
  const MutexLock lock(mutex_);
  disk_ = header.disk;
  mark_ = header.mark;
  started_ns_ = header.started_ns;
  return {};
}

std::shared_ptr<DiskFile> History::file() const {
  const MutexLock lock(mutex_);
  return file_;
}

void History::Witness(WitnessedMarks marks) {
  if (const std::shared_ptr<DiskFile> open = file()) (void)WriteSealed(*open, WitnessedMarks::kOffset, marks);
  const MutexLock lock(mutex_);
  witnessed_ = marks;
}

WitnessedMarks History::witnessed() const {
  const MutexLock lock(mutex_);
  return witnessed_;
}

void History::Tell(std::string finding) {
  constexpr size_t kMaxFindings = 16;
  LogWarning("{}", finding);
  const MutexLock lock(mutex_);
  if (findings_.size() < kMaxFindings) findings_.push_back(std::move(finding));
  else findings_.back() = path() + ": more was found; see the log of the chunkserver";
  if (on_news_) on_news_();
}

std::vector<std::string> History::TakeFindings() {
  const MutexLock lock(mutex_);
  return std::exchange(findings_, {});
}

}  // namespace shoal
