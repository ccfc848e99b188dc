#include "metaserver/feed/recorder.h"

#include <sys/stat.h>

#include <algorithm>
#include <optional>
#include <set>

#include "common/base/clock.h"
#include "metaserver/namespace/gates.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

using Record = pb::FeedRecord;

constexpr Duration kLargestClockStep = 10min;

// A directory, with the change feeds that track the names in it.
struct Spot {
  struct Feed {
    uint64_t id = 0;
    // If not 0, the directory was moved out of the feed's tree, and only records numbered below this concern it.
    uint64_t until = 0;
    // How many leading entries of Spot::gates (the permissions of the directory and its ancestors) belong to
    // directories inside the feed's tree.
    int gates = 0;
  };
  InodeId directory;
  std::vector<Feed> feeds;
  Gates gates;

  // Returns this directory's entry for change feed `id`, or null. There may be several if it has moved in and out of
  // the feed's tree: an entry for being inside now wins, else the entry for the latest move out.
  const Feed* Find(uint64_t id) const {
    const Feed* best = nullptr;
    for (const Feed& feed : feeds) {
      if (feed.id == id && (!best || (best->until && (!feed.until || feed.until > best->until)))) best = &feed;
    }
    return best;
  }
  bool IsIn(uint64_t id) const { return Find(id) && !Find(id)->until; }
};

// A name that an inode has lost (`from`), gained (`to`), or both in a rename.
struct NameChange {
  struct Side {
    Spot spot;
    const std::string* name = nullptr;  // null in `from` for a new name, and in `to` for a removal
  };
  InodeId inode;
  uint32_t type = 0;
  Side from{}, to{};
  bool is_new = false;
};

bool IsStillNeeded(const AreaTable& areas, const pb::FormerFeed& former) {
  return areas.SettingsOfFeed(former.feed()) && areas.feeds().at(former.feed()).first() < former.until();
}

uint64_t OwnFeed(const AreaTable& areas, InodeId id, const pb::InodeRecord& record) {
  const Area* area = record.is_area() ? areas.Find(id) : nullptr;
  return area ? area->record.feed().id() : 0;
}

Result<Spot> SpotOf(View& view, When when, InodeId directory) {
  Spot spot{.directory = directory};
  TRY(WalkUp(view, when, directory, [&](InodeId id, const pb::InodeRecord& record) {
    AddGate(id, record, kRead | kExecute, &spot.gates);
    if (const uint64_t own = OwnFeed(view.areas(), id, record)) spot.feeds.push_back({own, 0, spot.gates.size()});
    for (const pb::FormerFeed& former : record.former_feeds()) {
      if (IsStillNeeded(view.areas(), former)) spot.feeds.push_back({former.feed(), former.until()});
    }
    return true;
  }));
  return spot;
}

void FillPlace(const Spot& spot, const std::string* name, int gates, pb::FeedPlace* place) {
  place->set_directory(spot.directory.value);
  if (name) place->set_name(*name);
  for (int i = 0; i < gates; ++i) *place->add_gates() = spot.gates[i];
}

// Returns the timestamp for the feed's next record. Uses the server's clock, since the view's time may come from a
// client, which an audit can't trust. Readers search by time, so it is not below the previous record's, unless that is
// kLargestClockStep or more ahead.
Result<int64_t> TimeOfNext(View& view, uint64_t feed, const pb::FeedState& state) {
  int64_t last_ns = state.before_first_ns();
  if (state.first() < state.next()) {
    TRY_ASSIGN(const Record* last, view.GetOptional<Record>(FeedRecordKey(feed, state.next() - 1)));
    if (last) last_ns = last->time_ns();
  }
  const int64_t now = WallClock();
  return Duration(last_ns - now) < kLargestClockStep ? std::max(now, last_ns) : now;
}

