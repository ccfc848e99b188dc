#include "metaserver/db/log_reader.h"

#include <algorithm>

#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/leveldb_format.h"

namespace shoal::meta {
namespace {

constexpr size_t kLogBlock = 32768;
constexpr size_t kLogHeader = 7;
constexpr int kFull = 1, kFirst = 2, kMiddle = 3, kLast = 4;

}  // namespace

void LogReader::Damage(size_t at) {
  if (damaged_) return;
  damaged_ = true;
  damaged_at_ = at;
}

LogReader::Piece LogReader::NextPiece(int* type, std::string_view* data) {
  while (true) {
    size_t left = kLogBlock - position_ % kLogBlock;
    if (left < kLogHeader) {
      position_ += left;  // the trailer of a block
      continue;
    }
    if (position_ + kLogHeader > bytes_.size()) return Piece::kEnd;
    const char* header = bytes_.data() + position_;
    size_t length = static_cast<uint8_t>(header[4]) | static_cast<size_t>(static_cast<uint8_t>(header[5])) << 8;
    *type = static_cast<uint8_t>(header[6]);
    const bool fits = kLogHeader + length <= left;
    if (fits && position_ + kLogHeader + length > bytes_.size()) return Piece::kEnd;  // cut short by the end
    if (!fits || *type < kFull || *type > kLast ||
        Fixed32(header) != MaskedCrc(bytes_.substr(position_ + 6, 1 + length))) {
      position_ += left;
      return Piece::kBad;
    }
    *data = bytes_.substr(position_ + kLogHeader, length);
    position_ += kLogHeader + length;
    return Piece::kGood;
  }
}

bool LogReader::Next(LogRecord* record) {
  std::string_view batch;
  while (NextRaw(&batch)) {
    if (ParseBatch(batch, record)) return true;
    Damage(record_start_);
  }
  return false;
}

bool LogReader::NextRaw(std::string_view* record) {
  bool inside = false;
  while (true) {
    // The place of the next piece, behind a block's trailer.
    size_t left = kLogBlock - position_ % kLogBlock;
    size_t at = left < kLogHeader ? position_ + left : position_;
    if (!inside) record_start_ = at;
    int type = 0;
    std::string_view data;
    Piece piece = NextPiece(&type, &data);
    if (piece == Piece::kEnd) return false;
    if (piece == Piece::kBad) {
      Damage(record_start_);
      inside = false;
      continue;
    }
    if (type == kFull || type == kFirst) {
      if (inside) Damage(record_start_);
      record_start_ = at;
      assembled_.clear();
      inside = true;
    } else if (!inside) {
      Damage(at);  // the rest of a record whose start is lost
      continue;
    }
    assembled_.append(data);
    if (type == kFirst || type == kMiddle) continue;
    *record = assembled_;
    return true;
  }
}

bool LogReader::ParseBatch(std::string_view batch, LogRecord* record) {
  constexpr size_t kBatchHeader = 12;  // sequence number and count
  *record = LogRecord();
  if (batch.size() < kBatchHeader) return false;
  record->sequence = Fixed32(&batch[0]) | uint64_t{Fixed32(&batch[4])} << 32;
  batch.remove_prefix(kBatchHeader);
  static const Key commit_key = CommitKey();
  while (!batch.empty()) {
    const bool put = batch.front() == 1;
    if (!put && batch.front() != 0) return false;
    batch.remove_prefix(1);
    std::string_view key, value;
    if (!TakeBytes(&batch, &key) || (put && !TakeBytes(&batch, &value))) return false;
    if (!put || key != commit_key.view()) continue;
    pb::CommitRecord commit;
    if (!commit.ParseFromArray(value.data(), static_cast<int>(value.size()))) return false;
    if (record->first_txn == 0) {
      record->first_txn = commit.txn();
      record->previous = commit.previous();
    }
    record->last_txn = commit.txn();
    record->durable = std::max(record->durable, commit.durable());
  }
  return true;
}

}  // namespace shoal::meta
