// The end of a file that no fsync has covered. Its size becomes durable seconds before its bytes, so after a power cut
// the file would end in zeros that nobody wrote. These functions keep what it takes to notice that, and shorten the
// file instead. They never remove a byte that is not zero. All run inside a metadata operation.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Call for a commit of writes, before it raises the file's size. `nonzero_end` is as in CommitWriteRequest.
void NoteAppended(pb::InodeRecord* inode, uint64_t nonzero_end);
// Makes the file keep its size whatever a recovery finds. Call when the file is synced, or when bytes are removed from
// it, since zeros at its end are then no sign of a loss.
void MakeSizeFirm(pb::InodeRecord* inode);
// Call when a recovery that may have lost unsynced writes has found that only zeros follow the offset `nonzero_end` in
// `chunk`. Shortens its file if appended bytes are gone, and returns by how many. The caller must then recall the
// leases on the file.
Result<uint64_t> CutLostEnd(View& view, ChunkId chunk, uint32_t nonzero_end);

}  // namespace shoal::meta
