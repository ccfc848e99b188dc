#include "metaserver/control/server_admin.h"

#include "common/base/clock.h"
#include "common/base/test_cap.h"
#include "common/cluster/class_label.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/retired.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/damage.h"
#include "metaserver/registry/health.h"
#include "metaserver/registry/server_word.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/transfers/repair.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

const size_t kRemovedBatch = TestCap<size_t>(256);
constexpr uint64_t kLongestMaintenance = 7 * 24 * 3600;

// Starts or ends the drain of a whole server, or of one data directory. Ending the server's drain also ends the drains
// of all its directories.
void SetDraining(const pb::ChangeServerRequest& request, int64_t now_ns, pb::ServerRecord* record) {
  const bool drain = request.change() == pb::ChangeServerRequest::DRAIN;
  record->set_draining_ns(now_ns);
  if (request.disk().empty()) {
    record->set_draining(drain);
    if (!drain) record->clear_draining_disks();
    return;
  }
  std::set<std::string> disks(record->draining_disks().begin(), record->draining_disks().end());
  if (drain) {
    disks.insert(request.disk());
  } else {
    disks.erase(request.disk());
  }
  record->mutable_draining_disks()->Assign(disks.begin(), disks.end());
}

std::string WordOfServer(const ServerRegistry& registry, const ServerEntry& server) {
  std::vector<std::string> names;
  for (const auto& [id, entry] : registry.all()) names.push_back(entry.name);
  return ServerWord(server.id.value, server.name, names);
}

// Returns the newest other server with the same name, or null if there is none.
const ServerEntry* FindNamesake(const ServerRegistry& registry, const ServerEntry& server) {
  const ServerEntry* found = nullptr;
  for (const auto& [id, entry] : registry.all()) {
    if (entry.name == server.name && id != server.id) found = &entry;
  }
  return found;
}

// Refuses to remove a server by a name that two servers share, if it is in use or the removal is forced. The operator
// may mean the other server, and has to give the number.
Status CheckMeant(const Chunkservers& servers, const ServerEntry& found, const pb::ChangeServerRequest& request) {
  const ServerEntry* other = request.server() == found.name ? FindNamesake(servers.registry(), found) : nullptr;
  const bool in_use = !servers.IsDead(found.id.value) && !found.marks.draining;
  if (!other || !(in_use || request.force())) return {};
  return Fail(
      ErrorCode::kBusy,
      fmt::format(
          "two chunkservers are named {}: number {}, which is {}, and number {}. Give the number that 'shoal servers' shows for the one to be removed",
          found.name, found.id.value, in_use ? "in use" : "newer", other->id.value));
}

const char* WayBack(const ServerEntry& dead) {
  const bool hung = std::ranges::any_of(dead.disks, &DiskState::hung);
  if (!hung && dead.suspended && dead.connection) return "mend it (shoal health SERVER_IMPAIRED)";
  return hung ? "see to its disk that hangs (shoal health DISK_HUNG)" : "start it again";
}

std::string WhyPartsStay(const std::string& name, const std::string& word, const char* way_back, uint64_t lost,
                         uint64_t few) {
  if (lost > 0) {
    return fmt::format(
        "chunkserver {} holds parts or copies of {} chunks that can't be read from the live servers: "
        "{}. To give them up, use --force",
        name, lost, way_back);
  }
  return fmt::format(
      "chunkserver {} holds parts or copies of {} chunks, which can be read without it. A part is rebuilt "
      "only on a machine that has none of its chunk: if there is no such machine, add one, or narrow the "
      "code with 'shoal drain {}'. To remove it at once, use --force",
      name, few, word);
}

}  // namespace

void TakeMarks(const pb::ServerRecord& record, ServerEntry* entry) {
  ServerMarks marks;
  marks.draining = record.draining();
  marks.draining_disks.insert(record.draining_disks().begin(), record.draining_disks().end());
  marks.maintenance_ns = record.maintenance_ns();
  marks.rack = record.rack_label();
  marks.storage_class = record.class_label();
  marks.disks_changed_ns = record.disks_changed_ns();
  entry->rack = marks.rack.empty() ? record.rack() : marks.rack;
  entry->storage_class = marks.storage_class.empty() ? record.storage_class() : marks.storage_class;
  entry->marks = std::move(marks);
}

