#include "metaserver/txn/view.h"

#include <fmt/format.h>

#include <algorithm>

#include "metaserver/db/commit.h"
#include "metaserver/db/versioned.h"
#include "metaserver/txn/busy_table.h"
#include "metaserver/txn/ids.h"
#include "metaserver/txn/session_table.h"

namespace shoal::meta {

// The most records that one attempt at an operation reads from LevelDB on the namespace thread. More would delay other
// requests for too long.
constexpr int kReadHere = 16;
constexpr size_t kFewChanges = 32;

View::View(const Sources& sources, const pb::Caller* caller, int64_t now_ns, bool answered, const pb::Recipe* recipe)
    : sources_(sources), caller_(caller), now_ns_(now_ns), answered_(answered), recipe_(recipe) {}

View::~View() {
  if (read_here_ > 0) sources_.store.Evict();
}

std::unexpected<Error> View::ColdError() {
  abandoned_ = true;
  return Fail(ErrorCode::kNotReady);
}

RecordChange* View::FindChange(const Key& key) {
  if (changes_.size() > kFewChanges) [[unlikely]] {
    for (size_t i = places_.size(); i < changes_.size(); ++i) places_.emplace(changes_[i].key, i);
    const auto place = places_.find(key);
    return place == places_.end() ? nullptr : &changes_[place->second];
  }
  for (auto it = changes_.rbegin(); it != changes_.rend(); ++it) {
    if (it->key == key) return &*it;
  }
  return nullptr;
}

bool View::FindMessage(const Key& key, const Message& prototype, bool fetch, const Message** message) {
  if (snapshot_ && IsVersioned(key.kind())) [[unlikely]]
    return FindInSnapshot(key, prototype, fetch, message);
  if (const RecordChange* change = FindChange(key)) {
    *message = change->record.get();
    return true;
  }
  return FindStored(key, prototype, fetch, message);
}

bool View::FindStored(const Key& key, const Message& prototype, bool fetch, const Message** message) {
  const StoreEntry* entry = sources_.store.Find(key);
  if (entry) [[likely]] {
    *message = entry->record.get();
    if (entry->txn > seen_) seen_ = entry->txn;
    return true;
  }
  for (const auto& [kind, id] : fresh_) {
    if (key.numbers() > 0 && key.number(0) == id && (kind == key.kind() || Store::Covers(kind, key.kind()))) {
      *message = nullptr;
      return true;
    }
  }
  // Try to read the record on this thread, which is quicker than passing it to a reader thread if it needs no disk
  // access. Don't try while a commit is being written: the write may hold LevelDB's mutex while it starts a new log and
  // syncs the old one (DBImpl::MakeRoomForWrite in LevelDB's db/db_impl.cc).
  if (read_here_ < kReadHere && needs_.cold.empty() && !sources_.commit.IsWriting()) {
    ++read_here_;
    if (const StoreEntry* read = sources_.store.ReadCached({key, &prototype})) {
      *message = read->record.get();
      return true;
    }
  }
  if (fetch) needs_.cold.push_back({key, &prototype});
  return false;
}

static Task<Status> ReportMissing(Key key) {
  co_return Fail(ErrorCode::kCorrupt, key.ToString() + " is missing; run 'shoal meta check'");
}

bool View::FindInSnapshot(const Key& key, const Message& prototype, bool fetch, const Message** message) {
  const Message *live = nullptr, *list = nullptr;
  if (!FindStored(key, prototype, fetch, &live)) return false;
  if (live && SinceOf(key.kind(), *live) <= snapshot_) {
    *message = live;
    return true;
  }
  if (!FindStored(VersionsKey(key), pb::VersionList::default_instance(), fetch, &list)) return false;
  const auto* version = VersionIn(static_cast<const pb::VersionList*>(list), snapshot_);
  if (!version) return true;
  const Key past = PastKey(version->holder(), key);
  if (!FindStored(past, prototype, fetch, message)) return false;
  // The snapshot's saved record is missing. Fail with kCorrupt, or a missing extent would be read as a hole.
  if (!*message && fetch) needs_.prerequisite = [past] { return ReportMissing(past); };
  return *message != nullptr;
}

uint64_t View::author() const {
  const Session* session = actor_ ? sources_.sessions.Find(SessionId(actor_->session())) : nullptr;
  return session ? session->author : 0;
}

Status View::ReadAt(uint64_t snapshot) {
  if (snapshot) {
    TRY(areas().NeedSnapshot(snapshot));
  }
  snapshot_ = snapshot;
  return {};
}

pb::AreaRecord* View::MutableArea(InodeId directory) {
  if (RecordChange* change = FindChange(AreaKey(directory))) return static_cast<pb::AreaRecord*>(change->record.get());
  const Area* area = areas().Find(directory);
  return area ? &(*Put<pb::AreaRecord>(AreaKey(directory)) = area->record) : nullptr;
}

pb::SnapshotRecord* View::MutableSnapshot(uint64_t number) {
  const Key key = SnapshotKey(number);
  if (RecordChange* change = FindChange(key)) return static_cast<pb::SnapshotRecord*>(change->record.get());
  const auto found = areas().snapshots().find(number);
  return found == areas().snapshots().end() ? nullptr : &(*Put<pb::SnapshotRecord>(key) = found->second);
}

pb::FeedState* View::MutableFeed(uint64_t id) {
  const Key key = FeedKey(id);
  if (RecordChange* change = FindChange(key)) return static_cast<pb::FeedState*>(change->record.get());
  const auto found = areas().feeds().find(id);
  return found == areas().feeds().end() ? nullptr : &(*Put<pb::FeedState>(key) = found->second);
}

Message* View::MutableMessage(const Key& key, const Message& prototype) {
  if (RecordChange* change = FindChange(key)) {
    CHECK(change->record);
    return change->record.get();
  }
  const StoreEntry* entry = sources_.store.Find(key);
  CHECK(entry && entry->record);
  std::unique_ptr<Message> copy(prototype.New());
  copy->CheckTypeAndMergeFrom(*entry->record);
  changes_.push_back({key, std::move(copy), entry->record.get()});
  return changes_.back().record.get();
}

Message* View::PutMessage(const Key& key, const Message& prototype) {
  std::unique_ptr<Message> record(prototype.New());
  if (RecordChange* change = FindChange(key)) {
    change->record = std::move(record);
    return change->record.get();
  }
  changes_.push_back({key, std::move(record)});
  return changes_.back().record.get();
}

void View::Delete(const Key& key) {
  if (RecordChange* change = FindChange(key)) {
    change->record.reset();
    return;
  }
  changes_.push_back({key, nullptr});
}

Status View::ReadReplaced() {
  for (RecordChange& change : changes_) {
    const KeyKind kind = change.key.kind();
    if (change.before || (kind != KeyKind::kInode && kind != KeyKind::kChunk)) continue;
    if (std::ranges::count(fresh_, std::pair(kind, change.key.number(0))) > 0) continue;
    if (const StoreEntry* entry = sources_.store.Find(change.key)) {
      change.before = entry->record.get();
      continue;
    }
    const Message* prototype = &pb::InodeRecord::default_instance();
    if (kind == KeyKind::kChunk) prototype = &pb::ChunkRecord::default_instance();
    needs_.cold.push_back({change.key, prototype});
    abandoned_ = true;
  }
  if (abandoned_) return ColdError();
  return {};
}

Result<uint64_t> View::NextOfRecipe(int which) {
  if (recipe_used_ == recipe_->numbers_size() || (recipe_->numbers(recipe_used_) & 7) != static_cast<uint64_t>(which)) {
    return Fail(ErrorCode::kStale, "it needs a different inode or chunk number than before");
  }
  numbers_.push_back(recipe_->numbers(recipe_used_));
  return recipe_->numbers(recipe_used_++) >> 3;
}

Result<uint64_t> View::NewId(int which) {
  const auto kind = static_cast<IdAllocator::Which>(which);
  std::optional<uint64_t> id;
  if (recipe_) {
    TRY_ASSIGN(uint64_t then, NextOfRecipe(which));
    id = sources_.ids.Again(kind, then);
    if (!id) return Fail(ErrorCode::kStale, fmt::format("number {:x} was never allocated", then));
    return *id;
  }
  id = sources_.ids.Next(kind);
  if (!id) {
    needs_.ids = true;
    return ColdError();
  }
  numbers_.push_back(IdAllocator::Bare(*id) << 3 | static_cast<uint64_t>(which));
  return *id;
}

// Records the chosen servers for a replay of this request: first their count, then their ids. All are tagged as kServer
// ids. That is unambiguous, since a client's request never allocates a server id.
void View::NotePlaced(const std::vector<ServerId>& servers) {
  numbers_.push_back(servers.size() << 3 | IdAllocator::kServer);
  for (ServerId server : servers) numbers_.push_back(static_cast<uint64_t>(server.value) << 3 | IdAllocator::kServer);
}

Result<std::vector<ServerId>> View::PlacedThen() {
  TRY_ASSIGN(uint64_t count, NextOfRecipe(IdAllocator::kServer));
  std::vector<ServerId> servers;
  for (uint64_t i = 0; i < count; ++i) {
    TRY_ASSIGN(uint64_t server, NextOfRecipe(IdAllocator::kServer));
    servers.emplace_back(static_cast<uint32_t>(server));
  }
  return servers;
}

// Fails if the inode number `chosen` is reserved for another client. That client may already have created a file with
// the number, and not yet have sent the request.
static Status CheckNotReserved(const SessionTable& sessions, const Session* taker, InodeId chosen) {
  for (const auto& [id, session] : sessions.all()) {
    // Numbers that are reserved for an earlier session of the same client may be used.
    const bool same = taker && session->client_uuid == taker->client_uuid;
    if (!same && session->inodes.Contains(chosen))
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("inode number {:x} is reserved for another client", chosen.value));
  }
  return {};
}

