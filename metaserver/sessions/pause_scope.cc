#include "metaserver/sessions/pause_scope.h"

#include "common/base/test_cap.h"
#include "metaserver/namespace/ancestors.h"

namespace shoal::meta {
namespace {

const size_t kLeasesInOneStep = TestCap<size_t>(256);

}  // namespace

// Returns those of the snapshot's directories that contain the inode; all of them if its ancestors are not known.
Result<std::set<InodeId>> PauseScope::Containing(View& view, InodeId id) const {
  std::set<InodeId> found;
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || inode->nlink() == 0) return found;
  auto note = [&](InodeId at, const pb::InodeRecord&) {
    if (directories_.contains(at)) found.insert(at);
    return true;
  };
  TRY_ASSIGN(bool known, WalkUp(view, When::kNow, id, note));
  for (int i = 0; known && i < inode->other_parents_size(); ++i) {
    TRY_ASSIGN(known, WalkUp(view, When::kNow, InodeId(inode->other_parents(i)), note));
  }
  return known ? found : directories_;
}

bool PauseScope::MayChangeAnything(const Session& session) const {
  const bool may_write = session.grants > 0 || session.claimed_opens || !session.takes_leases;
  return !session.resumed || session.stray_grant || (may_write && !session.opens.empty()) ||
         leases_.CountBuffered(session.id) > 0;
}

Task<Result<PauseScope::Involvement>> PauseScope::Examine(SessionId id, FunctionRef<bool()> is_needed) {
  Involvement found;
  const Session* session = sessions_.Find(id);
  if (!session || !session->resumed) {
    for (const InodeId directory : directories_) found.inside.emplace(directory, InodeId());
    co_return found;
  }
  const auto opens = session->opens;
  for (const auto& open : opens) {
    auto examine = [&](View& view) -> Status {
      session = sessions_.Find(id);
      if (!session || !is_needed()) return Fail(ErrorCode::kCancelled);
      std::vector<Key> granted;
      return ExamineOpen(view, *session, open.first, &found, &granted);
    };
    CO_TRY(co_await driver_.Execute(examine));
    co_await background_.loop().Yield();
  }
  if (found.inside.size() == directories_.size()) co_return found;
  const std::vector<InodeId> leased = leases_.WatchBuffered(id);
  for (size_t i = 0; i < leased.size() && found.inside.size() < directories_.size(); i += kLeasesInOneStep) {
    if (!is_needed()) co_return Fail(ErrorCode::kCancelled);
    const auto some = std::span(leased).subspan(i, std::min(kLeasesInOneStep, leased.size() - i));
    auto examine = [&](View& view) { return ExamineLeased(view, some, &found); };
    CO_TRY(co_await driver_.Execute(examine));
    co_await background_.loop().Yield();
  }
  co_return found;
}

Status PauseScope::ExamineOpen(View& view, const Session& session, InodeId file, Involvement* found,
                               std::vector<Key>* granted) const {
  TRY_ASSIGN(const std::set<InodeId> above, Containing(view, file));
  const bool may_buffer = session.claimed_opens || !session.takes_leases || leases_.MayBuffer(session.id, file);
  std::vector<uint64_t> indices;
  if ((session.grants > 0 || session.claimed_opens) && (above.empty() || !may_buffer)) {
    TRY_ASSIGN(indices, chunks_.GrantedIndices(view, session.id, file));
  }
  if (above.empty()) {
    found->outside.insert(file);
    for (const uint64_t index : indices) granted->push_back(ExtentKey(file, index));
  } else if (may_buffer || !indices.empty()) {
    for (const InodeId directory : above) found->inside.emplace(directory, file);
  }
  return {};
}

Status PauseScope::ExamineLeased(View& view, std::span<const InodeId> ids, Involvement* found) const {
  for (const InodeId id : ids) view.Want<pb::InodeRecord>(InodeKey(id));
  for (const InodeId id : ids) {
    TRY_ASSIGN(const std::set<InodeId> above, Containing(view, id));
    for (const InodeId directory : above) found->inside.emplace(directory, id);
  }
  return {};
}

Result<bool> PauseScope::IsStillUninvolved(View& view, const Session& session, std::vector<Key>* granted) const {
  if (!leases_.IsWatchValid(session.id)) return false;
  Involvement found;
  for (const auto& [file, count] : session.opens) {
    TRY(ExamineOpen(view, session, file, &found, granted));
  }
  return found.inside.empty();
}

Result<bool> PauseScope::AreStillOutside(View& view, const Session& session, const std::set<InodeId>& files,
                                         std::vector<Key>* granted) const {
  Involvement found;
  for (const InodeId file : files) {
    TRY(ExamineOpen(view, session, file, &found, granted));
  }
  return found.outside == files;
}

Status PauseScope::KeepUnsealed(View& view, const std::vector<Key>& granted) {
  if (granted.empty() || !view.Changes(SnapshotCounterKey())) return {};
  TRY_ASSIGN(const pb::SnapshotCounter* counter, view.Get<pb::SnapshotCounter>(SnapshotCounterKey()));
  const uint64_t next = counter->last() + 1;
  for (const Key& key : granted) view.Mutable<pb::ExtentRecord>(key)->set_since(next);
  return {};
}

}  // namespace shoal::meta