Result<ServerEntry*> FindServer(Chunkservers& servers, const std::string& name) {
  const auto runs_so_named = [&](const auto& one) {
    return one.second.name == name && servers.IsLive(one.first.value);
  };
  if (const auto count = std::ranges::count_if(servers.registry().all(), runs_so_named); count > 1) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{} chunkservers are named '{}': give the number that 'shoal servers' shows", count, name));
  }
  if (ServerEntry* entry = servers.registry().FindNamed(name, BootNow())) return entry;
  std::string names;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (names.size() < 200) names += (names.empty() ? "" : ", ") + entry.name;
    else if (!names.ends_with(", ...")) names += ", ...";
  }
  return Fail(ErrorCode::kNotFound, fmt::format("there is no chunkserver '{}'; known are: {}", name, names));
}

Task<Result<uint64_t>> CountNeededRetired(Driver& driver, Store& store, const Chunkservers& servers,
                                          const KnownDamage& damage, ServerId server, bool keep_second) {
  uint64_t needed = 0;
  auto count = [&](const Key& key, const pb::ChunkRecord& record) {
    if (!FindRetired(record, InstanceId(key.number(2)))) return;
    const Redundancy redundancy = servers.RedundancyOf(record, damage);
    const auto is_live = [&](const pb::ReplicaRecord& piece) { return servers.IsLive(piece.server()); };
    const bool is_second = keep_second && redundancy.tolerance() < 1 && redundancy.good() < redundancy.wanted() &&
                           std::ranges::all_of(PiecesOf(record), is_live) &&
                           std::ranges::all_of(record.retired(), is_live);
    needed += !record.lost_blocks().empty() || !redundancy.recoverable() || is_second;
  };
  Pages pages(store, Key(KeyKind::kDrop, server.value), kRemovedBatch);
  while (pages.more()) {
    CO_TRY(co_await VisitNextChunks(driver, pages, count));
  }
  co_return needed;
}

void ServerAdmin::Register() { driver_.OnTask(pb::CHANGE_SERVER, this, &ServerAdmin::Change); }

void ServerAdmin::Start() {
  for (const auto& [uuid, server] : servers_.registry().removed()) background_.Spawn(CleanUp(server));
}

void ServerAdmin::FillNotes(const ServerEntry& entry, pb::ServerNotes* out) const {
  out->set_server(entry.id.value);
  out->set_name(entry.name);
  if (servers_.InMaintenance(entry)) out->set_maintenance_ns(entry.marks.maintenance_ns);
  out->set_rack_label(entry.marks.rack);
  out->set_class_label(entry.marks.storage_class);
  out->set_storage_class(entry.storage_class);
  out->set_draining(entry.marks.draining);
  for (const std::string& disk : entry.marks.draining_disks) out->add_draining_disks(disk);
}

Task<Result<TxnId>> ServerAdmin::Change(CallInfo info, const pb::ChangeServerRequest& request,
                                        pb::ChangeServerResponse& response) {
  if (request.change() == pb::ChangeServerRequest::NOTHING) {
    for (const auto& [id, entry] : servers_.registry().all()) FillNotes(entry, response.add_servers());
    co_return TxnId();
  }
  CO_TRY_ASSIGN(const ServerEntry* found, FindServer(servers_, request.server()));
  ServerId server = found->id;
  FillNotes(*found, response.add_servers());
  if (request.change() == pb::ChangeServerRequest::REMOVE) {
    CO_TRY(CheckMeant(servers_, *found, request));
    if (const ServerEntry* other = FindNamesake(servers_.registry(), *found)) FillNotes(*other, response.add_servers());
  }
  CO_TRY(co_await Apply(&info, &request, server, &response));
  if (const ServerEntry* entry = servers_.registry().Find(server)) {
    response.clear_servers();
    FillNotes(*entry, response.add_servers());
  }
  co_return TxnId();
}

