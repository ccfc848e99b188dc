#include "metaserver/policy/backlog.h"

#include <algorithm>

#include "metaserver/db/chunk_pass.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

// Collects up to `most` chunks to convert, starting at chunk id `cursor` and wrapping around to the lowest id. Chunks
// must be offered in order of id.
class DuePage {
 public:
  DuePage(ChunkId cursor, size_t most) : cursor_(cursor), most_(most) {}
  void Offer(const PolicyBacklog::Entry& entry) {
    std::vector<PolicyBacklog::Entry>& side = entry.chunk < cursor_ ? before_ : after_;
    if (side.size() <= most_) side.push_back(entry);
  }
  void AppendTo(PolicyBacklog* backlog, bool urgent) {
    after_.insert(after_.end(), before_.begin(), before_.end());
    if (after_.size() > most_) {
      const ChunkId next = after_[most_].chunk;
      if (!backlog->rest) backlog->rest = {next, next < cursor_ ? cursor_ : ChunkId(), urgent};
      after_.resize(most_);
    }
    backlog->due.insert(backlog->due.end(), after_.begin(), after_.end());
  }

 private:
  const ChunkId cursor_;
  const size_t most_;
  std::vector<PolicyBacklog::Entry> before_, after_;
};

// Returns the file's size, or 0 if its inode can't be read.
uint64_t ReadFileSize(const DbReader& reader, InodeId file) {
  const Result<pb::InodeRecord> inode = reader.Read<pb::InodeRecord>(InodeKey(file));
  return inode ? inode->size() : 0;
}

// Returns what the chunk's storage policy wants done with it. Returns nullopt if the chunk is unwritten, or is
// replicated and has no policy.
std::optional<Verdict> JudgeRecord(const DbReader& reader, const PolicyContext& context, ChunkId id,
                                   const pb::ChunkRecord& chunk, bool* due) {
  if (!chunk.written() || (chunk.policy() == 0 && !IsCoded(chunk))) return std::nullopt;
  const uint64_t size = chunk.has_blocks() || IsCoded(chunk) ? 0 : ReadFileSize(reader, InodeId(chunk.inode()));
  return context.Judge(id, chunk, size, due);
}

}  // namespace

Verdict PolicyContext::Judge(ChunkId id, const pb::ChunkRecord& chunk, uint64_t file_size, bool* due) const {
  const ChunkFacts facts{DataBytes(chunk, file_size), policies.IsCold(chunk, now_ns), chunk.references() > 0,
                         policies.IsEvicted(chunk, now_ns)};
  const Verdict verdict = JudgeChunk(fleet, policies.Of(chunk.policy()), chunk, facts);
  if (verdict.state != Verdict::kConvert) return verdict;
  const auto retry = retries.find(id);
  if (due) *due = retry == retries.end() || retry->second.again <= std::chrono::steady_clock::now();
  return retry == retries.end() ? verdict : retry->second.On(verdict);
}

Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, ChunkId cursor, size_t most,
                                  const std::atomic<bool>& stop) {
  ChunkPass pass(db, &stop);
  PolicyBacklog backlog;
  DuePage urgent(cursor, most), others(cursor, most);
  auto judge = [&](ChunkId id, const pb::ChunkRecord& chunk) {
    bool due = false;
    const std::optional<Verdict> verdict = JudgeRecord(pass.reader(), context, id, chunk, &due);
    if (verdict) backlog.tally.Add(*verdict);
    if (verdict) CountInHotClass(context.policies, chunk, verdict->bytes, context.now_ns, &backlog.hot_classes);
    if (verdict && due) (verdict->urgent ? urgent : others).Offer({id, *verdict});
  };
  TRY(pass.Run(judge));
  urgent.AppendTo(&backlog, true);
  others.AppendTo(&backlog, false);
  backlog.counted_ns = context.now_ns;
  return backlog;
}

Result<PolicyBacklog> ContinueSweep(leveldb::DB* db, const PolicyContext& context, PolicyBacklog::Rest rest,
                                    size_t most, const std::atomic<bool>& stop) {
  ChunkPass pass(db, &stop, {ChunkKey(rest.from), rest.end ? ChunkKey(rest.end) : ScanRange(KeyKind::kChunk).end});
  PolicyBacklog page;
  auto judge = [&](ChunkId id, const pb::ChunkRecord& chunk) {
    if (page.rest || std::max(chunk.created_ns(), chunk.changed_ns()) > context.now_ns) return;
    bool due = false;
    const std::optional<Verdict> verdict = JudgeRecord(pass.reader(), context, id, chunk, &due);
    if (!verdict || !due || verdict->urgent != rest.urgent) return;
    if (page.due.size() < most) page.due.push_back({id, *verdict});
    else page.rest = {id, rest.end, rest.urgent};
  };
  while (!pass.done() && !page.rest) {
    TRY(pass.Run(judge, most));
  }
  return page;
}

}  // namespace shoal::meta
