#include "metaserver/survey/loss_scan.h"

#include <algorithm>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kJudgedAtOnce = TestCap<size_t>(256);
const size_t kMostCountedFiles = TestCap<size_t>(1'000'000, Losses::kNamed);

Losses::Files SummaryOf(const std::set<ChunkUser>& files) {
  const auto named = static_cast<ptrdiff_t>(std::min(files.size(), Losses::kNamed));
  return {files.size(), {files.begin(), std::next(files.begin(), named)}};
}

}  // namespace

LossScan::LossScan(Driver& driver, Store& store, ClusterHealth health, std::vector<ChunkId> listed,
                   std::set<ServerId> absent)
    : driver_(driver),
      store_(store),
      health_(std::move(health)),
      listed_(std::move(listed)),
      absent_(std::move(absent)) {
  std::ranges::sort(listed_);
  listed_.erase(std::unique(listed_.begin(), listed_.end()), listed_.end());
}

Losses LossScan::found() const {
  Losses found = found_;
  found.files_unavailable = SummaryOf(files_unavailable_);
  found.files_lost = SummaryOf(files_lost_);
  found.complete = done();
  return found;
}

Task<Status> LossScan::Step() {
  std::vector<ChunkId> chunks;
  if (next_listed_ < listed_.size()) {
    const size_t end = std::min(listed_.size(), next_listed_ + kJudgedAtOnce);
    for (size_t i = next_listed_; i < end; ++i) chunks.push_back(listed_[i]);
    CO_TRY(co_await Count(std::move(chunks), ServerId()));
    next_listed_ = end;
    co_return Status();
  }
  const Key first(KeyKind::kByServer, server_->value);
  const ScanRange range(next_.empty() ? first : next_, first.PrefixEnd());
  CO_TRY_ASSIGN(const Store::ScanResult page, co_await store_.Scan(range, kJudgedAtOnce));
  for (const ScannedRecord& record : page.records) {
    const ChunkId chunk(record.key.number(1));
    if (!std::ranges::binary_search(listed_, chunk)) chunks.push_back(chunk);
  }
  if (!chunks.empty()) {
    CO_TRY(co_await Count(std::move(chunks), *server_));
  }
  next_ = page.next;
  if (next_.empty()) ++server_;
  co_return Status();
}

Status LossScan::Judge(View& view, const std::vector<ChunkId>& chunks, ServerId holder,
                       std::vector<Judged>* judged) const {
  auto was_scanned = [&](const pb::ReplicaRecord& r) {
    return r.server() < holder.value && absent_.contains(ServerId(r.server()));
  };
  std::vector<const pb::ChunkRecord*> records;
  judged->clear();
  for (ChunkId chunk : chunks) view.Want<pb::ChunkRecord>(ChunkKey(chunk));
  for (ChunkId chunk : chunks) {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
    if (!record || std::ranges::any_of(PiecesOf(*record), was_scanned)) continue;
    records.push_back(record);
    Judged& one = judged->emplace_back();
    one.safety = health_.Judge(chunk, *record);
    one.coded = IsCoded(*record);
    if (one.safety < pb::UNAVAILABLE) continue;
    if (record->references() > 0) one.shared = chunk;
    else view.Want<pb::InodeRecord>(InodeKey(InodeId(record->inode())));
  }
  for (size_t i = 0; i < records.size(); ++i) {
    Judged& one = (*judged)[i];
    if (one.safety < pb::UNAVAILABLE || one.shared) continue;
    TRY(AddUserOfExtent(view, InodeId(records[i]->inode()), records[i]->index(), &one.users));
  }
  return {};
}

Task<Status> LossScan::Count(std::vector<ChunkId> chunks, ServerId holder) {
  std::vector<Judged> judged;
  auto op = [&](View& view) { return Judge(view, chunks, holder, &judged); };
  CO_TRY(co_await driver_.Inspect(op));
  for (Judged& next : judged) {
    Judged one = std::move(next);  // so that its files are freed before those of the next are read
    if (one.shared) {
      CO_TRY_ASSIGN(one.users, co_await UsersOfShared(driver_, store_, one.shared, kMostCountedFiles));
      found_.more_files |= one.users.size() >= kMostCountedFiles;
    }
    Add(one);
  }
  co_return Status();
}

void LossScan::Add(const Judged& chunk) {
  found_.chunks_short += IsShort(chunk.safety);
  if (chunk.users.empty()) return;  // readable, or deleted
  const bool lost = chunk.safety == pb::LOST;
  ++(lost ? found_.chunks_lost : found_.chunks_unavailable);
  (lost ? found_.coded_lost : found_.coded_unavailable) += chunk.coded;
  std::set<ChunkUser>& files = lost ? files_lost_ : files_unavailable_;
  for (const ChunkUser& user : chunk.users) {
    if (files.size() < kMostCountedFiles) files.insert(user);
    else found_.more_files |= !files.contains(user);
  }
}

}  // namespace shoal::meta
