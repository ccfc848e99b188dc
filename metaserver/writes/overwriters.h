// Overwriters: tracks the clients that can overwrite a file's data without contacting the metaserver.
#pragma once

#include <compare>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "metaserver/chunks/context.h"

namespace shoal::meta {

class Leases;

// The fact that a client may be overwriting a file is stored as a KeyKind::kFeedWriter record. That kind is borrowed
// from change feeds. To tell the two uses apart, the key has this number, which
// matches no real user, in place of the user id.
inline constexpr uint64_t kOverwriterNumber = (uint64_t{1} << 32) | kUnknownUser;

// Tracks which clients may be overwriting which files. A client with a write grant for an already written chunk sends
// overwrites straight to the chunkservers, and commits them to the metaserver later, normally within about a second. If
// the client dies in between, other clients read new bytes that the metaserver never heard of.
//
// So this class records who holds such a grant, until the client closes the file for writing or returns its lease. If
// the client's leases expire before that, the metaserver assumes that the file was written (TouchPresumed in
// namespace/attr.h) before any other client gets a lease on it. The entries are stored in the metadata, so they survive
// a restart or a failover.
//
// Owned by ChunkService; used only on the namespace thread. Failures are not returned: a file whose inode record is
// damaged just keeps its timestamps.
class Overwriters : ChunkContext {
 public:
  Overwriters(const ChunkContext& context, Leases& leases) : ChunkContext(context), leases_(leases) {}
  void Register();
  Task<Status> Start();
  // Called periodically. Writes pending entries to the metadata, and ends entries from before a restart whose files are
  // no longer open. Must not be called until the clients have finished replaying requests after a restart.
  void Tick();

  // Records that the caller may overwrite `file`. Call it within any operation that leaves the caller with a write
  // grant for an already written chunk of the file.
  void Note(View& view, const pb::Caller& caller, InodeId file) { Add(view, caller, file, true); }
  // Records that the caller may overwrite `file`, whose first bytes it is committing. Most such files are closed at
  // once, so the entry is at first kept only in memory. It is written to the metadata after two calls of Tick, or when
  // another client accesses the file.
  void NoteNew(View& view, const pb::Caller& caller, InodeId file) { Add(view, caller, file, false); }

  // Adds the in-memory entry for a record read from the metadata. LoadKind calls this at startup.
  void Follow(const Key& key, const pb::FeedActor* actor);

 private:
  struct Open {
    SessionId session;
    InodeId file;
    Key key() const { return {KeyKind::kFeedWriter, session.value, file.value, kOverwriterNumber}; }
    auto operator<=>(const Open&) const = default;
  };
  struct Entry {
    uint32_t uid = kUnknownUser;  // the user on whose behalf the client last wrote
    bool granted = true;  // false: the client can no longer overwrite the file, and the stored record awaits deletion
    bool stored = false;
  };

  void Add(View& view, const pb::Caller& caller, InodeId file, bool store);
  void End(Open open);
  void StoreSoon(Open open);
  Task<void> StoreAll();
  Status Store(View& view, std::span<const Open> opens);
  Task<void> PresumeAll(SessionId session);
  Status Presume(View& view, const pb::Caller& writer, Open open);

  Leases& leases_;
  std::map<Open, Entry> entries_;
  std::vector<Open> loaded_;  // entries loaded at startup; their sessions may have closed the files since
  // Entries that exist only in memory so far. Each Tick stores `older_` in the metadata, and moves `newer_` to
  // `older_`.
  std::vector<Open> newer_, older_;
  std::set<Open> due_;  // entries whose metadata records StoreAll may have to write or delete
  bool storing_ = false;
};

}  // namespace shoal::meta
