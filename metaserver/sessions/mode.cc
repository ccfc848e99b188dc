#include "metaserver/sessions/mode.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/daemon/config.h"
#include "common/rpc/methods.h"
#include "metaserver/db/commit.h"
#include "metaserver/events/journal.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/slices.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

constexpr Duration kLookEvery = 1s;
// How long to wait for a client to flush its buffered writes and acknowledge a change of mode. If the client can't
// flush them, it gives up on them sooner than this.
constexpr Duration kWriteOutTime = 600s;
constexpr uint64_t kLargestPart = 8;  // reserve at most 1/8 of a small disk's bytes and inodes
// Free inodes to keep in reserve, since LevelDB creates new files before it deletes old ones.
constexpr uint64_t kMetadataInodes = 64;
// A client must stop buffering writes this long before its key expires, so that it has time to flush them.
constexpr std::chrono::nanoseconds kKeyWarning = 60s;

// Returns true if the client's key expires within kKeyWarning, or has expired. The client must then stop buffering,
// because writes that are still buffered when its key expires are lost.
bool KeyEndsSoon(const Connection& client, int64_t now_ns) {
  const pb::ClientRights* rights = client.rights();
  return rights && rights->until_ns() != 0 && rights->until_ns() - kKeyWarning.count() < now_ns;
}

bool IsConnected(const Session* session) {
  const std::shared_ptr<Connection> connection = session ? session->connection.lock() : nullptr;
  return connection && !connection->closed();
}

}  // namespace

uint64_t ReservedBytes(const MetaServerOptions& options, const FileSystemSpace& space) {
  return std::min(options.reserved_bytes, space.capacity_bytes / kLargestPart);
}

Mode::Mode(const Environment& env, Primacy* primacy, Driver& driver, const Commit& commit, Journal& journal,
           Sessions& sessions, WorkQueue& pool)
    : env_(env),
      primacy_(primacy),
      driver_(driver),
      commit_(commit),
      journal_(journal),
      sessions_(sessions),
      pool_(pool),
      progress_(env.loop),
      read_only_gauge_(env.metrics.gauge("shoal_metaserver_read_only", "1 while the file system is read-only")),
      free_gauge_(env.metrics.gauge("shoal_metaserver_disk_free_bytes", "Free space on the disk of the metadata")) {}
Mode::~Mode() = default;

void Mode::Register() {
  driver_.OnTask(pb::SET_MODE, this, &Mode::Set);
  sessions_.OnGone([this](SessionId id) { SessionGone(id); });
}

Task<Status> Mode::Start() {
  auto read = [this](View& view) -> Status {
    TRY_ASSIGN(const pb::ModeRecord* kept, view.Get<pb::ModeRecord>(ModeKey()));
    if (kept) record_ = *kept;
    has_codes_ = view.file_system().policies.has_codes();
    return {};
  };
  CO_TRY(co_await driver_.Execute(read));
  if (record_.read_only()) LogWarning("the file system is read-only: {}", Why());
  read_only_gauge_.Set(read_only());
  Look();
  co_return Status();
}

void Mode::Interrupt() {
  stopping_ = true;
  timer_.reset();
  progress_.WakeAll();
}

// ---- what the current mode allows ----

Status Mode::Allows(pb::Method method) const {
  if (!read_only() || !HasTrait(method, kChanges)) return {};
  if (!record_.read_only() && HasTrait(method, kFreesSpace) && free_bytes_ >= reserved_bytes_ / 2) return {};
  return Writable();
}

Status Mode::Writable() const {
  if (failed_) return commit_.health();
  if (!read_only()) return {};
  return Fail(ErrorCode::kReadOnly, "the file system is read-only: " + Why(),
              record_.read_only() ? ErrorReason::kSetByOperator : ErrorReason::kMetadataDiskFull);
}

Status Mode::MayWrite() const {
  if (!disk_full_ || free_bytes_ >= reserved_bytes_ / 4) return {};
  return Health();
}

Status Mode::Health() const {
  if (!disk_full_) return {};
  return Fail(ErrorCode::kReadOnly, disk_reason_, ErrorReason::kMetadataDiskFull);
}

