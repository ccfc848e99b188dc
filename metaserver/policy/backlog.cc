#include "metaserver/policy/backlog.h"

#include <leveldb/db.h>

#include <memory>
#include <random>

#include "metaserver/chunks/replica_list.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"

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
uint64_t ReadFileSize(leveldb::DB* db, const leveldb::ReadOptions& options, InodeId file) {
  std::string value;
  pb::InodeRecord inode;
  return db->Get(options, SliceOf(InodeKey(file)), &value).ok() && inode.ParseFromString(value) ? inode.size() : 0;
}

}  // namespace

Verdict PolicyContext::Judge(ChunkId id, const pb::ChunkRecord& chunk, uint64_t file_size, bool* due) const {
  const ChunkFacts facts{DataBytes(chunk, file_size), policies.IsCold(chunk, now_ns), chunk.references() > 0};
  const Verdict verdict = JudgeChunk(fleet, policies.Of(chunk.policy()), chunk, facts);
  if (verdict.state != Verdict::kConvert) return verdict;
  const auto setback = setbacks.find(id);
  if (due) *due = setback == setbacks.end() || setback->second.again <= std::chrono::steady_clock::now();
  return setback == setbacks.end() ? verdict : setback->second.On(verdict);
}

Result<PolicyBacklog> SweepChunks(leveldb::DB* db, const PolicyContext& context, size_t most,
                                  const std::atomic<bool>& stop) {
  const HeldSnapshot snapshot(db);
  const leveldb::ReadOptions options = Verified(snapshot.get(), false);
  const std::unique_ptr<leveldb::Iterator> it(db->NewIterator(options));
  const Key begin(KeyKind::kChunk), end = begin.PrefixEnd();
  std::mt19937_64 rng(static_cast<uint64_t>(context.now_ns));
  PolicyBacklog backlog;
  DueSample urgent, others;
  pb::ChunkRecord chunk;
  for (it->Seek(SliceOf(begin)); it->Valid() && ViewOf(it->key()) < end.view(); it->Next()) {
    if (stop) return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    const Key key = Key::FromBytes(ViewOf(it->key()));
    if (key.numbers() != 1 || !chunk.ParseFromArray(it->value().data(), static_cast<int>(it->value().size())))
      return Fail(ErrorCode::kCorrupt, "the record of a chunk can't be parsed: run 'shoal meta check'");
    if (!chunk.written() || (chunk.policy() == 0 && !IsCoded(chunk))) continue;
    const ChunkId id(key.number(0));
    const uint64_t size = chunk.has_blocks() || IsCoded(chunk) ? 0 : ReadFileSize(db, options, InodeId(chunk.inode()));
    bool due = false;
    const Verdict verdict = context.Judge(id, chunk, size, &due);
    backlog.tally.Add(verdict);
    if (due) (verdict.urgent ? urgent : others).Offer({id, verdict}, most, rng);
  }
  if (!it->status().ok()) return Fail(ErrorCode::kIo, "reading the chunks: " + it->status().ToString());
  for (const DueSample* sample : {&urgent, &others})
    backlog.due.insert(backlog.due.end(), sample->entries.begin(), sample->entries.end());
  backlog.counted_ns = context.now_ns;
  return backlog;
}

}  // namespace shoal::meta
