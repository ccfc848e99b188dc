#include "metaserver/standby/log_file.h"

#include <algorithm>
#include <charconv>
#include <cstring>

#include "common/base/checksum.h"

namespace shoal::meta::standby {
namespace {

constexpr size_t kHeader = 12;  // bytes of a record's header: its length and checksum

void Put(std::string* out, const auto& number) { out->append(reinterpret_cast<const char*>(&number), sizeof number); }

// Consumes numbers and bytes from the front of `left`. Take returns false if too few bytes are left.
struct Reader {
  std::string_view left;
  bool Take(auto* number) {
    if (left.size() < sizeof *number) return false;
    left.copy(reinterpret_cast<char*>(number), sizeof *number);
    left.remove_prefix(sizeof *number);
    return true;
  }
  bool Take(Position* at) { return Take(&at->term) && Take(&at->txn); }
  bool Take(uint32_t size, std::string* bytes) {
    if (left.size() < size) return false;
    *bytes = left.substr(0, size);
    left.remove_prefix(size);
    return true;
  }
};

// Applies one on-disk record to `log`, and sets `last` to its last entry. Returns false if the record is malformed.
bool Replay(std::string_view record, GroupLog* log, Position* last) {
  Reader reader{record};
  Position after;
  if (!reader.Take(&after)) return false;
  if (log->Has(after)) {
    log->CutBehind(after);
  } else {
    *log = GroupLog(after);
  }
  while (!reader.left.empty()) {
    Group group;
    uint32_t size;
    std::string changes;
    if (!reader.Take(&group.at) || !reader.Take(&size) || !reader.Take(size, &changes)) return false;
    group.changes = std::make_shared<const std::string>(std::move(changes));
    *last = group.at;
    log->Append(std::move(group));
  }
  return true;
}

// Returns the numbers of the log files in `dir`, ascending.
Result<std::vector<uint64_t>> LogNumbers(Files& files, const std::string& dir) {
  TRY_ASSIGN(auto names, files.List(dir));
  std::vector<uint64_t> numbers;
  for (const std::string& name : names) {
    uint64_t number = 0;
    if (!name.starts_with("log.")) continue;
    auto [end, error] = std::from_chars(name.data() + 4, name.data() + name.size(), number);
    if (error == std::errc() && end == name.data() + name.size()) numbers.push_back(number);
  }
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

}  // namespace

Result<std::unique_ptr<LogFile>> LogFile::Open(Files& files, std::string dir, std::optional<Position> state,
                                               uint64_t max_bytes) {
  std::unique_ptr<LogFile> log(new LogFile(files, std::move(dir), max_bytes));
  TRY(log->Load());
  if (state && !log->found_.Has(*state)) {
    if (log->found_.end() > *state) {
      return Fail(ErrorCode::kCorrupt, log->dir_ + " starts after the metadata ends: transactions are missing");
    }
    // The log ends before the database, as after a power cut, or is new. Restart it at the database's position.
    log->found_ = GroupLog(*state);
    TRY(log->Append(*state, {}));
    TRY(log->Sync());
  }
  return log;
}

Status LogFile::SetAside(Files& files, const std::string& dir) {
  TRY_ASSIGN(const std::vector<uint64_t> numbers, LogNumbers(files, dir));
  for (const uint64_t number : numbers) {
    const std::string path = dir + "/log." + std::to_string(number);
    TRY(files.Rename(path, path + ".damaged"));
  }
  return files.SyncDirectory(dir);
}

Status LogFile::Load() {
  TRY_ASSIGN(std::vector<uint64_t> numbers, LogNumbers(files_, dir_));
  // Old log files are deleted without a sync in between, so a power cut may bring one back while a later one stays
  // deleted. Delete such leftovers: all files before the last gap in the numbers.
  for (size_t i = numbers.size(); i-- > 1;) {
    if (numbers[i - 1] + 1 == numbers[i]) continue;
    for (size_t old = 0; old < i; ++old) {
      TRY(files_.Unlink(Path(numbers[old])));
    }
    numbers.erase(numbers.begin(), numbers.begin() + static_cast<ptrdiff_t>(i));
    break;
  }
  for (uint64_t number : numbers) {
    TRY_ASSIGN(bool whole, Read(number));
    if (whole) continue;
    // Each file is synced before the next one is begun, so a power cut can damage only the last.
    if (number != numbers.back()) return Fail(ErrorCode::kCorrupt, Path(number) + " is damaged");
    damaged_ = true;
  }
  if (parts_.empty()) return Begin(1);
  // Sync the last file, as the previous process may have left unsynced writes in it.
  TRY_ASSIGN(file_, files_.Open(Path(parts_.back().number), Files::Mode::kReadWrite));
  if (damaged_) {
    TRY(file_->Truncate(size_));
  }
  TRY(file_->SyncData());
  return files_.SyncDirectory(dir_);
}

// Reads one log file into found_, and returns whether all of it is valid. Leaves size_ and chain_ at the end of the
// valid part.
Result<bool> LogFile::Read(uint64_t number) {
  TRY_ASSIGN(std::string content, ReadSmallFile(files_, Path(number), 1ull << 32));
  parts_.push_back({number, parts_.empty() ? Position{} : parts_.back().last});
  size_ = 0;
  chain_ = number;
  while (content.size() - size_ >= kHeader) {
    uint32_t length;
    uint64_t sum;
    std::memcpy(&length, content.data() + size_, sizeof length);
    std::memcpy(&sum, content.data() + size_ + sizeof length, sizeof sum);
    if (length > content.size() - size_ - kHeader) return false;
    const std::string_view record(content.data() + size_ + kHeader, length);
    // Each checksum is seeded with the previous record's, so leftovers of an earlier, longer file don't pass as
    // records.
    if (sum != Checksum(record, chain_) || !Replay(record, &found_, &parts_.back().last)) return false;
    chain_ = sum;
    size_ += kHeader + length;
  }
  return size_ == content.size();
}

Status LogFile::Begin(uint64_t number) {
  TRY_ASSIGN(std::shared_ptr<DiskFile> file, files_.Open(Path(number), Files::Mode::kCreate));
  TRY(files_.SyncDirectory(dir_));
  parts_.push_back({number, parts_.empty() ? Position{} : parts_.back().last});
  size_ = 0;
  chain_ = number;
  const MutexLock lock(mutex_);
  file_ = std::move(file);
  return {};
}

Status LogFile::Final(Status status) {
  const MutexLock lock(mutex_);
  if (health_ && !status) health_ = status;
  return health_;
}

Status LogFile::Append(Position after, std::span<const Group> groups) {
  TRY(Final({}));
  return Final(Write(after, groups));
}

Status LogFile::Write(Position after, std::span<const Group> groups) {
  if (IsFull()) {
    TRY(file_->SyncData());
    TRY(Begin(parts_.back().number + 1));
  }
  std::string bytes(kHeader, '\0');
  Put(&bytes, after.term);
  Put(&bytes, after.txn);
  for (const Group& group : groups) {
    Put(&bytes, group.at.term);
    Put(&bytes, group.at.txn);
    Put(&bytes, static_cast<uint32_t>(group.changes->size()));
    bytes += *group.changes;
  }
  const auto length = static_cast<uint32_t>(bytes.size() - kHeader);
  const uint64_t sum = Checksum(std::string_view(bytes).substr(kHeader), chain_);
  std::memcpy(bytes.data(), &length, sizeof length);
  std::memcpy(bytes.data() + sizeof length, &sum, sizeof sum);
  TRY(file_->Write(size_, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}));
  size_ += bytes.size();
  chain_ = sum;
  if (!groups.empty()) parts_.back().last = groups.back().at;
  return {};
}

Status LogFile::Sync() {
  std::shared_ptr<DiskFile> file;
  {
    const MutexLock lock(mutex_);
    if (!health_) return health_;
    file = file_;
  }
  return Final(file->SyncData());
}

Status LogFile::Forget(Position through) {
  while (parts_.size() > 1 && parts_.front().last <= through) {
    TRY(files_.Unlink(Path(parts_.front().number)));
    parts_.pop_front();
  }
  return {};
}

}  // namespace shoal::meta::standby
