#include "metaserver/survey/file_walk.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <memory>

#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/survey/held_walk.h"

namespace shoal::meta {
namespace {

const size_t kMaxSeen = TestCap<size_t>(1'000'000);

}  // namespace

bool WalkVisitor::IsFirstVisit(ChunkId chunk, const pb::ChunkRecord& record) {
  if (record.references() <= 1) return true;
  return shared_.size() < kMaxSeen ? shared_.insert(chunk.value).second : !shared_.contains(chunk.value);
}

bool WalkVisitor::may_repeat() const { return shared_.size() >= kMaxSeen; }

bool FileWalk::may_repeat() const { return seen_.size() >= kMaxSeen || held_may_repeat_; }

FileWalk::FileWalk(leveldb::DB* db, InodeId start) : snapshot_(db), reader_{db, snapshot_.get()}, start_(start) {}

FileWalk::~FileWalk() = default;

Status FileWalk::Step(WalkVisitor& visitor, size_t steps) {
  if (!started_) {
    started_ = true;
    TRY(Enter(start_, visitor));
    if (!frames_.empty()) held_ = std::make_unique<HeldWalk>(reader_, start_);
  }
  Cursor entries(reader_), extents(reader_);
  for (size_t i = 0; i < steps && !done_ && !visitor.Full(); i++) {
    if (file_) {
      TRY(NextChunk(extents, visitor));
    } else if (!frames_.empty()) {
      TRY(NextEntry(entries, visitor));
    } else if (held_) {
      TRY_ASSIGN(const bool more, held_->Step(visitor));
      held_may_repeat_ = held_->may_repeat();
      if (!more) held_.reset();
    } else {
      done_ = true;
    }
  }
  done_ |= !file_ && frames_.empty() && !held_;
  TRY(entries.status());
  return extents.status();
}

// path_ is its path.
Status FileWalk::Enter(InodeId inode, WalkVisitor& visitor) {
  pb::InodeRecord record;
  TRY_ASSIGN(bool found, reader_.Find(InodeKey(inode), &record));
  if (!found) {
    LogWarning("the entry \"{}\" refers to inode {:x}, which does not exist; run 'shoal meta check'", path_,
               inode.value);
    return {};
  }
  if (S_ISDIR(record.mode())) {
    directories_++;
    frames_.push_back({inode, path_.size(), Key(KeyKind::kDentry, inode.value)});
    return {};
  }
  bool again = record.nlink() > 1 &&
               (seen_.contains(inode.value) || (seen_.size() < kMaxSeen && !seen_.insert(inode.value).second));
  if (again) return {};
  if (!S_ISREG(record.mode())) {
    others_++;
    return {};
  }
  visitor.BeginFile(path_, inode, record);
  if (record.extents() == 0) {
    visitor.EndFile();
    return {};
  }
  file_ = inode;
  file_size_ = record.size();
  next_extent_ = Key(KeyKind::kExtent, inode.value);
  return {};
}

Status FileWalk::NextEntry(Cursor& cursor, WalkVisitor& visitor) {
  Frame& frame = frames_.back();
  path_.resize(frame.path);
  cursor.Seek({frame.next, Key(KeyKind::kDentry, frame.inode.value).PrefixEnd()});
  if (!cursor.valid()) {
    frames_.pop_back();
    return {};
  }
  pb::DentryBucket bucket;
  const Key here = cursor.key();
  TRY(ParseRecord(here, cursor.value(), &bucket));
  if (!(here == frame.next)) frame.in_bucket = 0;
  if (frame.in_bucket >= bucket.entries_size()) {
    frame.next = Key(KeyKind::kDentry, frame.inode.value, here.number(1) + 1);
    frame.in_bucket = 0;
    return {};
  }
  frame.next = here;
  const pb::DentryRecord& entry = bucket.entries(frame.in_bucket++);
  if (!path_.empty()) path_ += '/';
  path_ += entry.name();
  return Enter(InodeId(entry.inode()), visitor);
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
  TRY_ASSIGN(bool found, reader_.Find(ChunkKey(ChunkId(extent.chunk())), &record));
  if (!found) record.set_written(true);  // and without any copy
  visitor.Chunk(index, ChunkId(extent.chunk()), record);
  next_extent_ = ExtentKey(file_, index + 1);
  return {};
}

}  // namespace shoal::meta
