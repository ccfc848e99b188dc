#include "metaserver/policy/backlog.h"

#include <random>

#include "metaserver/db/chunk_pass.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

// Reservoir sampling.
struct DueSample {
  std::vector<PolicyBacklog::Entry> entries;
  uint64_t seen = 0;

  void Offer(const PolicyBacklog::Entry& entry, size_t most, std::mt19937_64& rng) {
    if (++seen <= most) return entries.push_back(entry);
    if (const uint64_t place = rng() % seen; place < most) entries[place] = entry;
  }
};

// 0: it is not known.
uint64_t ReadFileSize(const DbReader& reader, InodeId file) {
  const Result<pb::InodeRecord> inode = reader.Read<pb::InodeRecord>(InodeKey(file));
  return inode ? inode->size() : 0;
}

}  // namespace

Verdict PolicyContext::Judge(ChunkId id, const pb::ChunkRecord& chunk, uint64_t file_size, bool* due) const {
  const ChunkFacts facts{DataBytes(chunk, file_size), policies.IsCold(chunk, now_ns), chunk.references() > 0};
  const Verdict verdict = JudgeChunk(fleet, policies.Of(chunk.policy()), chunk, facts);
  if (verdict.state != Verdict::kConvert) return verdict;
  const auto retry = retries.find(id);
  if (due) *due = retry == retries.end() || retry->second.again <= std::chrono::steady_clock::now();
  return retry == retries.end() ? verdict : retry->second.On(verdict);
}

Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, size_t most,
                                  const std::atomic<bool>& stop) {
  ChunkPass pass(db, &stop);
  std::mt19937_64 rng(static_cast<uint64_t>(context.now_ns));
  PolicyBacklog backlog;
  DueSample urgent, others;
  auto judge = [&](ChunkId id, const pb::ChunkRecord& chunk) {
    if (!chunk.written() || (chunk.policy() == 0 && !IsCoded(chunk))) return;
    const uint64_t size =
        chunk.has_blocks() || IsCoded(chunk) ? 0 : ReadFileSize(pass.reader(), InodeId(chunk.inode()));
    bool due = false;
    const Verdict verdict = context.Judge(id, chunk, size, &due);
    backlog.tally.Add(verdict);
    if (due) (verdict.urgent ? urgent : others).Offer({id, verdict}, most, rng);
  };
  TRY(pass.Run(judge));
  for (const DueSample* sample : {&urgent, &others})
    backlog.due.insert(backlog.due.end(), sample->entries.begin(), sample->entries.end());
  backlog.counted_ns = context.now_ns;
  return backlog;
}

}  // namespace shoal::meta