Task<Status> ServerAdmin::CheckDisk(ServerId server, std::string disk) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  if (disk.empty() || !entry || entry->marks.draining_disks.contains(disk)) co_return Status();
  // Just after the metaserver's start, the chunkserver has not reported its data directories yet, so wait for that.
  for (const SteadyTime end = Now() + 2s; entry && entry->disks.empty() && Now() < end && !background_.stopping();) {
    co_await background_.WaitForChange();
    entry = servers_.registry().Find(server);
  }
  if (!entry || entry->disks.empty())
    co_return Fail(ErrorCode::kNotFound, "that chunkserver has not named its data directories yet: check that it runs");
  std::string known;
  for (const DiskState& d : entry->disks) {
    if (d.path == disk) co_return Status();
    known += (known.empty() ? "" : ", ") + d.path;
  }
  co_return Fail(ErrorCode::kNotFound,
                 fmt::format("chunkserver {} has no data directory '{}'; it has: {}", entry->name, disk, known));
}

Task<Status> ServerAdmin::Apply(const CallInfo* info, const pb::ChangeServerRequest* request, ServerId server,
                                pb::ChangeServerResponse* response) {
  const std::string name = servers_.NameOf(server.value);
  Event event{.kind = EventKind::kMaintenance, .server = server, .by = AuthorOf(*info)};
  Edit edit;
  switch (request->change()) {
    case pb::ChangeServerRequest::REMOVE: {
      co_return co_await Remove(info, server, request->force(), response);
    }
    case pb::ChangeServerRequest::BEGIN_MAINTENANCE: {
      if (request->seconds() == 0 || request->seconds() > kLongestMaintenance) {
        co_return Fail(ErrorCode::kInvalidArgument, "maintenance must last from one second to seven days");
      }
      int64_t now = WallClock(), until = now + static_cast<int64_t>(request->seconds()) * 1'000'000'000;
      edit = [now, until](pb::ServerRecord* record) {
        record->set_maintenance_since_ns(now);
        record->set_maintenance_ns(until);
      };
      event.text =
          fmt::format("maintenance of chunkserver {} started, for {} s: its chunks are not copied elsewhere meanwhile",
                      name, request->seconds());
      break;
    }
    case pb::ChangeServerRequest::END_MAINTENANCE:
      edit = [](pb::ServerRecord* record) { record->clear_maintenance_ns(); };
      event.text = fmt::format("maintenance of chunkserver {} ended", name);
      break;
    case pb::ChangeServerRequest::SET_RACK:
      edit = [request](pb::ServerRecord* record) { record->set_rack_label(request->rack()); };
      event.kind = EventKind::kServerChanged;
      event.text = request->rack().empty()
                       ? fmt::format("chunkserver {} is in the rack of its own configuration again", name)
                       : fmt::format("chunkserver {} is in rack '{}'", name, request->rack());
      break;
    case pb::ChangeServerRequest::SET_CLASS: {
      CO_TRY(CheckClassLabel(request->storage_class()));
      edit = [request](pb::ServerRecord* record) { record->set_class_label(request->storage_class()); };
      event.kind = EventKind::kServerChanged;
      event.text = request->storage_class().empty()
                       ? fmt::format("chunkserver {} is in the class of its own configuration again", name)
                       : fmt::format("chunkserver {} is in class '{}'", name, request->storage_class());
      break;
    }
    case pb::ChangeServerRequest::DRAIN:
    case pb::ChangeServerRequest::UNDRAIN: {
      CO_TRY(co_await CheckDisk(server, request->disk()));
      edit = [request, now = WallClock()](pb::ServerRecord* record) { SetDraining(*request, now, record); };
      event.kind = EventKind::kServerDraining;
      event.text =
          fmt::format("chunkserver {}{} {}", name, request->disk().empty() ? "" : ":" + request->disk(),
                      request->change() == pb::ChangeServerRequest::DRAIN ? "is being drained" : "is in use again");
      break;
    }
    default:
      co_return Fail(ErrorCode::kNotSupported,
                     "this metaserver does not support that change of a chunkserver: update it");
  }
  Status written = co_await Record(server, std::move(edit));
  if (!written) co_return written;
  ServerEntry* changed = servers_.registry().Find(server);
  if (changed && request->change() == pb::ChangeServerRequest::DRAIN && request->disk().empty())
    changed->drained_dead = servers_.IsDead(server.value);
  journal_.Note(std::move(event));
  co_return written;
}

