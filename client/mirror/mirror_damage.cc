#include "client/mirror/mirror_damage.h"

#include <set>

#include "client/mirror/mirror_data.h"
#include "common/cluster/states.h"
#include "common/proto/admin.pb.h"

namespace shoal::api_internal::mirror {
namespace {

constexpr uint32_t kChunksInPage = 1024;

Task<Status> AddDamage(Side& side, const pb::CheckedFile& file) {
  const InodeId inode(file.inode());
  const Result<ChunkMap> chunks = co_await MapChunks(side, inode);
  if (!chunks && EndsTreeWork(chunks.error())) co_return Fail(chunks.error());
  side.damage.files.insert(inode);
  if (!chunks) co_return Status{};
  const auto add = [&](uint64_t first, uint64_t last) {
    for (auto at = chunks->ids.lower_bound(first); at != chunks->ids.end() && at->first <= last; ++at)
      side.damage.chunks.insert(at->second);
  };
  for (const pb::CheckedRange& range : file.ranges()) {
    if (range.safety() >= pb::UNAVAILABLE)
      add(range.offset() / kChunkSize, (range.offset() + range.length() - 1) / kChunkSize);
  }
  if (file.ranges_left_out()) add(file.ranges().rbegin()->offset() / kChunkSize, UINT64_MAX);
  co_return Status{};
}

// Returns whether the chunk has too few intact replicas or erasure-coded parts, so that reads depend on ones with bad
// blocks. Only a repair can tell whether their good blocks add up to the whole chunk.
bool NeedsDamagedPieces(const pb::Extent& extent, const pb::ChunkHealth& health) {
  const auto count = [&](ReplicaCondition condition) {
    return std::ranges::count(health.replicas(), WordOf(condition), &pb::ReplicaHealth::state);
  };
  return count(ReplicaCondition::kDamaged) > 0 && count(ReplicaCondition::kLive) < std::max(1u, extent.coding().k());
}

// Splits the file into groups of kChunksInPage chunks, and returns the first chunk index of each group that may have
// data with at most one good copy.
std::set<uint64_t> PagesInTrouble(const pb::CheckedFile& file) {
  constexpr uint64_t kPage = uint64_t{kChunksInPage} * kChunkSize;
  std::set<uint64_t> pages;
  for (const pb::CheckedRange& range : file.ranges()) {
    const bool open_ended = file.ranges_left_out() && &range == &*file.ranges().rbegin();
    if (range.safety() != pb::SHORT_SERVER && !open_ended) continue;
    const uint64_t end = open_ended ? file.size() : range.offset() + range.length();
    for (uint64_t page = range.offset() / kPage; page * kPage < end; ++page) pages.insert(page * kChunksInPage);
  }
  return pages;
}

// Adds to `side.damage` the file's chunks that can be read only from damaged replicas. The cluster does not report them
// as lost yet, but sending them again is quicker than waiting for its repair.
Task<Status> AddLikelyDamage(Side& side, const pb::CheckedFile& file) {
  const InodeId inode(file.inode());
  for (const uint64_t index : PagesInTrouble(file)) {
    const auto part =
        co_await side.Call([&] { return side.engine.StatPath(side.cred, "", inode, index, kChunksInPage); });
    if (!part) co_return EndsTreeWork(part.error()) ? Status(Fail(part.error())) : Status{};
    for (int i = 0; i < std::min(part->extents_size(), part->health_size()); ++i) {
      if (!NeedsDamagedPieces(part->extents(i), part->health(i))) continue;
      side.damage.files.insert(inode);
      side.damage.chunks.insert(part->extents(i).chunk());
    }
  }
  co_return Status{};
}

// Runs fsck on `directory` to fill `side.damage`. Sets `*may_pass` if a file is merely unreachable, not lost.
Task<Status> ListDamage(Round& round, Side& side, InodeId directory, bool* may_pass) {
  pb::FsckRequest request;
  pb::WalkRequest* walk = request.mutable_walk();
  walk->set_inode(directory.value);
  Status all;
  for (bool done = false; !done && all; walk->set_page(walk->page() + 1)) {
    CO_TRY_ASSIGN(const pb::FsckResponse page, co_await side.Call([&] { return side.engine.Fsck(request); }));
    walk->set_run(page.run());
    done = page.done();
    all = round.GoesOn();
    for (const pb::CheckedFile& file : page.files()) {
      *may_pass |= file.safety() == pb::UNAVAILABLE;
      if (all && file.safety() >= pb::UNAVAILABLE) all = co_await AddDamage(side, file);
      if (all && &side == &round.target && file.safety() >= pb::SHORT_SERVER)
        all = co_await AddLikelyDamage(side, file);
    }
  }
  walk->set_end(true);
  (void)co_await side.Call([&] { return side.engine.Fsck(request); });
  co_return all;
}

}  // namespace

// Waits a while if the damage may be temporary: a restarting chunkserver is soon back, and after a restart of the
// metaserver all chunks seem unreachable until their servers have reported.
Task<Status> FindDamage(Round& round, Side& side, InodeId directory) {
  const SteadyTime deadline = Now() + kSessionTimeout;
  for (SteadyTime reports_by = deadline;;) {
    side.damage = {};
    const auto status = co_await side.Call([&] { return side.engine.ClusterStatus(); });
    const ErrorCode code = status ? ErrorCode::kOk : status.error().code;
    if (code == ErrorCode::kAccessDenied || code == ErrorCode::kNotPermitted) co_return Status{};
    CO_TRY(status);
    const bool some = status->chunks_lost() + status->chunks_unavailable() > 0, known = status->not_known().empty();
    const bool under_repair = &side == &round.target && status->chunks_short() > 0 && status->replicas_bad_total() > 0;
    if (!some && known && !under_repair) co_return Status{};
    bool may_pass = some && !known && Now() < reports_by;
    if (!may_pass) {
      CO_TRY(co_await ListDamage(round, side, directory, &may_pass));
      if (!may_pass || Now() >= deadline) co_return Status{};
      // The metaserver may restart at any time during this wait, so renew the time that chunkservers get to report to
      // it.
      reports_by = Now() + kSessionTimeout;
    }
    CO_TRY(round.GoesOn());
    co_await round.loop.Sleep(known ? 1s : 500ms);
  }
}

Task<Status> SuspectOlder(Side& side, InodeId file, InodeId older) {
  CO_TRY_ASSIGN(const ChunkMap now, co_await MapChunks(side, file));
  CO_TRY_ASSIGN(const ChunkMap then, co_await MapChunks(side, older));
  for (const auto& [index, id] : then.ids) {
    if (side.damage.chunks.contains(now.At(index).first)) side.damage.chunks.insert(id);
  }
  co_return Status{};
}

Task<Result<bool>> IsChunkDamaged(Side& side, InodeId file, uint64_t index) {
  if (side.damage.chunks.empty()) co_return false;
  CO_TRY_ASSIGN(const pb::GetExtentsResponse found,
                co_await side.Read(file, [&] { return side.engine.GetExtents(side.cred, file, index, 1); }));
  co_return !found.extents().empty() && side.damage.chunks.contains(found.extents(0).chunk());
}

}  // namespace shoal::api_internal::mirror
