// Checks shared chunks: the reference count must equal the number of extents, in files and snapshots, that use the
// chunk, and each back-reference must match an extent of a live file. Also checks the records of unfinished copies.
#include <fmt/format.h>

#include "metaserver/check/invariants.h"
#include "metaserver/db/metadata_format.h"

namespace shoal::meta {
namespace {

Status CheckReferenceCount(CheckRun& run, UseCounts& uses, const Key& key, const pb::ChunkRecord& chunk) {
  TRY_ASSIGN(const uint64_t past, uses.Of(Use::kPastExtent, key.number(0)));
  if (chunk.references() == 0 && past == 0) return {};
  TRY_ASSIGN(const uint64_t live, uses.Of(Use::kLiveExtent, key.number(0)));
  uint64_t count = live + past;
  if (chunk.references() == count) return {};
  if (count == 0) {
    run.Problem("references", key, "no file or snapshot uses it, and its space is never freed", kNext);
    return {};
  }
  std::string what = fmt::format("it counts {} references, but has {}", chunk.references(), count);
  if (chunk.references() == 0) {
    TRY_ASSIGN(const auto own, run.Get<pb::ExtentRecord>(ExtentKey(InodeId(chunk.inode()), chunk.index())));
    count += own && own->chunk() == key.number(0);
    what = "a snapshot holds it, but it is not marked as shared, so it may have been overwritten";
  }
  run.Recount<pb::ChunkRecord>("references", key, std::move(what), [count](auto& r) { r.set_references(count); });
  return {};
}

Status CheckReferenceCounts(CheckRun& run, const CheckPart& part) {
  UseCounts uses(run);
  return ForEach<pb::ChunkRecord>(run, part.In(KeyKind::kChunk), [&](const Key& key, const pb::ChunkRecord& chunk) {
    if (chunk.references() > 0 && run.last_snapshot == 0) run.NeedFeature(kClonesFeature, key);
    return CheckReferenceCount(run, uses, key, chunk);
  });
}

// Checks that each back-reference from a chunk matches an extent of its file. CheckExtents finds missing
// back-references.
Status CheckBackrefs(CheckRun& whole) {
  const auto check = [](CheckRun& run, const Key& key, const pb::BackrefRecord&) -> Status {
    TRY_ASSIGN(const auto chunk, run.Get<pb::ChunkRecord>(ChunkKey(ChunkId(key.number(0)))));
    TRY_ASSIGN(const auto extent, run.Get<pb::ExtentRecord>(ExtentKey(InodeId(key.number(1)), key.number(2))));
    if (!extent || extent->chunk() != key.number(0)) {
      run.Deletable("references", key, "the file does not use the chunk there");
    } else if (chunk && chunk->references() == 0) {
      run.Problem("references", key, "the chunk is not marked as shared, so it may have been overwritten", kNext);
    }
    return {};
  };
  return ForEachInParts<pb::BackrefRecord>(whole, KeyKind::kBackref, check);
}

Status CheckUnfinishedCopies(CheckRun& run) {
  return ForEach<pb::ChunkRecord>(run, KeyKind::kCopying, [&](const Key& key, const auto&) -> Status {
    if (!IdWasGiven(run, key.number(0), run.ids.chunk()))
      run.Problem("ids", key, "its number was never allocated, and may be used again", kNext);
    TRY_ASSIGN(const auto chunk, run.Get<pb::ChunkRecord>(ChunkKey(ChunkId(key.number(0)))));
    if (chunk) {
      run.Deletable("drops", key, "the chunk is in use, but the next start would delete its replicas");
    }
    return {};
  });
}

}  // namespace

Status CheckReferences(CheckRun& run) {
  TRY(run.InParts(KeyKind::kChunk, &CheckReferenceCounts));
  TRY(CheckBackrefs(run));
  return CheckUnfinishedCopies(run);
}

}  // namespace shoal::meta