// Appends `record` to the feed, and returns its number.
Result<uint64_t> Append(View& view, uint64_t feed, Record record, const pb::FeedActor& actor) {
  pb::FeedState* state = view.MutableFeed(feed);
  if (!state) return Fail(ErrorCode::kCorrupt, FeedKey(feed).ToString() + " is missing; run 'shoal meta check'");
  TRY_ASSIGN(const int64_t time_ns, TimeOfNext(view, feed, *state));
  record.set_time_ns(time_ns);
  if (record.kind() != Record::UNLISTED) *record.mutable_actor() = actor;
  const uint64_t number = state->next();
  state->set_next(number + 1);
  state->set_bytes(state->bytes() + FeedBytesOf(record));
  *view.Put<Record>(FeedRecordKey(feed, number)) = std::move(record);
  return number;
}

// ---- names ----

// Calls `each` for the entries of bucket `one` that bucket `other` lacks. Either may be null.
void ForEachOnlyIn(const pb::DentryBucket* one, const pb::DentryBucket* other,
                   FunctionRef<void(const pb::DentryRecord&)> each) {
  if (!one) return;
  for (const pb::DentryRecord& entry : one->entries()) {
    const auto is_same = [&](const pb::DentryRecord& e) {
      return e.inode() == entry.inode() && e.name() == entry.name();
    };
    if (!other || std::ranges::none_of(other->entries(), is_same)) each(entry);
  }
}

// Returns the name changes in `view`. Lost names come first, in order of removal, so a directory's entries precede the
// directory itself.
Result<std::vector<NameChange>> FindNameChanges(View& view) {
  std::vector<NameChange> lost, got;
  for (const RecordChange& change : view.changes()) {
    if (change.key.kind() != KeyKind::kDentry) continue;
    TRY_ASSIGN(const pb::DentryBucket* before, view.GetBefore<pb::DentryBucket>(change.key));
    const auto* now = static_cast<const pb::DentryBucket*>(change.record.get());
    const Spot spot{.directory = InodeId(change.key.number(0))};
    ForEachOnlyIn(before, now, [&](const pb::DentryRecord& entry) {
      lost.push_back({.inode = InodeId(entry.inode()), .type = entry.type(), .from = {spot, &entry.name()}});
    });
    ForEachOnlyIn(now, before, [&](const pb::DentryRecord& entry) {
      got.push_back({.inode = InodeId(entry.inode()), .type = entry.type(), .to = {spot, &entry.name()}});
    });
  }
  for (NameChange& change : got) {
    const auto moved = std::ranges::find(lost, change.inode, &NameChange::inode);
    change.is_new = std::ranges::any_of(view.changes(), [key = InodeKey(change.inode)](const RecordChange& one) {
      return one.key == key && !one.before;
    });
    if (moved != lost.end()) moved->to = std::move(change.to);
    else lost.push_back(std::move(change));
  }
  return lost;
}

Record::Kind KindIn(uint64_t feed, const NameChange& change) {
  const bool was_in = change.from.spot.IsIn(feed), is_in = change.to.spot.IsIn(feed);
  if (was_in) return is_in ? Record::RENAMED : change.to.name ? Record::MOVED_OUT : Record::REMOVED;
  if (is_in) return change.from.name ? Record::MOVED_IN : change.is_new ? Record::CREATED : Record::LINKED;
  return Record::UNLISTED;
}

Status KeepMove(View& view, uint64_t feed, uint64_t number, const NameChange& change) {
  auto* move = view.Put<pb::FeedMove>(FeedMoveKey(feed, change.inode, number));
  const Spot::Feed* left = change.from.spot.Find(feed);
  if (left) FillPlace(change.from.spot, change.from.name, 0, move->mutable_from());
  if (change.to.spot.Find(feed)) FillPlace(change.to.spot, change.to.name, 0, move->mutable_to());
  if (!S_ISDIR(change.type) || !left || change.to.spot.IsIn(feed)) return {};
  if (!change.to.name) {
    // A removed directory keeps its last permissions. Otherwise removing it would show the names that a chmod has
    // hidden.
    TRY_ASSIGN(const pb::InodeRecord* last, view.GetBefore<pb::InodeRecord>(InodeKey(change.inode)));
    if (last) AddGate(change.inode, *last, kRead | kExecute, move->mutable_from()->mutable_gates());
    return {};
  }
  auto* former = view.MutableInode(change.inode)->mutable_former_feeds();
  const auto is_over = [&](const pb::FormerFeed& one) {
    return one.feed() == feed || !IsStillNeeded(view.areas(), one);
  };
  uint64_t until = left->until ? left->until : number + 1;
  for (const pb::FormerFeed& one : *former) until = std::max(until, one.feed() == feed ? one.until() : 0);
  former->erase(std::remove_if(former->begin(), former->end(), is_over), former->end());
  former->Add()->set_feed(feed);
  former->rbegin()->set_until(until);
  return {};
}