Task<Status> ServerAdmin::Record(ServerId server, Edit edit) {
  pb::ServerRecord now;
  auto op = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::ServerRecord* before, view.GetServer(server));
    if (!before) return Fail(ErrorCode::kNotFound, fmt::format("there is no server {}", server.value));
    auto* record = view.Mutable<pb::ServerRecord>(ServerKey(server));
    edit(record);
    now = *record;
    return {};
  };
  CO_TRY(co_await driver_.Execute(op, CommitLevel::kDurable));
  if (ServerEntry* entry = servers_.registry().Find(server)) {
    TakeMarks(now, entry);
    servers_.registry().Relabelled(*entry);
  }
  co_return Status();
}

// Counts the server's replicas, and the chunks that would be lost or short of copies without it. Reads the chunk
// records a page at a time.
Task<Result<ServerAdmin::Needs>> ServerAdmin::CountNeeds(ServerId server) {
  co_await servers_.AwaitProbes();
  Needs needs;
  Pages pages(store_, Key(KeyKind::kByServer, server.value), kRemovedBatch);
  while (pages.more()) {
    std::optional<ClusterHealth> health;  // taken after the page is read, so that it is current
    auto count = [&](const Key&, const pb::ChunkRecord& record) {
      if (!health) health.emplace(servers_, damage_);
      needs.replicas++;
      needs.parts += IsCoded(record);
      if (!record.written()) return;
      // Count the replicas that missed a recovery as current: they are brought up to date once this server is removed.
      pb::ChunkRecord after = record;
      for (pb::ReplicaRecord& replica : *after.mutable_replicas()) replica.clear_lagging_version();
      const Redundancy redundancy = health->RedundancyOf(after);
      // Count the good copies that would be left. If the server to remove is dead, its own copy is not among them.
      uint32_t left = redundancy.good();
      // Just after a metadata restore, connected servers don't count as live yet, so add their copies.
      for (const pb::ReplicaRecord& piece : PiecesOf(record)) {
        left += !life_.reconciled && !servers_.IsLive(piece.server()) && servers_.ConnectionOf(piece.server()) &&
                damage_.IntegrityOf(InstanceId(piece.instance())) != Integrity::kBad;
      }
      const bool survives = left >= redundancy.needed();
      needs.lost += !survives;
      needs.doubted += survives && health->MayAllBeOld(after);
      needs.needed += health->CopiesWithout(after, {}).lasting == 0;
      needs.few += survives && left < redundancy.wanted();
    };
    CO_TRY(co_await VisitNextChunks(driver_, pages, count));
  }
  co_return needs;
}

