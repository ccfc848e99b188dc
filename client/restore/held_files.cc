#include "client/restore/held_files.h"

#include <map>
#include <ranges>
#include <unordered_map>

#include "client/changes/tree_diff.h"
#include "client/restore/live_path.h"
#include "client/restore/snapshots.h"
#include "common/base/limits.h"
#include "common/proto/meta.pb.h"

namespace shoal::api_internal {
namespace {

// The bytes of each chunk.
using ChunkSizes = std::unordered_map<uint64_t, uint64_t>;

Task<Result<ChunkSizes>> ChunksOfFile(Shared& shared, client::Attr file) {
  constexpr uint32_t kAtOnce = 64;
  ChunkSizes chunks;
  const uint64_t end = S_ISREG(file.mode) ? (file.size + kChunkSize - 1) / kChunkSize : 0;
  for (uint64_t first = 0; first < end;) {
    CO_TRY_ASSIGN(const auto part, co_await shared.engine->GetExtents(shared.cred, file.inode, first, kAtOnce));
    for (const pb::Extent& extent : part.extents()) {
      if (!extent.written() || extent.index() >= end) continue;
      const uint64_t length = std::min(kChunkSize, file.size - extent.index() * kChunkSize);
      chunks[extent.chunk()] = extent.has_blocks() ? uint64_t{extent.blocks()} * kBlockSize : length;
    }
    first += kAtOnce;
    if (part.extents().empty() && first < end)
      first = co_await shared.engine->SkipHoles(shared.cred, file.inode, first);
  }
  co_return chunks;
}

// The state of one FindHeldFiles call, shared by the caller and its task on the event loop.
class HeldSearch : public Work {
 public:
  explicit HeldSearch(Shared& shared) : shared_(shared) {}
  Task<Result<std::vector<HeldFile>>> Run(std::string path);

 private:
  struct Chunk {
    InodeId file;  // the metaserver's number
    uint64_t bytes = 0;
  };
  Task<Status> Compare(InodeId directory, uint64_t older, uint64_t newer);
  Task<Status> Note(const Difference& one);
  Task<Status> ForgetLive(InodeId file);

  Shared& shared_;
  std::unordered_map<uint64_t, Chunk> held_;  // the chunks that were dropped between two states, and have not come back
  std::vector<uint64_t> kept_;                // those of the newer state's changed files
  std::map<InodeId, HeldFile> files_;
};

Task<Result<std::vector<HeldFile>>> HeldSearch::Run(std::string path) {
  CO_TRY_ASSIGN(const InodeId directory, co_await WalkToLiveDirectory(shared_, std::move(path)));
  CO_TRY_ASSIGN(const auto snapshots, co_await SnapshotsOver(shared_, directory));
  for (size_t i = 0; i < snapshots.size(); ++i) {
    const uint64_t next = i + 1 < snapshots.size() ? snapshots[i + 1].number() : 0;
    CO_TRY(co_await Compare(directory, snapshots[i].number(), next));
  }
  std::vector<InodeId> changed;
  for (const auto& [inode, file] : files_) changed.push_back(inode);
  const auto forget = [&](size_t i) { return ForgetLive(changed[i]); };
  CO_TRY(co_await InParallel(shared_, *this, changed.size(), forget));
  for (const auto& [id, chunk] : held_) files_.at(chunk.file).bytes += chunk.bytes;
  std::vector<HeldFile> found;
  for (auto& [inode, file] : files_) {
    if (file.bytes > 0) found.push_back(std::move(file));
  }
  co_return found;
}

Task<Status> HeldSearch::Compare(InodeId directory, uint64_t older, uint64_t newer) {
  CO_TRY_ASSIGN(const client::Attr from, co_await DirectoryAsOf(shared_, directory, older));
  CO_TRY_ASSIGN(const client::Attr to, co_await DirectoryAsOf(shared_, directory, newer));
  TreeDiff diff(shared_, *this);
  CO_TRY_ASSIGN(const Difference top, co_await diff.Start(from, to));
  for (diff.Enter(top); !diff.done();) {
    CO_TRY_ASSIGN(const std::vector<Difference> part, co_await diff.Next());
    for (const Difference& one : part) {
      if (S_ISDIR(one.from.mode) || S_ISDIR(one.to.mode)) diff.Enter(one);
    }
    const auto note = [&](size_t i) { return Note(part[i]); };
    CO_TRY(co_await InParallel(shared_, *this, part.size(), note));
    files += part.size();
  }
  for (const uint64_t chunk : std::exchange(kept_, {})) held_.erase(chunk);
  co_return Status{};
}

Task<Status> HeldSearch::Note(const Difference& one) {
  if (one.SameType() && !one.differs.content) co_return Status{};
  const Result<ChunkSizes> before = co_await ChunksOfFile(shared_, one.from);
  if (!before) co_return FailAt(one.path.Text(), before.error());
  if (!before->empty()) {
    const InodeId file = LiveInode(shared_, one.from.inode);
    files_[file] = {.path = one.path.Text(), .uid = one.from.uid};
    for (const auto& [chunk, size] : *before) held_[chunk] = {file, size};
  }
  const Result<ChunkSizes> after = co_await ChunksOfFile(shared_, one.to);
  if (!after && !IsGone(after.error())) co_return FailAt(one.path.Text(), after.error());
  if (after) kept_.append_range(std::views::keys(*after));
  co_return Status{};
}

// A file that was moved out of the directory keeps its chunks.
Task<Status> HeldSearch::ForgetLive(InodeId file) {
  const Result<client::Attr> live = co_await shared_.engine->GetAttr(shared_.cred, file);
  Result<ChunkSizes> chunks;
  if (!live) chunks = Fail(live.error());
  else if (live->nlink > 0) chunks = co_await ChunksOfFile(shared_, *live);
  if (!chunks && EndsTreeWork(chunks.error())) co_return Fail(chunks.error());
  for (const auto& [chunk, size] : chunks.value_or(ChunkSizes())) held_.erase(chunk);
  co_return Status{};
}

}  // namespace

FsResult<std::vector<HeldFile>> FindHeldFiles(Shared& shared, std::string path) {
  const LongCall call;
  const auto search = std::make_shared<HeldSearch>(shared);
  return ToFsResult(shared.RunFor(search->Run(std::move(path)), search, search));
}

}  // namespace shoal::api_internal