// Appends the feed record for one name change. `partner` is the other half of an exchange of two names, or null.
Status RecordName(View& view, uint64_t feed, Record::Kind kind, const NameChange& change, const NameChange* partner,
                  const pb::FeedActor& actor) {
  const auto fill = [feed](const NameChange::Side& side, pb::FeedPlace* place) {
    FillPlace(side.spot, side.name, side.spot.Find(feed)->gates, place);
  };
  Record record;
  record.set_kind(partner ? Record::EXCHANGED : kind);
  record.set_inode(change.inode.value);
  record.set_type(change.type);
  if (kind != Record::UNLISTED) fill(change.to.spot.IsIn(feed) ? change.to : change.from, record.mutable_place());
  if (kind == Record::RENAMED) fill(change.from, record.mutable_old_place());
  if (partner) record.set_other_inode(partner->inode.value);
  if (partner) record.set_other_type(partner->type);
  TRY_ASSIGN(const uint64_t number, Append(view, feed, std::move(record), actor));
  if (kind != Record::CREATED) {
    TRY(KeepMove(view, feed, number, change));
  }
  return partner ? KeepMove(view, feed, number, *partner) : Status();
}

// Records `changes` in one feed. Removals come before additions, so that a reader can replay the records one by one
// without a name collision.
Status RecordNamesIn(View& view, uint64_t feed, const std::vector<NameChange>& changes, const pb::FeedActor& actor) {
  const auto is_renamed = [feed](const NameChange& change) { return KindIn(feed, change) == Record::RENAMED; };
  if (changes.size() == 2 && std::ranges::all_of(changes, is_renamed))
    return RecordName(view, feed, Record::RENAMED, changes[0], &changes[1], actor);
  for (const bool leaves : {true, false}) {
    for (const NameChange& change : changes) {
      const Record::Kind kind = KindIn(feed, change);
      const bool matters = change.from.spot.Find(feed) || (change.to.spot.Find(feed) && !change.is_new);
      if (leaves != (kind == Record::REMOVED || kind == Record::MOVED_OUT)) continue;
      if (kind == Record::UNLISTED && !matters) continue;
      TRY(RecordName(view, feed, kind, change, nullptr, actor));
    }
  }
  return {};
}

Status RecordNames(View& view, std::vector<NameChange>& changes, FunctionRef<const pb::FeedActor&()> actor) {
  std::vector<uint64_t> feeds;
  for (NameChange& change : changes) {
    for (NameChange::Side* side : {&change.from, &change.to}) {
      if (!side->name) continue;
      TRY_ASSIGN(side->spot, SpotOf(view, side == &change.from ? When::kBefore : When::kNow, side->spot.directory));
      for (const Spot::Feed& feed : side->spot.feeds) {
        if (std::ranges::count(feeds, feed.id) == 0) feeds.push_back(feed.id);
      }
    }
  }
  for (const uint64_t feed : feeds) {
    TRY(RecordNamesIn(view, feed, changes, actor()));
  }
  return {};
}

// ---- attributes ----

// Returns whether `change` needs an ATTRIBUTES record. Timestamp updates that merely result from a name or content
// change get none.
bool HasNewAttributes(const View& view, const RecordChange& change, const std::vector<NameChange>& names) {
  if (change.key.kind() != KeyKind::kInode || !change.before || !change.record || !view.actor()) return false;
  const auto& before = static_cast<const pb::InodeRecord&>(*change.before);
  const auto& now = static_cast<const pb::InodeRecord&>(*change.record);
  const InodeId id(change.key.number(0));
  if (view.written().file == id)
    return before.mode() != now.mode() || before.uid() != now.uid() || before.gid() != now.gid();
  return before.change() != now.change() && std::ranges::none_of(names, [id](const NameChange& name) {
           return name.inode == id || name.from.spot.directory == id || name.to.spot.directory == id;
         });
}

