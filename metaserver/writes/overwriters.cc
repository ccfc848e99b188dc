#include "metaserver/writes/overwriters.h"

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {
const size_t kOverwritersInBatch = TestCap<size_t>(256);
}  // namespace

void Overwriters::Register() {
  sessions_.OnClosed([this](SessionId session, InodeId file) { End({session, file}); });
  sessions_.OnLapsing([this](SessionId session) { return PresumeAll(session); });
  leases_.OnReturned([this](SessionId session, InodeId file, LeaseMode kept) {
    // A client that gives up its lease on the file also gives up its permission to write the file's chunks.
    if (kept == LeaseMode::kNone) End({session, file});
    else StoreSoon({session, file});
  });
}

Task<Status> Overwriters::Start() { return LoadKind<pb::FeedActor>(store_, KeyKind::kFeedWriter, this); }

void Overwriters::Follow(const Key& key, const pb::FeedActor* actor) {
  if (key.number(2) != kOverwriterNumber) return;
  const Open open{SessionId(key.number(0)), InodeId(key.number(1))};
  entries_[open] = {.uid = actor->uid(), .stored = true};
  loaded_.push_back(open);
}

void Overwriters::Tick() {
  for (const Open open : std::exchange(loaded_, {})) {
    if (!sessions_.IsOpen(open.session, open.file)) End(open);
  }
  for (const Open open : std::exchange(older_, std::exchange(newer_, {}))) StoreSoon(open);
}

// ---- in-memory entries ----

void Overwriters::Add(View& view, const pb::Caller& caller, InodeId file, bool store) {
  const Open open{SessionId(caller.session()), file};
  if (!sessions_.IsOpen(open.session, file)) return;  // a client can't overwrite a file that it has closed
  const auto known = entries_.find(open);
  const bool is_stored = known != entries_.end() && known->second.stored;
  const bool puts = is_stored ? known->second.uid != caller.uid() : store;
  if (puts) view.Put<pb::FeedActor>(open.key())->set_uid(caller.uid());
  view.OnApplied([this, open, uid = caller.uid(), stored = is_stored || puts](TxnId) {
    entries_[open] = {.uid = uid, .stored = stored};
    if (!stored) newer_.push_back(open);
  });
}

void Overwriters::End(Open open) {
  const auto found = entries_.find(open);
  if (found == entries_.end()) return;
  found->second.granted = false;
  if (found->second.stored) StoreSoon(open);
  else entries_.erase(found);
}

// ---- stored records ----

void Overwriters::StoreSoon(Open open) {
  if (!entries_.contains(open)) return;
  due_.insert(open);
  if (!background_.stopping() && !std::exchange(storing_, true)) background_.Spawn(StoreAll());
}

Task<void> Overwriters::StoreAll() {
  // Yield first, so that entries for the current request's other files are stored in the same batch.
  co_await background_.loop().Yield();
  while (!due_.empty() && !background_.stopping()) {
    std::vector<Open> some;
    while (!due_.empty() && some.size() < kOverwritersInBatch) some.push_back(due_.extract(due_.begin()).value());
    auto store = [&](View& view) { return Store(view, some); };
    const Result<TxnId> stored = co_await driver_.Submit(store);
    // On failure, queue the entries for a later Tick: the metadata may become writable again.
    if (!stored) newer_.insert(newer_.end(), some.begin(), some.end());
  }
  storing_ = false;
}

Status Overwriters::Store(View& view, std::span<const Open> opens) {
  for (const Open open : opens) {
    const auto found = entries_.find(open);
    if (found == entries_.end()) continue;
    if (!found->second.granted) {
      view.Delete(open.key());
      view.OnApplied([this, open](TxnId) { entries_.erase(open); });
    } else if (!found->second.stored) {
      view.Put<pb::FeedActor>(open.key())->set_uid(found->second.uid);
      view.OnApplied([this, open](TxnId) { entries_.at(open).stored = true; });
    }
  }
  return {};
}

// ---- expiry of a client's leases ----

Task<void> Overwriters::PresumeAll(SessionId session) {
  for (Open open{session, InodeId()}; !background_.stopping();) {
    const auto next = entries_.upper_bound(open);
    const Session* client = sessions_.Find(session);
    if (!client || next == entries_.end() || next->first.session != session) break;
    open = next->first;
    pb::Caller writer;
    writer.set_session(session.value);
    writer.set_generation(client->generation);
    writer.set_uid(next->second.uid);
    auto presume = [&](View& view) { return Presume(view, writer, open); };
    const Result<TxnId> presumed = co_await driver_.Submit(presume);
    const ErrorCode code = presumed ? ErrorCode::kOk : presumed.error().code;
    // kReadOnly is not worth logging. A read-only metaserver can't end the session either, so it tries that again
    // later, and then repeats this update of the file's times.
    if (code == ErrorCode::kOk || code == ErrorCode::kReadOnly || code == ErrorCode::kCancelled) continue;
    LogError("inode {:x} may have been overwritten, but keeps its times: {}", open.file.value,
             ToString(presumed.error()));
  }
}

Status Overwriters::Presume(View& view, const pb::Caller& writer, Open open) {
  const auto found = entries_.find(open);
  if (found == entries_.end()) return {};
  if (found->second.stored) view.Delete(open.key());
  view.OnApplied([this, open](TxnId) { entries_.erase(open); });
  if (!found->second.granted || !leases_.MayBeWriting(open.session, open.file)) return {};
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(open.file));
  if (IsGone(inode)) return {};
  view.ActFor(&writer);
  view.LeaveCaches();  // only holders of range leases may be there, and they cache no times
  TouchPresumed(view, view.MutableInode(open.file));
  view.MarkWritten(open.file);
  return {};
}

}  // namespace shoal::meta