std::string Mode::Why() const {
  constexpr std::string_view kSaidByCallers = "the file system is read-only, as ";
  if (failed_) {
    const std::string& failure = commit_.health().error().message;
    return failure.substr(failure.starts_with(kSaidByCallers) ? kSaidByCallers.size() : 0);
  }
  if (!record_.read_only()) return disk_reason_;
  std::string why = record_.reason().empty() ? "set by an operator" : record_.reason();
  why += " (to end it: shoal mode normal)";
  return disk_full_ ? why + "; " + disk_reason_ : why;
}

// ---- the disk ----

void Mode::Look() {
  timer_ = env_.loop.RunAfter(kLookEvery, [this] { Look(); });
  if (!failed_ && !primacy_ && !commit_.health() && commit_.health().error().code == ErrorCode::kReadOnly) {
    failed_ = true;
    disk_since_ns_ = WallClock();
    Changed();
  }
  for (const auto& [id, session] : sessions_.all()) {
    const std::shared_ptr<Connection> connection = session->client_key ? session->connection.lock() : nullptr;
    if (connection && KeyEndsSoon(*connection, WallClock())) SessionOpened(*session);
  }
  if (std::exchange(looking_, true)) return;
  pool_.Push([this] {
    Result<FileSystemSpace> space = env_.options.files.files->Space(env_.options.data_dir);
    env_.loop.Post([this, space = std::move(space)] {
      looking_ = false;
      if (space) SpaceIs(*space);
    });
  });
}

void Mode::SpaceIs(const FileSystemSpace& space) {
  free_bytes_ = space.free_bytes;
  disk_bytes_ = space.capacity_bytes;
  reserved_bytes_ = ReservedBytes(env_.options, space);
  free_gauge_.Set(static_cast<int64_t>(free_bytes_));
  auto lacks = [this](uint64_t free, uint64_t kept) { return free < (disk_full_ ? kept + kept / 4 : kept); };
  const uint64_t reserved_inodes = std::min(kMetadataInodes, space.inodes / kLargestPart);
  const bool few_inodes = lacks(space.free_inodes, reserved_inodes);
  const bool full = few_inodes || lacks(free_bytes_, reserved_bytes_);
  if (full && !stopping_ && primacy_ && primacy_->GiveWay("the disk of the metadata is nearly full")) return;
  if (full == disk_full_) return;
  disk_full_ = full;
  if (full) {
    disk_since_ns_ = WallClock();
    disk_reason_ = fmt::format(
        "the metaserver's disk is nearly full: {} free for {}, and {} are reserved. Free some space there to make the file system writable again",
        few_inodes ? fmt::format("{} inodes", space.free_inodes) : FormatSize(free_bytes_), env_.options.data_dir,
        few_inodes ? std::to_string(reserved_inodes) : FormatSize(reserved_bytes_));
    journal_.Note({.kind = EventKind::kReadOnly, .text = disk_reason_});
  } else {
    std::string text = fmt::format("the metaserver's disk has enough free space again: {}", FormatSize(free_bytes_));
    journal_.Note({.kind = EventKind::kModeChanged, .text = std::move(text)});
  }
  Changed();
}

// ---- the clients ----

void Mode::SetSpacious(bool spacious) {
  if (std::exchange(spacious_, spacious) != spacious) Changed();
}

void Mode::SetSharesChunks() {
  if (!std::exchange(shares_chunks_, true)) Changed();
}

void Mode::SetHasCodes() {
  if (!std::exchange(has_codes_, true)) Changed();
}

void Mode::Changed() {
  ++change_;
  settled_.clear();
  read_only_gauge_.Set(read_only());
  std::vector<SessionId> ids;
  for (const auto& [id, session] : sessions_.all()) ids.push_back(id);
  const auto tell = [this, change = change_](SessionId id) {
    if (const Session* session = sessions_.Find(id); session && change == change_) SessionOpened(*session);
  };
  if (!ids.empty() && !stopping_) driver_.Spawn(InSlices<SessionId>(env_.loop, std::move(ids), tell));
}

void Mode::SessionOpened(const Session& session) {
  settled_.erase(session.id);
  std::shared_ptr<Connection> connection = session.connection.lock();
  if (connection && !stopping_) driver_.Spawn(Tell(session.id, std::move(connection)));
}

