#include "metaserver/survey/file_walk.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <memory>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/db/on_threads.h"
#include "metaserver/survey/held_walk.h"

namespace shoal::meta {
namespace {

const size_t kMaxSeen = TestCap<size_t>(1'000'000);
constexpr size_t kPathBytesAhead = 1 << 20;
const size_t kNamesForThread = TestCap<size_t>(64);  // each reading thread must get at least this many names

}  // namespace

bool WalkVisitor::IsFirstVisit(ChunkId chunk, const pb::ChunkRecord& record) {
  if (record.references() <= 1) return true;
  return shared_.size() < kMaxSeen ? shared_.insert(chunk.value).second : !shared_.contains(chunk.value);
}

bool WalkVisitor::may_repeat() const { return shared_.size() >= kMaxSeen; }

bool FileWalk::may_repeat() const { return seen_.size() >= kMaxSeen || held_may_repeat_; }

FileWalk::FileWalk(leveldb::DB* db, InodeId start, size_t threads)
    : snapshot_(db), reader_{db, snapshot_.get()}, start_(start), threads_(threads) {}

FileWalk::~FileWalk() = default;

Status FileWalk::Step(WalkVisitor& visitor, size_t steps) {
  if (!started_) {
    started_ = true;
    Named start{.inode = start_};
    start.read = Read(start);
    TRY(Visit(start, visitor));
    if (!untyped_.empty()) held_ = std::make_unique<HeldWalk>(reader_, start_);
  }
  Cursor extents(reader_);
  for (size_t i = 0; i < steps && !done_ && !visitor.Full(); i++) {
    if (file_) {
      TRY(NextChunk(extents, visitor));
    } else if (!ahead_.empty()) {
      TRY(Visit(ahead_.front(), visitor));
      ahead_.pop_front();
    } else if (HasNames()) {
      const Status listed = List(steps);
      ReadAhead();
      TRY(listed);
      if (ahead_.empty()) break;  // the listing found only directories, and has used up this call's steps
    } else if (held_) {
      TRY_ASSIGN(const bool more, held_->Step(visitor));
      held_may_repeat_ = held_->may_repeat();
      if (!more) held_.reset();
    } else {
      done_ = true;
    }
  }
  done_ |= !file_ && !HasNames() && !held_;
  return extents.status();
}

// Starts listing `directory`. Requires that `path_` holds its path.
void FileWalk::Descend(InodeId directory) {
  directories_++;
  frames_.push_back({directory, path_.size(), Key(KeyKind::kDentry, directory.value)});
}

Status FileWalk::List(size_t steps) {
  if (frames_.empty()) {
    path_ = std::move(untyped_.back().path);
    Descend(untyped_.back().inode);
    untyped_.pop_back();
  }
  Cursor cursor(reader_);
  bool positioned = false;  // whether `cursor` is at the innermost directory's next record
  for (size_t i = 0, bytes = 0; i < steps && bytes < kPathBytesAhead && !frames_.empty(); i++) {
    Frame& frame = frames_.back();
    path_.resize(frame.path);
    if (!std::exchange(positioned, true))
      cursor.Seek({frame.next, Key(KeyKind::kDentry, frame.inode.value).PrefixEnd()});
    if (!cursor.valid()) {
      frames_.pop_back();
      positioned = false;
      continue;
    }
    pb::DentryBucket bucket;
    TRY(ParseRecord(cursor.key(), cursor.value(), &bucket));
    frame.next = cursor.key();
    const int index = frame.in_bucket++;
    if (frame.in_bucket >= bucket.entries_size()) {
      frame.next = Key(KeyKind::kDentry, frame.inode.value, frame.next.number(1) + 1);
      frame.in_bucket = 0;
      cursor.Next();
    }
    if (index >= bucket.entries_size()) continue;
    const pb::DentryRecord& entry = bucket.entries(index);
    if (!path_.empty()) path_ += '/';
    path_ += entry.name();
    const InodeId inode(entry.inode());
    if (S_ISDIR(entry.type())) {
      TRY_ASSIGN(const auto record, reader_.Read<pb::InodeRecord>(InodeKey(inode)));
      positioned = !S_ISDIR(record.mode());
    }
    if (positioned) ahead_.push_back({.path = path_, .inode = inode});
    else Descend(inode);
    bytes += positioned ? path_.size() : 0;
  }
  return cursor.status();
}

void FileWalk::ReadAhead() {
  const size_t threads = std::clamp<size_t>(ahead_.size() / kNamesForThread, 1, threads_);
  OnThreads(threads, [&](size_t thread) {
    for (size_t i = thread; i < ahead_.size(); i += threads) ahead_[i].read = Read(ahead_[i]);
  });
}

Status FileWalk::Read(Named& named) const {
  pb::InodeRecord record;
  TRY_ASSIGN(bool found, reader_.Find(InodeKey(named.inode), &record));
  if (!found) return {};
  const bool has_data = S_ISREG(record.mode()) && record.extents() > 0 && record.size() > 0;
  named.record = std::move(record);
  if (!has_data) return {};
  pb::ExtentRecord extent;
  TRY_ASSIGN(found, reader_.Find(ExtentKey(named.inode, 0), &extent));
  if (!found) return {};
  named.chunk = ChunkId(extent.chunk());
  return ReadChunk(*named.chunk, &named.chunk_record);
}

Status FileWalk::ReadChunk(ChunkId chunk, pb::ChunkRecord* record) const {
  TRY_ASSIGN(const bool found, reader_.Find(ChunkKey(chunk), record));
  if (!found) record->set_written(true);  // the record is missing: report the chunk as having data but no replicas
  return {};
}

Status FileWalk::Visit(Named& named, WalkVisitor& visitor) {
  TRY(named.read);
  if (!named.record) {
    LogWarning("the entry \"{}\" refers to inode {:x}, which does not exist; run 'shoal meta check'", named.path,
               named.inode.value);
    return {};
  }
  const InodeId inode = named.inode;
  const pb::InodeRecord& record = *named.record;
  if (S_ISDIR(record.mode())) {
    untyped_.push_back(std::move(named));
    return {};
  }
  bool again = record.nlink() > 1 &&
               (seen_.contains(inode.value) || (seen_.size() < kMaxSeen && !seen_.insert(inode.value).second));
  if (again) return {};
  if (!S_ISREG(record.mode())) {
    others_++;
    return {};
  }
  visitor.BeginFile(named.path, inode, record);
  if (named.chunk) visitor.Chunk(0, *named.chunk, named.chunk_record);
  if (record.extents() == 0 || record.size() <= kChunkSize) {
    visitor.EndFile();
    return {};
  }
  file_ = inode;
  file_size_ = record.size();
  next_extent_ = ExtentKey(inode, 1);
  return {};
}

Status FileWalk::NextChunk(Cursor& cursor, WalkVisitor& visitor) {
  cursor.Seek({next_extent_, Key(KeyKind::kExtent, file_.value).PrefixEnd()});
  const uint64_t index = cursor.valid() ? cursor.key().number(1) : 0;
  if (!cursor.valid() || index * kChunkSize >= file_size_) {
    file_ = {};
    visitor.EndFile();
    return {};
  }
  pb::ExtentRecord extent;
  TRY(ParseRecord(cursor.key(), cursor.value(), &extent));
  pb::ChunkRecord record;
  TRY(ReadChunk(ChunkId(extent.chunk()), &record));
  visitor.Chunk(index, ChunkId(extent.chunk()), record);
  next_extent_ = ExtentKey(file_, index + 1);
  return {};
}

}  // namespace shoal::meta
