// File maps: every extent belongs to a file and names a chunk that is its own or shared, and the inode counts them.
#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

// What the extents of one inode say. A plain value.
struct Map {
  uint64_t extents = 0, written = 0;
  uint64_t counted = 0, blocks = 0;  // of the written ones
};

Status CheckExtent(CheckRun& run, const Key& key, const pb::ExtentRecord& extent, Map* map) {
  ++map->extents;
  if (key.number(1) >= kMaxFileSize / kChunkSize)
    run.Problem("extents", key, "it is beyond the maximum file size", kNext);
  TRY_ASSIGN(auto chunk, run.Get<pb::ChunkRecord>(ChunkKey(ChunkId(extent.chunk()))));
  if (!chunk) {
    run.Problem(
        "extents", key,
        fmt::format("it refers to chunk {:x}, which does not exist: these 64 MiB of the file are lost", extent.chunk()),
        "restore a backup; delete the file only when you have saved the rest of it");
    return {};
  }
  map->written += chunk->written();
  map->counted += chunk->written() && chunk->has_blocks();
  map->blocks += chunk->written() ? chunk->blocks() : 0;
  if (chunk->references() > 0) {
    const Key back = BackrefKey(ChunkId(extent.chunk()), InodeId(key.number(0)), key.number(1));
    TRY_ASSIGN(const auto known, run.Get<pb::BackrefRecord>(back));
    if (!known) run.Mendable("references", back, "it is missing", back, nullptr);
  } else if (chunk->inode() == key.number(0) && chunk->index() == key.number(1)) {
    return {};
  } else {
    run.Problem(
        "extents", key,
        fmt::format("chunk {:x} belongs to inode {:x}, index {}", extent.chunk(), chunk->inode(), chunk->index()),
        kNext);
  }
  return run.AddUse(Use::kLiveExtent, extent.chunk());
}

void CheckExtentCounts(CheckRun& run, const Key& key, const pb::InodeRecord& inode, const Map& map) {
  if (!S_ISREG(inode.mode())) {
    if (map.extents) run.Problem("extents", key, "it has chunks, but is not a regular file", kNext);
    return;
  }
  if (inode.extents() != map.extents) {
    uint64_t count = map.extents;
    run.Mendable("extents", key, fmt::format("the file counts {} chunks, but has {}", inode.extents(), count), key,
                 CheckRun::Edit<pb::InodeRecord>([count](pb::InodeRecord& r) { r.set_extents(count); }));
  }
  if (inode.written_chunks() != map.written) {
    uint64_t count = map.written;
    run.Mendable("extents", key,
                 fmt::format("the file counts {} written chunks, but has {}", inode.written_chunks(), count), key,
                 CheckRun::Edit<pb::InodeRecord>([count](pb::InodeRecord& r) { r.set_written_chunks(count); }));
  }
  if (inode.counted_chunks() != map.counted || inode.blocks() != map.blocks) {
    run.Mendable("extents", key,
                 fmt::format("the file counts {} blocks in {} chunks, but has {} in {}", inode.blocks(),
                             inode.counted_chunks(), map.blocks, map.counted),
                 key, CheckRun::Edit<pb::InodeRecord>([map](pb::InodeRecord& r) {
                   r.set_counted_chunks(map.counted);
                   r.set_blocks(map.blocks);
                 }));
  }
}

// Of an inode that is gone: a background worker drops them.
Status CheckReaped(CheckRun& run, const Key& key, uint64_t id) {
  TRY_ASSIGN(auto reap, run.Get<pb::ReapRecord>(ReapKey(InodeId(id))));
  if (!reap) run.Problem("extents", key, "its file does not exist, and its chunks are never deleted", kNext);
  return {};
}

Status CheckExtentsOf(CheckRun& run, const CheckPart& part) {
  RecordCursor<pb::ExtentRecord> extent(run.reader(), part.Of(KeyKind::kExtent));
  RecordCursor<pb::InodeRecord> inode(run.reader(), part.Of(KeyKind::kInode));
  while (extent.valid() || inode.valid()) {
    uint64_t id = !inode.valid() ? extent.key().number(0) : inode.key().number(0);
    if (extent.valid()) id = std::min(id, extent.key().number(0));
    bool exists = inode.valid() && inode.key().number(0) == id;
    Map map;
    if (!exists) {
      TRY(CheckReaped(run, extent.key(), id));
    }
    for (; extent.valid() && extent.key().number(0) == id; extent.Next()) {
      TRY(run.Step());
      TRY(CheckExtent(run, extent.key(), extent.record(), &map));
    }
    if (!exists) continue;
    CheckExtentCounts(run, inode.key(), inode.record(), map);
    inode.Next();
  }
  TRY(extent.read_status());
  return inode.read_status();
}

}  // namespace

Status CheckExtents(CheckRun& run) { return run.InParts(KeyKind::kInode, &CheckExtentsOf); }

}  // namespace shoal::meta
