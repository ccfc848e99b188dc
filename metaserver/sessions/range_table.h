// RangeTable: records which bytes of a file belong to which holder of a range lease.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>
#include <vector>

#include "common/base/ids.h"
#include "common/cluster/byte_ranges.h"

namespace shoal::meta {

// The clients that share a file by ranges are its members. Each byte belongs to one of them at most, and a member
// caches only what it has written to its own bytes. A member is either a writer, which may buffer writes, or has
// paused: it has flushed them, and must ask before it writes again.
//
// No byte changes hands for as long as the file has members. Owner: Leases; namespace thread.
class RangeTable {
 public:
  // Beyond `most_pieces` separate ranges in all files, the file with the most has no free bytes left.
  explicit RangeTable(size_t most_pieces) : most_pieces_(most_pieces) {}

  // Returns how many of the ranges, from the first on, have no byte of another session.
  uint32_t CountFree(SessionId session, InodeId file, const ByteRanges& ranges) const;
  // Makes the session a writer of these ranges too, which must be free.
  void Add(SessionId session, InodeId file, const ByteRanges& ranges);
  // Makes the session a writer of ranges that only its client knows. No byte of the file is free then.
  void AddUnknown(SessionId session, InodeId file);
  void Pause(SessionId session, InodeId file);
  // These end memberships.
  void Remove(SessionId session, InodeId file);
  void DropSession(SessionId session);
  void DropFile(InodeId file);

  bool IsMember(SessionId session, InodeId file) const;
  bool IsWriter(SessionId session, InodeId file) const;
  std::vector<SessionId> WritersOf(InodeId file) const;
  size_t pieces() const { return pieces_; }

 private:
  struct Piece {
    uint64_t end = 0;
    SessionId session;
  };
  using Pieces = std::map<uint64_t, Piece>;  // by their first offset
  struct File {
    std::map<SessionId, bool> members;  // true for a writer
    Pieces pieces;
    bool unknown = false;
  };
  static bool IsFree(const Pieces& pieces, SessionId session, uint64_t begin, uint64_t end);
  static void Insert(Pieces& pieces, SessionId session, uint64_t begin, uint64_t end);
  void ForgetPieces(File& file);

  const size_t most_pieces_;
  size_t pieces_ = 0;
  std::unordered_map<InodeId, File> files_;
};

}  // namespace shoal::meta
