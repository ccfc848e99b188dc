#include "metaserver/survey/chunk_moment.h"

#include "metaserver/db/cursor.h"
#include "metaserver/placement/replica_list.h"

namespace shoal::meta {
namespace {

const pb::ChunkRecord& ChunkOrEmpty(const Message* record) {
  return record ? static_cast<const pb::ChunkRecord&>(*record) : pb::ChunkRecord::default_instance();
}

}  // namespace

const pb::ChunkRecord& ChunkBefore(const RecordChange& change) { return ChunkOrEmpty(change.before); }
const pb::ChunkRecord& ChunkAfter(const RecordChange& change) { return ChunkOrEmpty(change.record.get()); }

Task<Status> ChunkMoments::Take(FormerChunks* former, FunctionRef<void(leveldb::DB*)> take_snapshot) {
  noting_.push_back(former);
  Status logged;
  if (commit_.health()) logged = co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged);
  // Ignore the error if the metadata has become read-only, since that is when health reports are needed most.
  if (!logged && logged.error().code == ErrorCode::kReadOnly) logged = Status();
  if (logged) co_await thread_.Run(take_snapshot);
  std::erase(noting_, former);
  co_return logged;
}

void ChunkMoments::Changed(const RecordChange& change) {
  for (FormerChunks* former : noting_) former->try_emplace(ChunkId(change.key.number(0)), ChunkBefore(change));
}

Task<Status> ChunkMoment::Take(ChunkMoments& moments) {
  auto take = [this](leveldb::DB* db) { pass_.emplace(db); };
  co_return co_await moments.Take(&former_, take);
}

Result<pb::ChunkRecord> ChunkMoment::Read(ChunkId chunk) const {
  if (const auto found = former_.find(chunk); found != former_.end()) return found->second;
  return reader().Read<pb::ChunkRecord>(ChunkKey(chunk));
}

Status ChunkMoment::VisitHeld(Place* place, size_t most, Visit visit) const {
  const Key all(KeyKind::kByServer, place->server.value);
  auto visit_if_held = [&](ChunkId chunk, const pb::ChunkRecord& record) {
    return PieceOn(record, place->server) ? visit(chunk, record) : Status();
  };
  if (place->next.empty()) {
    for (const auto& [chunk, record] : former_) {
      TRY(visit_if_held(chunk, record));
    }
    place->next = all;
  }
  Cursor held(reader(), ScanRange(place->next, all.PrefixEnd()));
  for (; held.valid() && most > 0; held.Next(), --most) {
    if (held.key().empty() || held.key().numbers() != 2) return Unparsable(held.key());
    const ChunkId chunk(held.key().number(1));
    if (former_.contains(chunk)) continue;
    TRY_ASSIGN(const pb::ChunkRecord record, Read(chunk));
    TRY(visit_if_held(chunk, record));
  }
  TRY(held.status());
  place->done = !held.valid();
  if (held.valid()) place->next = held.key();
  return {};
}

Status ChunkMoment::VisitAll(size_t most, FunctionRef<void(ChunkId, const pb::ChunkRecord&)> visit, bool* done) {
  auto visit_if_unchanged = [&](ChunkId chunk, const pb::ChunkRecord& record) {
    if (!former_.contains(chunk)) visit(chunk, record);
  };
  Status read = pass_->Run(visit_if_unchanged, most);
  *done = pass_->done();
  if (!*done) return read;
  for (const auto& [chunk, record] : former_) visit(chunk, record);
  return read;
}

}  // namespace shoal::meta