void Mode::SessionGone(SessionId id) {
  settled_.erase(id);
  progress_.WakeAll();
}

Task<void> Mode::Tell(SessionId id, std::shared_ptr<Connection> connection) {
  pb::ModeNotice notice;
  notice.set_read_only(read_only());
  if (read_only()) notice.set_reason(Why());
  notice.set_spacious(spacious_ && !KeyEndsSoon(*connection, WallClock()));
  notice.set_shares_chunks(shares_chunks_);
  notice.set_has_codes(has_codes_);
  const uint64_t change = change_;
  PendingReply pending = connection->Call(pb::SET_MODE, notice, Payload(), kWriteOutTime);
  Result<Reply> reply = co_await pending;
  // If the call failed, don't retry it here. A client that lost its connection is sent the mode again when it
  // reconnects, or else its session ends.
  if (!reply) progress_.WakeAll();
  if (!reply || change != change_ || !sessions_.Find(id)) co_return;
  settled_.insert(id);
  progress_.WakeAll();
}

std::vector<std::string> Mode::WritingOut() const {
  std::vector<std::string> names;
  if (!read_only()) return names;
  for (const auto& [id, session] : sessions_.all()) {
    if (!settled_.contains(id)) names.push_back(session->name);
  }
  return names;
}

// ---- SET_MODE ----

Task<Result<TxnId>> Mode::Keep(const CallInfo* info, const pb::SetModeRequest* request) {
  auto run = [this, info, request](View& view) -> Status {
    auto* record = view.Put<pb::ModeRecord>(ModeKey());
    record->set_read_only(request->mode() == pb::MODE_READ_ONLY);
    record->set_reason(request->reason());
    record->set_since_ns(view.now_ns());
    view.OnApplied([this, copy = *record, by = AuthorOf(*info)](TxnId) {
      record_ = copy;
      std::string text = "the file system is " + (read_only() ? "read-only: " + Why() : "no longer read-only");
      journal_.Note({.kind = EventKind::kModeChanged, .text = std::move(text), .by = by});
      Changed();
    });
    return {};
  };
  co_return co_await driver_.Execute(run, CommitLevel::kDurable);
}

Task<Result<TxnId>> Mode::Set(CallInfo info, const pb::SetModeRequest& request, pb::SetModeResponse& response) {
  TxnId txn;
  const bool wanted = request.mode() == pb::MODE_READ_ONLY;
  const bool same = wanted == record_.read_only() && (!wanted || request.reason() == record_.reason());
  if (request.mode() != pb::MODE_UNSPECIFIED && !same) {
    CO_TRY_ASSIGN(txn, co_await Keep(&info, &request));
  }
  const SteadyTime until = std::min<SteadyTime>(info.deadline, Now() + std::chrono::milliseconds(request.wait_ms()));
  // A client refuses writes to its open files until it learns that read-only mode has ended, so wait for the clients to
  // acknowledge that. Don't wait for a disconnected client, which may never come back.
  std::vector<SessionId> untold;
  if (request.mode() == pb::MODE_NORMAL) {
    for (const auto& [id, session] : sessions_.all()) untold.push_back(id);
  }
  const auto awaits_clients = [this, &untold] {
    if (read_only()) return settled_.size() < sessions_.all().size();
    while (!untold.empty() && (HasSettled(untold.back()) || !IsConnected(sessions_.Find(untold.back()))))
      untold.pop_back();
    return !untold.empty();
  };
  while (!stopping_ && Now() < until && awaits_clients()) {
    auto alarm = env_.loop.RunAfter(until - Now(), [this] { progress_.WakeAll(); });
    auto wait = progress_.Wait();
    co_await wait;
  }
  response.set_mode(read_only() ? pb::MODE_READ_ONLY : pb::MODE_NORMAL);
  if (read_only()) {
    response.set_reason(Why());
    response.set_since_ns(record_.read_only() ? record_.since_ns() : disk_since_ns_);
  }
  response.set_by_operator(record_.read_only());
  response.set_disk_full(disk_full_);
  response.set_free_bytes(free_bytes_);
  response.set_reserved_bytes(reserved_bytes_);
  for (std::string& name : WritingOut()) response.add_writing_out(std::move(name));
  co_return txn;
}

}  // namespace shoal::meta
