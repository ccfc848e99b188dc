#include "client/state/write_log.h"

#include "client/state/gather.h"

namespace shoal::client {

void WriteLog::Add(Journal& journal, InodeId inode, uint64_t offset, const Buffer& bytes) {
  if (const uint64_t position = bytes.size() >= Gather::kShareBytes ? journal.PositionOf(bytes) : 0)
    return Adopt(journal.Add(WriteRecord{inode.value, offset, bytes.size(), position}), bytes);
  for (size_t at = 0; at < bytes.size(); at += Gather::kShareBytes) {
    const std::string_view part = bytes.view().substr(at, Gather::kShareBytes);
    Adopt(journal.Add(WriteRecord{inode.value, offset + at, part.size()}, part), {});
  }
}

void WriteLog::Adopt(JournalEntry entry, Buffer shared) {
  cost_ += entry.As<WriteRecord>().size + kRecordCost;
  writes_.push_back({std::move(shared), std::move(entry)});
}

void WriteLog::MoveTo(WriteLog& older) {
  if (older.writes_.empty()) older.writes_.swap(writes_);
  for (Write& write : writes_) older.writes_.push_back(std::move(write));
  older.cost_ += cost_;
  Clear();
}

void WriteLog::Clear() {
  for (Write& write : writes_) write.entry.Reset();
  writes_.clear();
  cost_ = 0;
}

}  // namespace shoal::client
