#include "metaserver/sessions/range_table.h"

#include <algorithm>
#include <iterator>

namespace shoal::meta {

bool RangeTable::IsFree(const Pieces& pieces, SessionId session, uint64_t begin, uint64_t end) {
  for (auto piece = std::make_reverse_iterator(pieces.lower_bound(end));
       piece != pieces.rend() && piece->second.end > begin; ++piece) {
    if (piece->second.session != session) return false;
  }
  return true;
}

// Joins the range with the session's pieces that it overlaps or touches.
void RangeTable::Insert(Pieces& pieces, SessionId session, uint64_t begin, uint64_t end) {
  auto next = pieces.upper_bound(end);
  while (next != pieces.begin() && std::prev(next)->second.end >= begin) {
    if ((--next)->second.session != session) continue;
    begin = std::min(begin, next->first);
    end = std::max(end, next->second.end);
    next = pieces.erase(next);
  }
  pieces.emplace(begin, Piece{end, session});
}

uint32_t RangeTable::CountFree(SessionId session, InodeId file, const ByteRanges& ranges) const {
  const auto found = files_.find(file);
  if (found == files_.end()) return ranges.count;
  const File& state = found->second;
  uint32_t count = 0;
  while (!state.unknown && count < ranges.count &&
         IsFree(state.pieces, session, ranges.BeginOf(count), ranges.BeginOf(count) + ranges.length))
    ++count;
  return count;
}

void RangeTable::Add(SessionId session, InodeId file, const ByteRanges& ranges) {
  File& state = files_[file];
  state.members[session] = true;
  pieces_ -= state.pieces.size();
  for (uint32_t i = 0; i < ranges.count; ++i)
    Insert(state.pieces, session, ranges.BeginOf(i), ranges.BeginOf(i) + ranges.length);
  pieces_ += state.pieces.size();
  if (pieces_ > most_pieces_)
    ForgetPieces(
        std::ranges::max_element(files_, {}, [](const auto& one) { return one.second.pieces.size(); })->second);
}

void RangeTable::AddUnknown(SessionId session, InodeId file) {
  File& state = files_[file];
  state.members[session] = true;
  ForgetPieces(state);
}

void RangeTable::ForgetPieces(File& file) {
  pieces_ -= file.pieces.size();
  file.pieces.clear();
  file.unknown = true;
}

void RangeTable::Pause(SessionId session, InodeId file) { files_.at(file).members.at(session) = false; }

void RangeTable::Remove(SessionId session, InodeId file) {
  const auto found = files_.find(file);
  if (found == files_.end()) return;
  found->second.members.erase(session);
  if (found->second.members.empty()) DropFile(file);
}

void RangeTable::DropSession(SessionId session) {
  for (auto file = files_.begin(); file != files_.end();) Remove(session, (file++)->first);
}

void RangeTable::DropFile(InodeId file) {
  if (const auto dropped = files_.extract(file)) pieces_ -= dropped.mapped().pieces.size();
}

bool RangeTable::IsMember(SessionId session, InodeId file) const {
  const auto found = files_.find(file);
  return found != files_.end() && found->second.members.contains(session);
}

bool RangeTable::IsWriter(SessionId session, InodeId file) const {
  return IsMember(session, file) && files_.at(file).members.at(session);
}

std::vector<SessionId> RangeTable::WritersOf(InodeId file) const {
  std::vector<SessionId> writers;
  const auto found = files_.find(file);
  if (found == files_.end()) return writers;
  for (const auto& [session, writes] : found->second.members) {
    if (writes) writers.push_back(session);
  }
  return writers;
}

}  // namespace shoal::meta