// Returns whether `file`, whose parent directories are unknown, may belong in the change feed of directory `top`.
// Returns false only if `top` is in a subtree to which a client key is confined, and the file is not charged to that
// subtree's quota, which proves that it is outside.
Result<bool> MayBeInFeed(View& view, const pb::InodeRecord& file, InodeId top) {
  TRY_ASSIGN(const Quotas quotas, QuotasIn(view, top));
  return std::ranges::all_of(quotas, [&](uint64_t id) {
    return !view.areas().QuotaOf(id).key_root() || std::ranges::count(file.quotas(), id) > 0;
  });
}

}  // namespace

pb::FeedActor FeedActorOf(const Sessions& sessions, SessionId session, uint32_t uid) {
  pb::FeedActor actor;
  if (uid != kUnknownUser) actor.set_uid(uid);
  if (const Session* found = sessions.Find(session)) {
    constexpr size_t kLongestHost = 255;
    actor.set_host(found->host.data(), std::min(found->host.size(), kLongestHost));
    if (found->rights) actor.set_key(found->rights->name());
  }
  return actor;
}

bool HasFeedMove(const Record& record) {
  const Record::Kind kind = record.kind();
  return kind != Record::CREATED && kind != Record::MODIFIED && kind != Record::CLOSED && kind != Record::ABANDONED &&
         kind != Record::ATTRIBUTES;
}

uint64_t FeedBytesOf(const Record& record) {
  return (record.ByteSizeLong() + Key::kMax) * (HasFeedMove(record) ? 2 : 1);
}

Status RecordNamesAndAttributes(View& view, const Sessions& sessions) {
  std::optional<pb::FeedActor> known;
  const auto actor = [&]() -> const pb::FeedActor& {
    const ContentChange by = view.WriteByActor({});
    return known ? *known : known.emplace(FeedActorOf(sessions, by.session, by.uid));
  };
  const size_t count = view.changes().size();
  TRY_ASSIGN(std::vector<NameChange> names, FindNameChanges(view));
  TRY(RecordNames(view, names, actor));
  for (size_t i = 0; i < count; ++i) {
    if (!HasNewAttributes(view, view.changes()[i], names)) continue;
    TRY(RecordAtInode(view, Record::ATTRIBUTES, InodeId(view.changes()[i].key.number(0)), actor()));
  }
  return {};
}

Result<bool> RecordAtInode(View& view, Record::Kind kind, InodeId id, const pb::FeedActor& actor) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode || inode->nlink() == 0 || (kind != Record::ATTRIBUTES && !S_ISREG(inode->mode()))) return false;
  bool told = false;
  const auto tell = [&](uint64_t feed, const Spot* spot) -> Status {
    Record record;
    record.set_kind(kind);
    record.set_inode(id.value);
    record.set_type(inode->mode() & S_IFMT);
    if (spot) FillPlace(*spot, nullptr, spot->Find(feed)->gates, record.mutable_place());
    TRY(Append(view, feed, std::move(record), actor));
    told = true;
    return {};
  };
  if (const uint64_t own = OwnFeed(view.areas(), id, *inode)) {
    TRY(tell(own, nullptr));
  }
  if (id == kRootInode) return told;
  if (!IsPlaced(*inode)) {
    for (const auto& [feed, state] : view.areas().feeds()) {
      TRY_ASSIGN(const bool may_be, MayBeInFeed(view, *inode, InodeId(state.directory())));
      TRY(may_be && view.areas().SettingsOfFeed(feed) ? tell(feed, nullptr) : Status());
    }
    return told;
  }
  std::set<uint64_t> parents(inode->other_parents().begin(), inode->other_parents().end());
  parents.insert(inode->parent());
  for (const uint64_t parent : parents) {
    TRY_ASSIGN(const Spot spot, SpotOf(view, When::kNow, InodeId(parent)));
    for (const Spot::Feed& feed : spot.feeds) {
      TRY(feed.until ? Status() : tell(feed.id, &spot));
    }
  }
  return told;
}

}  // namespace shoal::meta
