// HeldPages: dirty pages of a memory mapping that the kernel wrote back during a lease recall.
#pragma once

#include <algorithm>
#include <cstring>
#include <map>

#include "client/state/write_log.h"
#include "common/base/limits.h"

namespace shoal::client {

// Keeps the pages of a memory mapping that the kernel wrote back during a lease recall, until MappedStores has found
// out which of their bytes the application changed. Owner: the file's InodeState; used on the engine's event loop.
class HeldPages {
 public:
  using Pieces = std::map<uint64_t, Buffer>;  // keyed by file offset; each lies within one block, and none overlap

  // Stores a copy of `bytes` at `offset`, replacing older bytes there. Also records them in `journal`, unless that is
  // null.
  void Add(Journal* journal, InodeId inode, uint64_t offset, const Buffer& bytes) {
    for (size_t done = 0; done < bytes.size();) {
      const uint64_t at = offset + done;
      const Buffer piece = Buffer::CopyOf(bytes.view().substr(done, kBlockSize - at % kBlockSize));
      Erase(at, at + piece.size());
      pieces_[at] = piece;
      if (journal) log_.Add(*journal, inode, at, piece);
      done += piece.size();
    }
  }
  // Overlays the stored pages on `*read`, which is data read from the chunkservers at file offset `offset`.
  void Cover(uint64_t offset, Payload* read) const {
    const uint64_t end = offset + PayloadSize(*read);
    auto next = pieces_.lower_bound(offset / kBlockSize * kBlockSize);
    if (next == pieces_.end() || next->first >= end) return;
    Buffer all = Buffer::CopyOf(Flatten(*read).view());
    for (; next != pieces_.end() && next->first < end; ++next) {
      const auto& [at, piece] = *next;
      const uint64_t from = std::max(at, offset), to = std::min(at + piece.size(), end);
      if (from < to) std::memcpy(all.mutable_data() + (from - offset), piece.data() + (from - at), to - from);
    }
    *read = {std::move(all)};
  }
  const Pieces& pieces() const { return pieces_; }
  bool empty() const { return pieces_.empty(); }
  void Clear() {
    pieces_.clear();
    log_.Clear();
  }

 private:
  // Removes the bytes in [begin, end), which must lie within one block.
  void Erase(uint64_t begin, uint64_t end) {
    for (auto next = pieces_.lower_bound(begin / kBlockSize * kBlockSize);
         next != pieces_.end() && next->first < end;) {
      const auto [at, piece] = *next;
      next = pieces_.erase(next);
      const uint64_t behind = at + piece.size();
      if (at < begin) pieces_[at] = piece.Slice(0, std::min(behind, begin) - at);
      if (behind > end) pieces_[end] = piece.Slice(end - at, behind - end);
    }
  }

  Pieces pieces_;
  WriteLog log_;
};

}  // namespace shoal::client
