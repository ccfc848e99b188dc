#include "metaserver/check/run.h"

#include <fmt/format.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <condition_variable>

#include "metaserver/db/on_threads.h"

namespace shoal::meta {
namespace {

const size_t kKept = TestCap<size_t>(1000);  // findings and mends; beyond that they are counted only
const size_t kPartsAhead = TestCap<size_t>(64);
constexpr size_t kScratchBatch = 1 << 20;
// The kinds of keys in the scratch database.
constexpr KeyKind kScratchName = KeyKind::kDentry, kScratchUse = KeyKind::kBackref;

}  // namespace

pb::MetaFinding* CheckRun::Note(const char* check, const Key& where, std::string what) {
  ++result.problems;
  if (result.findings.size() >= kKept) return nullptr;
  pb::MetaFinding& finding = result.findings.emplace_back();
  finding.set_check(check);
  finding.set_where(where.ToString());
  finding.set_what(std::move(what));
  return &finding;
}

void CheckRun::Problem(const char* check, const Key& where, std::string what, const char* next) {
  if (pb::MetaFinding* finding = Note(check, where, std::move(what))) finding->set_next(next);
}

void CheckRun::Mendable(const char* check, const Key& where, std::string what, const Key& key, Mend mend) {
  if (result.mends.size() < kKept) result.mends.push_back({key, std::move(mend)});
  pb::MetaFinding* finding = Note(check, where, std::move(what));
  if (!finding) return;
  finding->set_mendable(true);
  finding->set_next("stop the metaserver, then run: shoal meta check --dir DIR --mend");
}

void CheckRun::Deletable(const char* check, const Key& key, std::string what) {
  Mendable(check, key, std::move(what), key, [](const std::string&) { return std::string(); });
}

static Status ScratchWritten(const leveldb::Status& written) {
  if (!written.ok()) return Fail(ErrorCode::kIo, "writing temporary data of the check: " + written.ToString());
  return {};
}

Status CheckRun::PutScratch(const Key& key, const std::string& value) {
  if (!unwritten_) return ScratchWritten(scratch_->Put(leveldb::WriteOptions(), SliceOf(key), value));
  unwritten_->Put(SliceOf(key), value);
  return unwritten_->ApproximateSize() < kScratchBatch ? Status() : WriteScratch();
}

Status CheckRun::WriteScratch() {
  TRY(ScratchWritten(scratch_->Write(leveldb::WriteOptions(), unwritten_)));
  unwritten_->Clear();
  return {};
}

// One call of InParts.
class CheckRun::Parts {
 public:
  Parts(CheckRun& whole, const ScanRange& range) : whole_(whole), blank_(whole), keys_(whole.reader(), range) {
    blank_.result = {};
    blank_.inodes = blank_.file_bytes = blank_.chunks = 0;
    next_ = Cut({});
  }

  Status Run(FunctionRef<Status(CheckRun&, const CheckPart&)> check) {
    OnThreads(next_->end.empty() ? 1 : whole_.split.threads, [&](size_t) {
      while (CheckNext(check)) {
      }
    });
    return status_;
  }

 private:
  // Passing over the keys takes a small share of the time of their check, which will find what can't be read.
  CheckPart Cut(const Key& first) {
    for (size_t i = 0; keys_.valid() && (i < whole_.split.records || keys_.key().numbers() == 0); ++i) keys_.Next();
    return {first, keys_.valid() ? keys_.key() : Key()};
  }

  bool CheckNext(FunctionRef<Status(CheckRun&, const CheckPart&)> check) {
    std::unique_lock lock(mutex_);
    // Those that are done wait in memory for an earlier one, such as a huge directory.
    added_more_.wait(lock, [this] { return done_.size() < kPartsAhead; });
    if (!next_ || !status_) return false;
    const CheckPart part = *next_;
    const size_t number = taken_++;
    next_ = part.end.empty() ? std::nullopt : std::optional(Cut(part.end));
    lock.unlock();
    auto run = std::make_unique<CheckRun>(blank_);
    leveldb::WriteBatch unwritten;
    run->unwritten_ = &unwritten;
    Status checked = check(*run, part);
    if (checked) checked = run->WriteScratch();
    lock.lock();
    if (status_) status_ = std::move(checked);
    done_.emplace(number, std::move(run));
    for (; done_.contains(added_); done_.erase(added_++)) whole_.Add(*done_.at(added_));
    added_more_.notify_all();
    return true;
  }

  CheckRun& whole_;
  CheckRun blank_;
  std::mutex mutex_;  // guards what follows, and whole_
  std::condition_variable added_more_;
  Cursor keys_;
  std::optional<CheckPart> next_;
  size_t taken_ = 0, added_ = 0;
  std::map<size_t, std::unique_ptr<CheckRun>> done_;
  Status status_;
};

Status CheckRun::InParts(const ScanRange& range, FunctionRef<Status(CheckRun&, const CheckPart&)> check) {
  return Parts(*this, range).Run(check);
}

void CheckRun::Add(CheckRun& part) {
  const auto append = [](auto& all, auto& more) {
    const auto room = static_cast<ptrdiff_t>(std::min(more.size(), kKept - all.size()));
    std::move(more.begin(), more.begin() + room, std::back_inserter(all));
  };
  append(result.findings, part.result.findings);
  append(result.mends, part.result.mends);
  result.problems += part.result.problems;
  result.names += part.result.names;
  result.replicas += part.result.replicas;
  inodes += part.inodes;
  file_bytes += part.file_bytes;
  chunks += part.chunks;
  if (unreadable.empty()) unreadable = part.unreadable;
  incomplete |= part.incomplete;
  saw_trash |= part.saw_trash;
}

Status CheckRun::AddName(InodeId inode, InodeId parent, uint64_t cookie, uint32_t type) {
  pb::DentryRecord name;
  name.set_type(type);
  return PutScratch(Key(kScratchName, inode.value, parent.value, cookie), name.SerializeAsString());
}

RecordCursor<pb::DentryRecord> CheckRun::SortedNames(const CheckPart& part) const {
  return {scratch(), part.Of(kScratchName)};
}

void CheckRun::NeedFeature(const char* feature, const Key& where) {
  if (std::ranges::count(cluster.features(), std::string(feature)) > 0) return;
  const std::lock_guard lock(shared_->mutex);
  if (!shared_->needed_features.insert(feature).second) return;
  Problem("features", where, fmt::format("it needs the feature \"{}\", which the cluster record lacks", feature),
          "restore a backup, and start no older version of Shoal on this metadata");
}

Status CheckRun::AddUse(Use use, uint64_t id) {
  return PutScratch(Key(kScratchUse, static_cast<uint64_t>(use), id, shared_->uses++), "");
}

Result<uint64_t> UseCounts::Of(Use use, uint64_t id) {
  uint64_t count = 0;
  for (cursor_.Seek(Key(kScratchUse, static_cast<uint64_t>(use), id)); cursor_.valid(); cursor_.Next()) ++count;
  if (cursor_.db_status().ok()) return count;
  return Fail(ErrorCode::kIo, "reading temporary data of the check: " + cursor_.db_status().ToString());
}

bool IdWasGiven(const CheckRun& run, uint64_t id, uint64_t bound) {
  uint64_t incarnation = IncarnationOfId(id), number = SerialOfId(id);
  return number < bound && incarnation >= 1 && incarnation <= run.life.incarnation();
}

}  // namespace shoal::meta
