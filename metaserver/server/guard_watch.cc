// The part of Guard that keeps checking, while the metaserver runs, that it serves the right file system.
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/rpc/client_key.h"
#include "metaserver/events/journal.h"
#include "metaserver/server/guard.h"
#include "metaserver/server/roles.h"
#include "metaserver/server/twin.h"

namespace shoal::meta {
namespace {

constexpr Duration kGuardLooksEvery = 250ms;
// How long `shoal health` shows a peer of another cluster or wire version after it connects. One that keeps retrying
// stays listed.
constexpr Duration kStrangerShown = 15s;
constexpr Duration kAskMemberEvery = 1s, kOldMetaserverShown = 5s;
constexpr Duration kStrangerNotedEvery = 600s;
constexpr Duration kAskServersEvery = 3s, kSeekTwinEvery = 2s;
constexpr size_t kServersAskedAtOnce = 16, kRefusalsShown = 20;

bool IsMissing(const std::string& path) { return access(path.c_str(), F_OK) != 0 && errno == ENOENT; }

}  // namespace

Guard::Guard(EventLoop& loop, MetaServerOptions& options, RpcContext& rpc, Roles& roles,
             std::function<void(const Error&)> fatal)
    : loop_(loop), options_(options), files_(*options.files.files), rpc_(rpc), roles_(roles), fatal_(std::move(fatal)) {
  rpc_.admit = [this](const Visitor& visitor) { return Admit(visitor); };
  roles_.OnAlone([this] { Refresh(); });
}

Guard::~Guard() { Stop(); }

Status Guard::Opened() {
  const std::string cluster = rpc_.cluster();
  if (!rpc_.standbys) options_.may_create = false;
  Founding next;
  if (!cluster.empty()) {
    TRY(ExpectMarked(cluster));
    // A file system that was created without an operator's request stays marked as unconfirmed. But if the cluster's
    // UUID has changed, a backup was restored in its place, so clear that state.
    if (founding_.state == Founding::State::kUnconfirmed && (founding_.cluster.empty() || founding_.cluster == cluster))
      next = {.state = Founding::State::kUnconfirmed, .cluster = cluster};
  }
  const bool adopted = std::exchange(founding_, next).state == Founding::State::kAdopt;
  loop_.Sync([this] { unconfirmed_ = founding_.state == Founding::State::kUnconfirmed; });
  mark_ = cluster.empty() ? std::nullopt : LoadMark(options_);
  if (!adopted && mark_ && mark_->cluster == cluster && mark_->txn == UINT64_MAX &&
      mark_->incarnation > rpc_.incarnation)
    return Fail(OldIncarnation("the mark in " + options_.mark_dir, mark_->incarnation));
  TRY(ExpectNewestIncarnation());
  // Make the cached mark differ from the file, so that Refresh rewrites the file. Its modification time must show when
  // the metaserver last started.
  if (mark_) mark_->keys.clear();
  // Record the served cluster in the mark file (Refresh) before erasing the operator's `init` or `adopt` request
  // (SaveFounding). After a crash in between, the next start would otherwise refuse the new cluster.
  Refresh();
  return SaveFounding(files_, options_.data_dir, founding_);
}

void Guard::Watch() {
  Refresh();
  thread_ = std::thread([this] {
    for (;;) {
      Status right = ExpectDirectory();
      if (right) right = ExpectNoPrimary();
      if (right) right = ExpectNewestIncarnation();
      if (right) right = ExpectOnlyProcess();
      if (!right) return fatal_(right.error());
      Refresh();
      MutexLock lock(mutex_);
      if (founding_.state == Founding::State::kContested) return fatal_(Contested(founding_.why));
      const auto deadline = CondVar::After(kGuardLooksEvery);
      while (!stopping_ && wake_.WaitUntil(lock, deadline)) continue;
      if (stopping_) return;
    }
  });
}

void Guard::Stop() {
  if (!thread_.joinable()) return;
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
  }
  wake_.NotifyAll();
  thread_.join();
  if (ExpectDirectory()) Refresh();
}

// Decides whether to accept a connecting peer. A peer from another cluster makes this metaserver stop, but only if its
// file system is empty and was created without an operator's request. Otherwise one wrong disk in a chunkserver could
// stop a whole cluster.
Status Guard::Admit(const Visitor& visitor) {
  const Result<Parts*> serving = roles_.Serving();
  if (serving && !visitor.wire) {
    auto& shown = (*serving)->file_system.other_wire_versions;
    std::erase_if(shown, [](const auto& one) { return one.second < Now(); });
    const std::string& refusal = visitor.wire.error().message;
    if (shown.size() < kRefusalsShown || shown.contains(refusal)) shown[refusal] = Now() + kStrangerShown;
  }
  if (serving && !visitor.cluster.empty() && visitor.cluster != rpc_.cluster_uuid) {
    Parts& parts = **serving;
    if (unconfirmed_ && parts.file_system.totals.inodes == 1 && contested_by_.empty())
      contested_by_ = Describe(visitor);
    if (visitor.role != pb::ROLE_CLIENT) {
      parts.file_system.stranger = {
          fmt::format("{} has come with the key of this cluster, {}", Describe(visitor), rpc_.cluster_uuid),
          Now() + kStrangerShown};
    }
    if (visitor.role != pb::ROLE_CLIENT && Now() >= note_stranger_at_) {
      note_stranger_at_ = Now() + kStrangerNotedEvery;
      parts.journal.Note({.kind = EventKind::kOtherCluster, .text = parts.file_system.stranger.text});
    }
  }
  if (IsUnexpectedMember(visitor.role, visitor.cluster)) member_hosts_.insert(visitor.host);
  if (contested_by_.empty()) return {};
  return Fail(ErrorCode::kNotReady, "the metaserver has a new file system where there was another: see its log");
}

