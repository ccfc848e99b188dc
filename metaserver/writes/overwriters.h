// Overwriters: the clients that can change a file's bytes without a word to the metaserver.
#pragma once

#include <compare>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "metaserver/chunks/context.h"

namespace shoal::meta {

class Leases;

// An overwriter's record has the form of a change feed's writer, which older metaservers know. This number stands in
// the key in place of the user, and is no user's.
inline constexpr uint64_t kOverwriterNumber = (uint64_t{1} << 32) | kUnknownUser;

// A client with the write grant of a written chunk overwrites it at the chunkservers alone, and commits up to a second
// later. If the client dies in between, others read the new bytes although no request has told of them.
//
// So this class notes who has such a grant, until the client closes the file for writing or returns its lease. If the
// client's leases end without a word before that, the metaserver presumes a write (TouchPresumed in namespace/attr.h)
// before any other client gets a lease on the file. The notes are stored, so they outlast a restart or a take-over.
//
// Owner: ChunkService; namespace thread. No errors: a file whose record is damaged keeps its times.
class Overwriters : ChunkContext {
 public:
  Overwriters(const ChunkContext& context, Leases& leases) : ChunkContext(context), leases_(leases) {}
  void Register();
  Task<Status> Start();
  // To be called only when the hand-in is over.
  void Tick();

  // Part of an operation after which the caller holds the grant of a written chunk of the file.
  void Note(View& view, const pb::Caller& caller, InodeId file) { Add(view, caller, file, true); }
  // The same for the commit of a file's first bytes. Most such files are closed at once, and need no record. So the
  // note is stored only after two ticks, or when another client looks at the file.
  void NoteNew(View& view, const pb::Caller& caller, InodeId file) { Add(view, caller, file, false); }

  // For LoadKind.
  void Follow(const Key& key, const pb::FeedActor* actor);

 private:
  struct Open {
    SessionId session;
    InodeId file;
    Key key() const { return {KeyKind::kFeedWriter, session.value, file.value, kOverwriterNumber}; }
    auto operator<=>(const Open&) const = default;
  };
  struct Entry {
    uint32_t uid = kUnknownUser;  // for whom the client has written last
    bool granted = true;          // false: the record only waits for its deletion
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
  std::vector<Open> loaded_;         // their sessions may have closed the files since
  std::vector<Open> newer_, older_;  // from NoteNew, since the last tick and the one before
  std::set<Open> due_;               // their records may have to be written or deleted
  bool storing_ = false;
};

}  // namespace shoal::meta
