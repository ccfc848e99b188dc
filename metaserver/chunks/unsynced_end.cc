#include "metaserver/chunks/unsynced_end.h"

#include <algorithm>

#include "metaserver/namespace/attr.h"

namespace shoal::meta {
namespace {

constexpr int kMostLostChunks = 256;  // in one operation; the next recovery in the file goes on from there

// Returns the offset up to which the file may have bytes that are not zero. If that depends on a chunk with holes that
// no recovery has examined, returns the file's size.
Result<uint64_t> FindStoredEnd(View& view, InodeId id, const pb::InodeRecord& inode) {
  uint64_t end = inode.size();
  for (int i = 0; i < kMostLostChunks && end > inode.firm_size(); ++i) {
    const uint64_t index = (end - 1) / kChunkSize;
    TRY_ASSIGN(const pb::ChunkRecord* chunk, view.GetChunkAt(id, index));
    const bool has_data = chunk && chunk->written();
    if (has_data && !chunk->has_nonzero_end()) return chunk->blocks() == kChunkSize / kBlockSize ? end : inode.size();
    end = std::min(end, index * kChunkSize + (has_data ? chunk->nonzero_end() : 0));
    if (end > index * kChunkSize) break;
  }
  return end;
}

}  // namespace

void NoteAppended(pb::InodeRecord* inode, uint64_t nonzero_end) {
  const bool appended = nonzero_end > inode->size() || (nonzero_end != 0 && nonzero_end == inode->nonzero_end());
  if (!appended) return MakeSizeFirm(inode);
  if (nonzero_end == inode->nonzero_end()) return;
  // The file may have been synced at its present size. If it ends in zeros, nothing else would show that they belong.
  if (inode->nonzero_end() != inode->size()) inode->set_firm_size(inode->size());
  inode->set_nonzero_end(nonzero_end);
}

void MakeSizeFirm(pb::InodeRecord* inode) {
  inode->clear_nonzero_end();
  inode->clear_firm_size();
}

Result<uint64_t> CutLostEnd(View& view, ChunkId chunk, uint32_t nonzero_end) {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(chunk));
  const InodeId id(record->inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || inode->nonzero_end() == 0 || record->references() > 0) return 0;
  TRY_ASSIGN(const pb::TruncateIntent* truncation, view.GetTruncate(id));
  if (truncation && !truncation->tail()) return 0;
  // A file's chunks are recovered in any order, so keep the result for the recoveries of those behind this one.
  view.MutableChunk(chunk)->set_nonzero_end(nonzero_end);
  TRY_ASSIGN(const uint64_t stored, FindStoredEnd(view, id, *inode));
  const uint64_t before = inode->size(), size = std::max(stored, inode->firm_size());
  if (stored >= inode->nonzero_end() || size >= before) return 0;
  pb::InodeRecord* changed = view.MutableInode(id);
  changed->set_size(size);
  changed->set_nonzero_end(size);
  changed->set_size_before_loss(std::max(changed->size_before_loss(), before));
  TouchModified(view, changed);
  view.MarkWritten(id);
  return before - size;
}

}  // namespace shoal::meta