void Guard::Connected(const std::shared_ptr<Connection>& connection) {
  if (IsUnexpectedMember(connection->peer_role(), connection->peer_cluster()))
    member_connections_.push_back(connection);
}

bool Guard::IsUnexpectedMember(pb::Role role, const std::string& cluster) const {
  return !rpc_.standbys && role == pb::ROLE_METASERVER && !cluster.empty() && cluster == rpc_.cluster();
}

// Returns the hosts that are due to be asked who the primary is: those of metaservers of this cluster that have
// connected although this one has no standbys. They may have a primary only later, so they are asked repeatedly while
// they stay connected. Runs on the event loop.
std::set<std::string> Guard::HostsToAsk() {
  if (Now() < ask_member_at_ || rpc_.standbys) return {};
  std::erase_if(member_connections_, [this](const std::weak_ptr<Connection>& one) {
    const std::shared_ptr<Connection> connection = one.lock();
    if (!connection || connection->closed()) return true;
    member_hosts_.insert(connection->peer_host());
    return false;
  });
  if (!member_hosts_.empty()) ask_member_at_ = Now() + kAskMemberEvery;
  return std::exchange(member_hosts_, {});
}

// Updates the mark file, which says which cluster this metaserver serves, and the .founding file, which says whether
// its file system is still empty and may have been created by mistake.
void Guard::Refresh() {
  const MutexLock lock(mutex_);
  Mark mark;
  Founding founding;
  loop_.Sync([&] {
    const Result<Parts*> serving = roles_.Serving();
    if (contested_by_.empty() && (rpc_.standbys || (serving && (*serving)->file_system.totals.inodes > 1)))
      unconfirmed_ = false;
    mark = {rpc_.cluster(), rpc_.incarnation, !unconfirmed_, roles_.MemberAddresses(), KeyIds(*rpc_.current_key())};
    if (!unconfirmed_) return;
    founding = {contested_by_.empty() ? Founding::State::kUnconfirmed : Founding::State::kContested, mark.cluster,
                contested_by_};
  });
  if (mark.cluster.empty() || superseded_) return;  // no cluster: this metaserver has not joined yet
  if (founding.state != std::exchange(founding_, founding).state) {
    const Status saved = SaveFounding(files_, options_.data_dir, founding);
    if (!saved) LogWarning("{}", saved.error().message);
  }
  if (mark_ && mark_->cluster == mark.cluster && mark_->txn != UINT64_MAX) mark.txn = mark_->txn;
  if (mark_ == mark) return;
  mark.txn = std::max(mark.txn, rpc_.txn.load());
  mark_ = mark;
  if (const Status saved = SaveMark(options_, mark); !saved) {
    LogWarning(
        "without its mark, this metaserver may take a disk that is not mounted for a new one: {}; name a "
        "directory for it with --mark-dir",
        saved.error().message);
  }
}

Findings Guard::AskNeighbours(const std::vector<Address>& addresses) {
  MetaServerOptions asking = options_;
  asking.key = *rpc_.current_key();
  asking.listen = {"127.0.0.1", 0};  // this metaserver's own port is taken
  return Inquire(loop_, asking, addresses, Duration{0}).value_or(Findings());
}

// Fails if another metaserver is the primary of this cluster while this one runs without standbys. That happens when a
// machine is rolled back to before it had standbys: it knows nothing of them, but they connect to it. A standby that
// missed `standby disable` connects too, but it has no primary and so causes no error.
Status Guard::ExpectNoPrimary() {
  std::set<std::string> hosts;
  loop_.Sync([&] { hosts = HostsToAsk(); });
  if (hosts.empty()) return {};
  std::vector<Address> addresses = options_.meta;
  for (const std::string& host : hosts)
    addresses.push_back({host, options_.listen.port});  // metaservers usually share a port number
  addresses.append_range(fellows_);
  const Findings findings = AskNeighbours(addresses);
  const MutexLock lock(mutex_);
  for (const Neighbour& other : findings.neighbours) {
    if (other.cluster == rpc_.cluster() && !other.members.empty()) AddFellows(other.members);
    if (other.cluster == rpc_.cluster() && other.incarnation > rpc_.incarnation) AddFellows({other.address});
    if (other.cluster == rpc_.cluster() && other.incarnation != 0 && other.incarnation < rpc_.incarnation) {
      loop_.Sync([&] {
        if (const Result<Parts*> serving = roles_.Serving())
          (*serving)->file_system.old_metaservers[other.address.ToString()] = Now() + kOldMetaserverShown;
      });
    }
    if (rpc_.standbys || !mark_ || !Supersedes(other, mark_->cluster, rpc_.incarnation)) continue;
    superseded_ = true;
    mark_->members = {other.address.ToString()};
    mark_->txn = UINT64_MAX;
    (void)SaveMark(options_, *mark_);  // if saving fails, the next start detects the primary again
    return Fail(OldCopy("the primary is at " + other.address.ToString()));
  }
  return {};
}

