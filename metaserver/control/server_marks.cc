// Handles MARKS. A mark is a counter in a chunkserver's data directory that rises with writes. The metaserver remembers
// the marks, so that a chunkserver can detect a directory that was replaced by an old copy
// (docs/internals/old-copies.md).
#include <algorithm>
#include <ranges>

#include "common/base/clock.h"
#include "common/proto/marks.pb.h"
#include "metaserver/control/server_ops.h"
#include "metaserver/events/journal.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/damage.h"
#include "metaserver/sessions/hand_in.h"

namespace shoal::meta {
namespace {

// Per server, the most data directories that it no longer reports whose write counters stay stored (the newest).
constexpr int kMaxAbsentDisks = 64;
// The most write counters of other data directories that a chunkserver is given to remember.
constexpr int kOtherMarks = 255;
constexpr size_t kMaxMarks = 100000;  // the most directories whose write counters are kept in memory
// The most queued checks of replicas that may be outdated. Small, because urgent recoveries wait in the same queue.
constexpr size_t kQueuedSuspects = 256;
// A busy server reports its write counters 50 times a second, and a thousand such servers would saturate the
// metaserver. So replies are spaced out, each delayed by at most kLongestMarksDelay.
constexpr Duration kBetweenMarkAnswers = 250us, kLongestMarksDelay = 500ms;
// In a large cluster, the average interval between MARKS replies that list other data directories' write counters.
constexpr Duration kBetweenListsOfOthers = 2ms;

// Returns the stored write counters of the server's data directories. An unparsable record counts as empty.
Result<pb::DiskMarks> StoredMarks(View& view, ServerId server) {
  TRY_ASSIGN(const pb::ServerRecord* record, view.GetServer(server));
  pb::DiskMarks marks;
  if (record && !marks.ParseFromString(record->disk_marks())) marks.Clear();
  return marks;
}

// Stores the reported write counters, never lowering one. A directory missing from the report may come back, so its
// entry stays until another directory has its path. At most kMaxAbsentDisks such entries are kept.
Status StoreMarks(View& view, ServerId server, const pb::MarksRequest& request) {
  TRY_ASSIGN(const pb::DiskMarks before, StoredMarks(view, server));
  pb::DiskMarks marks;
  for (const pb::DiskMark& told : request.disks()) {
    const auto same = std::ranges::find(before.disks(), told.disk(), &pb::DiskMark::disk);
    (*marks.add_disks() = same != before.disks().end() && same->mark() > told.mark() ? *same : told).clear_absent();
  }
  for (const pb::DiskMark& old : before.disks()) {
    auto replaces = [&](const pb::DiskMark& told) { return told.disk() == old.disk() || told.path() == old.path(); };
    if (marks.disks_size() < request.disks_size() + kMaxAbsentDisks && std::ranges::none_of(request.disks(), replaces))
      *marks.add_disks() = old;
  }
  TRY_ASSIGN(const pb::ServerRecord* record, view.GetServer(server));
  std::string bytes = marks.SerializeAsString();
  if (record && record->disk_marks() != bytes)
    view.Mutable<pb::ServerRecord>(ServerKey(server))->set_disk_marks(std::move(bytes));
  return {};
}

// Flags as absent each known data directory that the server no longer reports, or reports with an older write counter.
// Replicas that the server now lacks may return with that directory. Returns whether any directory was newly flagged.
Result<bool> NoteAbsentDisks(View& view, ServerId server, const pb::MarksRequest& request) {
  TRY_ASSIGN(pb::DiskMarks marks, StoredMarks(view, server));
  bool news = false;
  for (pb::DiskMark& known : *marks.mutable_disks()) {
    const auto own = std::ranges::find(request.disks(), known.disk(), &pb::DiskMark::disk);
    const bool is_there = own != request.disks().end() && (!own->has_own_mark() || own->own_mark() >= known.mark());
    if (is_there || known.absent()) continue;
    known.set_absent(true);
    news = true;
  }
  if (!news) return false;
  view.Mutable<pb::ServerRecord>(ServerKey(server))->set_disk_marks(marks.SerializeAsString());
  return true;
}

// Records that somebody has changed the server's disks. A power cut then no longer explains a missing replica.
Status NoteDisksChanged(View& view, ServerEntry* entry) {
  if (!entry) return {};
  TRY_ASSIGN(const pb::ServerRecord* record, view.GetServer(entry->id));
  if (record) view.Mutable<pb::ServerRecord>(ServerKey(entry->id))->set_disks_changed_ns(view.now_ns());
  entry->marks.disks_changed_ns = view.now_ns();
  return {};
}

}  // namespace

Task<Result<TxnId>> ServerOps::Marks(CallInfo info, const pb::MarksRequest& request, pb::MarksResponse& response) {
  if (info.connection->peer_role() != pb::ROLE_CHUNKSERVER)
    co_return Fail(ErrorCode::kNotPermitted, "only chunkservers have marks");
  if (request.ask()) {
    for (const pb::DiskMark& other : request.witnessed()) HearMark(other);
    auto ask = [&](View& view) -> Status {
      TRY(FillKnown(view, request, &response));
      const ServerEntry* own = servers_.registry().FindByUuid(request.server_uuid());
      if (!own) return {};
      TRY_ASSIGN(const bool changed, NoteAbsentDisks(view, own->id, request));
      return changed ? NoteDisksChanged(view, servers_.registry().Find(own->id)) : Status();
    };
    CO_TRY(co_await driver_.Execute(ask));
    co_return TxnId();
  }
  const ServerEntry* entry = servers_.registry().FindByUuid(request.server_uuid());
  CO_TRY(CheckRegistered(entry, info.connection));
  const ServerId server = entry->id;
  for (const pb::DiskMark& disk : request.disks()) HearMark(disk);
  auto store = [&](View& view) -> Status {
    TRY(StoreMarks(view, server, request));
    return request.findings().empty() ? Status() : NoteDisksChanged(view, servers_.registry().Find(server));
  };
  CO_TRY(co_await driver_.Execute(store));
  CO_TRY(co_await RecoverSuspects(server, &request, &response));
  for (const std::string& finding : request.findings()) {
    journal_.Note({.kind = EventKind::kDiskChanged,
                   .text = fmt::format("on {}: {}", servers_.NameOf(server.value), finding),
                   .server = server});
  }
  co_await PaceMarks();
  if (!request.disks().empty() && AreOthersDue(server)) FillOthers(request.disks(0).disk(), &response);
  co_return TxnId();
}

// Delays the reply to a MARKS report, which is already stored. A server sends its next report only after the reply, so
// this limits the rate of reports.
Task<void> ServerOps::PaceMarks() {
  const SteadyTime now = Now();
  next_marks_ = std::clamp<SteadyTime>(next_marks_ + kBetweenMarkAnswers, now, now + kLongestMarksDelay);
  if (next_marks_ - now < 1ms) co_return;
  auto pause = background_.loop().Sleep(next_marks_ - now);
  co_await pause;
}

// Returns whether the reply to `server` should list other directories' write counters. In a large cluster the list is
// sent only now and then; the server keeps its previous list meanwhile.
bool ServerOps::AreOthersDue(ServerId server) {
  if (marks_.size() <= static_cast<size_t>(kOtherMarks)) return true;
  const auto [told, first] = told_others_.try_emplace(server, Now());
  const auto servers = static_cast<int64_t>(servers_.registry().all().size());
  if (!first && Now() - told->second < servers * kBetweenListsOfOthers) return false;
  told->second = Now();
  return true;
}

void ServerOps::HearMark(const pb::DiskMark& disk) {
  if (marks_.size() >= kMaxMarks && !marks_.contains(disk.disk())) return;
  uint64_t& mark = marks_[disk.disk()];
  mark = std::max(mark, disk.mark());
}

// Adds to `response` the write counters of the data directories whose ids follow `behind`, wrapping around, for the
// chunkserver to remember. Ids are random, so each counter is remembered by about the same number of servers.
void ServerOps::FillOthers(uint64_t behind, pb::MarksResponse* response) const {
  auto next = marks_.upper_bound(behind);
  for (size_t i = 1; i < marks_.size() && response->others_size() < kOtherMarks; ++i, ++next) {
    if (next == marks_.end()) next = marks_.begin();
    pb::DiskMark* other = response->add_others();
    other->set_disk(next->first);
    other->set_mark(next->second);
  }
}

// Fills in the highest known write counter of each of the server's directories. Counters relayed by other servers count
// too, since after a metadata restore they may be newer than the stored ones.
Status ServerOps::FillKnown(View& view, const pb::MarksRequest& request, pb::MarksResponse* response) const {
  response->Clear();
  const ServerEntry* own = servers_.registry().FindByUuid(request.server_uuid());
  response->set_new_server(own == nullptr);
  std::vector<ServerId> servers;
  if (own) {
    servers.push_back(own->id);
  } else {
    for (const auto& [id, entry] : std::views::reverse(servers_.registry().all())) {
      if (entry.name == request.name()) servers.push_back(id);
    }
  }
  for (const ServerId id : servers) {
    TRY_ASSIGN(const pb::DiskMarks stored, StoredMarks(view, id));
    response->mutable_known()->MergeFrom(stored.disks());
  }
  for (const pb::DiskMark& disk : request.disks()) {
    const auto heard = marks_.find(disk.disk());
    if (heard == marks_.end()) continue;
    const auto stored = std::ranges::find(*response->mutable_known(), disk.disk(), &pb::DiskMark::disk);
    const bool has_record = stored != response->mutable_known()->end();
    pb::DiskMark* known = has_record ? &*stored : response->add_known();
    known->set_disk(disk.disk());
    if (heard->second <= known->mark()) continue;
    known->set_mark(heard->second);
    known->clear_touched();
  }
  return {};
}

// Queues recoveries for the replicas that the server suspects of being old copies. No client waits for these, so a
// chunk is skipped while one of its servers may still come back: a recovery would give up that server's replica.
Task<Status> ServerOps::RecoverSuspects(ServerId server, const pb::MarksRequest* request, pb::MarksResponse* response) {
  if (request->suspects().empty() || !servers_.IsLive(server.value) || hand_in_.holding()) co_return Status();
  std::vector<pb::ReplicaReport> due;
  auto look = [&](View& view) -> Status {
    due.clear();
    response->clear_unwanted();
    for (const pb::SuspectReplica& s : request->suspects()) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(s.chunk())));
    for (const pb::SuspectReplica& suspect : request->suspects()) {
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(suspect.chunk())));
      const pb::ReplicaRecord* member = record ? FindReplica(*record, InstanceId(suspect.instance())) : nullptr;
      // A replica known to be corrupt is useless even if it is up to date, so it needs no recovery.
      const bool ruined = damage_.IntegrityOf(InstanceId(suspect.instance())) == Integrity::kBad;
      if (!member || member->server() != server.value || ruined) {
        *response->add_unwanted() = suspect;
      } else if (suspect.version() >= record->version() && !servers_.RedundancyOf(*record).awaits_server() &&
                 !damage_.outdated.contains(ChunkId(suspect.chunk()))) {
        pb::ReplicaReport& report = due.emplace_back();
        report.set_chunk(suspect.chunk());
        report.set_instance(suspect.instance());
        report.set_version(suspect.version());
      }
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(look));
  for (const pb::ReplicaReport& replica : due) {
    if (in_doubt_.size() < kQueuedSuspects) RecoverLater(replica);
  }
  co_return Status();
}

}  // namespace shoal::meta