// Accepts an inode number that the client chose from those reserved for it. A restart loses the reservations. So a
// number outside the session's known ranges is also accepted, if no other client has reserved it and no stored record
// uses it.
Result<InodeId> View::TakeInodeId(InodeId chosen) {
  if (!sources_.ids.IsGiven(IdAllocator::kInode, chosen.value)) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("inode number {:x} was never reserved", chosen.value));
  }
  Session* session = sources_.sessions.Find(this->session());
  if (session && session->inodes.Contains(chosen)) {
    OnApplied([sessions = &sources_.sessions, id = session->id, chosen](TxnId) {
      if (Session* taker = sessions->Find(id)) taker->inodes.Use(chosen);
    });
  } else {
    TRY(CheckNotReserved(sources_.sessions, session, chosen));
    Want<pb::ReapRecord>(ReapKey(chosen));
    TRY_ASSIGN(const pb::InodeRecord* there, GetInode(chosen));
    TRY_ASSIGN(const pb::ReapRecord* left, Get<pb::ReapRecord>(ReapKey(chosen)));
    if (there || left) return Fail(ErrorCode::kExists, fmt::format("inode number {:x} is in use", chosen.value));
  }
  numbers_.push_back(IdAllocator::Bare(chosen.value) << 3 | IdAllocator::kInode);
  fresh_.emplace_back(KeyKind::kInode, chosen.value);
  return chosen;
}