Task<Status> ServerAdmin::Remove(const CallInfo* info, ServerId server, bool force,
                                 pb::ChangeServerResponse* response) {
  const ServerEntry* entry = servers_.registry().Find(server);
  const std::string name = entry->name, uuid = entry->uuid, word = WordOfServer(servers_.registry(), *entry);
  const bool dead = servers_.IsDead(server.value);
  if (!dead && !servers_.ConnectionOf(server.value) && !entry->marks.draining) {
    co_return Fail(ErrorCode::kNotReady,
                   fmt::format("chunkserver {} may still be in use, as its lease has not run out: "
                               "try again in some seconds",
                               name));
  }
  if (!dead && !entry->marks.draining) {
    co_return Fail(
        ErrorCode::kBusy,
        fmt::format("chunkserver {} is in use: drain it first (shoal drain {} --wait), or stop it", name, word));
  }
  // If a newer live server has the same name, the machine presumably runs on with new disks. The old server then won't
  // return, so don't insist on waiting for it.
  const ServerEntry* namesake = FindNamesake(servers_.registry(), *entry);
  const bool superseded = namesake && namesake->id > server && servers_.IsLive(namesake->id.value);
  const char* const way_back = WayBack(*entry);
  CO_TRY_ASSIGN(Needs needs, co_await CountNeeds(server));
  if (needs.replicas > 0 && !dead) {
    co_return Fail(ErrorCode::kBusy, fmt::format("chunkserver {} is not empty yet: {} copies are still to be moved",
                                                 name, needs.replicas));
  }
  if (needs.doubted > 0 && !force) {
    co_return Fail(ErrorCode::kBusy,
                   fmt::format("chunkserver {} may hold the only current copy of {} chunks, as their other copies are "
                               "old or lost: {}. To give up their latest writes, use --force",
                               name, needs.doubted + needs.lost, way_back));
  }
  if (needs.replicas > 0 && !force && !(superseded && needs.needed == 0)) {
    if (needs.parts > 0) co_return Fail(ErrorCode::kBusy, WhyPartsStay(name, word, way_back, needs.lost, needs.few));
    const std::string next =
        needs.lost > 0
            ? fmt::format("If you can, {}", way_back)
            : fmt::format(
                  "Remove it when other chunkservers have them; if all have a copy already, add one. To begin copying "
                  "before the grace period ends: shoal drain {}",
                  word);
    co_return Fail(
        ErrorCode::kBusy,
        fmt::format(
            "chunkserver {1} holds {0} copies: {2} chunks have no other copy and would be lost, {3} would be short of copies. {4}. To remove it anyway, use --force",
            needs.replicas, name, needs.lost, needs.few, next));
  }
  CO_TRY_ASSIGN(const uint64_t retired, co_await CountNeededRetired(driver_, store_, servers_, damage_, server));
  if (retired > 0 && !force) {
    co_return Fail(
        ErrorCode::kBusy,
        fmt::format("chunkserver {} has former copies of {} chunks that are damaged or out of reach elsewhere: "
                    "{}. To give them up, use --force",
                    name, retired, dead ? way_back : "see 'shoal health'"));
  }
  response->set_replicas(needs.replicas);
  response->set_chunks_lost(needs.lost);
  response->set_chunks_short(needs.few);
  Edit edit = [](pb::ServerRecord* record) { record->set_removed(true); };
  CO_TRY(co_await Record(server, std::move(edit)));
  journal_.Note({.kind = EventKind::kServerRemoved,
                 .text = fmt::format("chunkserver {} ({}) was removed; it held {} copies, and {} chunks have no other",
                                     server.value, name, needs.replicas, needs.lost),
                 .server = server,
                 .by = AuthorOf(*info)});
  servers_.registry().Remove(server, uuid);
  client_keys_.ForgetServer(server.value);
  background_.Spawn(CleanUp(server));
  co_return Status();
}

// Deletes a removed server's pending deletion orders and the records of its unknown replicas. Then has the chunks that
// still list the server copied elsewhere.
Task<void> ServerAdmin::CleanUp(ServerId server) {
  uint64_t for_backups = 0;
  for (KeyKind kind : {KeyKind::kDrop, KeyKind::kUnknown}) {
    Pages pages(store_, Key(kind, server.value), kRemovedBatch);
    while (pages.more() && !background_.stopping()) {
      const Result<Pages::Records> found = co_await pages.Next();
      if (!found) co_return;  // the metaserver's next start tries again
      auto op = [&](View& view) -> Status {
        for (const ScannedRecord& record : *found) view.Delete(record.key);
        return {};
      };
      Result<TxnId> done = co_await driver_.Execute(op);
      if (!done) co_return;
      for (const ScannedRecord& record : *found) {
        pb::UnknownRecord kept;
        for_backups += kind == KeyKind::kUnknown && kept.ParseFromString(record.value) && kept.until_ns() != 0;
      }
    }
  }
  if (for_backups > 0) {
    journal_.Note(
        {.kind = EventKind::kBackupWeakened,
         .text = fmt::format(
             "the removed chunkserver {} held {} replicas that only earlier metadata backups need: take a new backup",
             server.value, for_backups),
         .server = server});
  }
  repairer_.Leave(server);
}

}  // namespace shoal::meta
