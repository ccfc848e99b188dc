// Changes of the number of copies under way: what is left to do belongs to one, which counts its chunks.
#include <fmt/format.h>

#include "common/proto/copies.pb.h"
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

Status CheckChunksLeft(CheckRun& run, const Key& key, const pb::CopiesRun& record) {
  const auto chunks = static_cast<uint64_t>(CopiesStep::kChunk);
  uint64_t listed = 0;
  TRY(ForEach<pb::CopiesLeft>(run, Key(KeyKind::kCopiesLeft, key.number(0), chunks), [&](const Key&, const auto&) {
    ++listed;
    return Status();
  }));
  if (listed != record.chunks_left()) {
    run.Mendable("copies", key, fmt::format("it counts {} chunks, but {} are listed", record.chunks_left(), listed),
                 key, CheckRun::Edit<pb::CopiesRun>([listed](pb::CopiesRun& r) { r.set_chunks_left(listed); }));
  }
  return {};
}

}  // namespace

Status CheckCopies(CheckRun& run) {
  TRY(ForEach<pb::CopiesRun>(run, KeyKind::kCopies,
                             [&](const Key& key, const auto& change) { return CheckChunksLeft(run, key, change); }));
  uint64_t known = 0;
  return ForEach<pb::CopiesLeft>(run, KeyKind::kCopiesLeft, [&](const Key& key, const auto&) -> Status {
    if (key.number(0) == known) return {};
    TRY_ASSIGN(auto owner, run.Get<pb::CopiesRun>(CopiesKey(key.number(0))));
    if (owner) known = key.number(0);
    else run.Deletable("copies", key, "it belongs to a change that has finished");
    return {};
  });
}

}  // namespace shoal::meta