Result<InodeId> View::NewInodeId(InodeId chosen) {
  if (chosen && !recipe_) return TakeInodeId(chosen);
  TRY_ASSIGN(uint64_t id, NewId(IdAllocator::kInode));
  if (recipe_) {
    TRY_ASSIGN(const pb::InodeRecord* there, GetInode(InodeId(id)));
    if (there) return Fail(ErrorCode::kStale, fmt::format("inode {:x} exists", id));
    return InodeId(id);
  }
  fresh_.emplace_back(KeyKind::kInode, id);
  return InodeId(id);
}

Result<ChunkId> View::NewChunkId() {
  TRY_ASSIGN(uint64_t id, NewId(IdAllocator::kChunk));
  if (recipe_) {
    TRY_ASSIGN(const pb::ChunkRecord* there, GetChunk(ChunkId(id)));
    if (there) return Fail(ErrorCode::kStale, fmt::format("chunk {:016x} exists", id));
    return ChunkId(id);
  }
  fresh_.emplace_back(KeyKind::kChunk, id);
  return ChunkId(id);
}

Result<SessionId> View::NewSessionId() {
  TRY_ASSIGN(uint64_t id, NewId(IdAllocator::kSession));
  fresh_.emplace_back(KeyKind::kSession, id);
  return SessionId(id);
}

Result<InstanceId> View::NewInstanceId() {
  TRY_ASSIGN(uint64_t id, NewId(IdAllocator::kInstance));
  return InstanceId(id);
}

Result<ServerId> View::NewServerId() {
  TRY_ASSIGN(uint64_t id, NewId(IdAllocator::kServer));
  return ServerId(static_cast<uint32_t>(id));
}

Result<uint64_t> View::NewOrder() { return NewId(IdAllocator::kOrder); }
Result<uint64_t> View::NewLease() { return NewId(IdAllocator::kLease); }

Status View::WaitWhileBusy(InodeId id) {
  if (snapshot_ || !sources_.busy.Contains(id)) return {};
  needs_.busy = id;
  return ColdError();
}

bool View::IsWrittenElsewhere(InodeId file) const {
  const SessionId asker = actor_ ? SessionId(actor_->session()) : session();
  return !snapshot() && sources_.sessions.users().Other(file, FileUse::kWriting, asker);
}

Status View::Require(Prerequisite task) {
  needs_.prerequisite = std::move(task);
  return ColdError();
}

Status View::RetryAfter(Duration delay) {
  needs_.retry_after = delay;
  return ColdError();
}

}  // namespace shoal::meta