// A chunkserver with a higher incarnation never connects to this metaserver, so it has to be asked.
std::optional<Witness> Guard::FindNewerServer() {
  std::vector<std::string> absent, asked;
  loop_.Sync([&] {
    if (const Result<Parts*> serving = roles_.Serving()) absent = (*serving)->chunks.AddressesOfAbsentServers();
  });
  if (absent.empty()) return std::nullopt;
  while (asked.size() < std::min(absent.size(), kServersAskedAtOnce))
    asked.push_back(absent[servers_asked_++ % absent.size()]);
  std::optional<Witness> witness = FindWitness(loop_, rpc_, asked);
  ask_servers_at_ = Now() + kAskServersEvery;
  if (witness) witness->name = "chunkserver " + Printable(witness->name);
  return witness;
}

void Guard::AddFellows(const std::vector<Address>& addresses) {
  for (const Address& address : addresses) {
    if (!std::ranges::contains(fellows_, address)) fellows_.push_back(address);
  }
}

// Chunkservers stay with the first metaserver that takes them. So if two were restored, one after the other, they may
// never hear of the later one. The earlier one may not know the later one's address either, so the later one greets it.
// It greets only former fellows: a trial restore on a spare machine must not stop the real cluster.
std::optional<Witness> Guard::FindNewerMetaserver() {
  std::vector<Address> addresses = options_.meta;
  addresses.append_range(fellows_);
  if (rpc_.standbys || rpc_.incarnation < 2 || (options_.meta.size() < 2 && fellows_.empty())) return std::nullopt;
  const Findings findings = AskNeighbours(addresses);
  ask_servers_at_ = Now() + kAskServersEvery;
  for (const Neighbour& other : findings.neighbours) {
    if (other.cluster != rpc_.cluster()) continue;
    if (other.incarnation > rpc_.incarnation)
      return Witness{"the metaserver at " + other.address.ToString(), other.incarnation};
    if (!other.has_standbys && other.incarnation < rpc_.incarnation && std::ranges::contains(fellows_, other.address))
      Greet(loop_, rpc_, other.address);
  }
  return std::nullopt;
}

// Fails if another server has a higher incarnation number, which means that the metadata was restored from a backup
// elsewhere. Clients' numbers are ignored, or a trial restore could stop the real cluster.
Status Guard::ExpectNewestIncarnation() {
  if (Now() < ask_servers_at_) return {};
  const std::optional<Witness> witness = FindNewerServer().or_else([this] { return FindNewerMetaserver(); });
  if (!witness) return {};
  const MutexLock lock(mutex_);
  superseded_ = true;
  // Keep the members: if this metadata is restored in its turn, it must greet them.
  const Mark mark{
      rpc_.cluster(), witness->incarnation, true, mark_.value_or(Mark()).members, KeyIds(*rpc_.current_key()),
      UINT64_MAX};
  (void)SaveMark(options_, mark);  // if saving fails, the next start asks the chunkservers again
  return Fail(OldIncarnation(witness->name, witness->incarnation));
}

// Fails if another process, such as a cloned machine, runs as this metaserver. The check at startup is not enough,
// because a clone may have started while its original was down.
Status Guard::ExpectOnlyProcess() {
  if (!rpc_.standbys || Now() < seek_twin_at_) return {};
  seek_twin_at_ = Now() + kSeekTwinEvery;
  return ExpectNoTwin(loop_, options_, rpc_, MemberStage::kRunning);
}

// Fails if the data directory was removed, emptied or replaced. The database would otherwise keep writing to unlinked
// files, and create its new files in another directory.
Status Guard::ExpectDirectory() {
  const std::string& data = options_.data_dir;
  struct stat now {};
  const bool seen = stat(data.c_str(), &now) == 0;
  if (!seen && errno != ENOENT) return {};  // other errors mean a failing disk, which the writers will notice
  const std::pair<uint64_t, uint64_t> found{now.st_dev, now.st_ino};
  if (!directory_) directory_ = found;
  const bool emptied = IsMissing(data + "/lock") && IsMissing(data + "/db") && IsMissing(data + "/standby");
  if (seen && found == directory_ && !emptied) return {};
  return Fail(ErrorCode::kStale, data +
                                     " was removed, emptied or replaced while the metaserver ran: put it back, and "
                                     "start the metaserver again");
}

}  // namespace shoal::meta
