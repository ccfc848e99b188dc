#include "common/cluster/metaservers.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/jitter.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/cluster/contact.h"
#include "common/proto/standby.pb.h"

namespace shoal {
namespace {

constexpr Duration kConfirmEvery = 1s;
// When the primary has been silent for this long, ask all metaservers who the primary is. This is shorter than a
// standby's wait before it takes over.
constexpr Duration kSilence = 1300ms;
constexpr Duration kProbeEvery = 50ms;
constexpr Duration kLongSilence = 10s, kSlowProbeEvery = 500ms;
constexpr Duration kAnswerTime = 2s;
// Timeout for asking the other addresses which cluster they belong to. A dead address delays a new client by up to this
// much.
constexpr Duration kCompareTime = 500ms;
constexpr size_t kMaxAddresses = 64;

bool IsCrowd(Duration jitter) { return jitter >= kProbeEvery; }

Error NotPrimary(const Connection& connection) {
  return {ErrorCode::kNotReady, connection.peer() + " is not the primary, or may not answer now",
          ErrorReason::kNotPrimary};
}

Task<void> AskCluster(Channel& channel, std::string* cluster) {
  const Result<std::shared_ptr<Connection>> connection = co_await channel.Get(kCompareTime);
  if (connection && (*connection)->peer_role() == pb::ROLE_METASERVER) *cluster = (*connection)->peer_cluster();
}

// Returns whether the metaserver at `channel` answers and has no standbys. As a side effect, its answer to the ping
// records the incarnation number of its metadata in the RpcContext.
Task<bool> IsAlone(Channel& channel) {
  const Result<std::shared_ptr<Connection>> connection = co_await channel.Get(kCompareTime);
  if (!connection || (*connection)->peer_has_standbys()) co_return false;
  const pb::PingRequest ping;
  const auto answer = co_await CallTyped<pb::PingResponse>(*connection, pb::PING, ping, Payload(), kCompareTime);
  co_return answer.has_value();
}

}  // namespace

Metaservers::Metaservers(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses,
                         const Dispatcher* dispatcher)
    : loop_(loop),
      context_(context),
      dispatcher_(dispatcher),
      memory_(*context.current_key(), addresses),
      confirmed_(Now() - kSilence),
      told_(confirmed_),
      tasks_(loop) {
  CHECK(!addresses.empty());
  if (context.role == pb::ROLE_CLIENT) incarnations_.emplace(*context.current_key());
  for (const Address& address : addresses) Add(address);
  for (const Address& address : memory_.members()) Add(address);
}

Metaservers::~Metaservers() = default;

size_t Metaservers::Add(const Address& address) {
  const auto is_it = [&address](const Entry& entry) { return entry.channel.address() == address; };
  const auto index = static_cast<size_t>(std::ranges::find_if(entries_, is_it) - entries_.begin());
  if (index < entries_.size()) return index;
  entries_.emplace_back(loop_, context_, address, dispatcher_)
      .channel.OnConnect([this, index](std::shared_ptr<Connection> made) { return Greet(index, std::move(made)); });
  return index;
}

void Metaservers::SetJitter(Duration jitter) {
  jitter_ = jitter;
  for (Entry& entry : entries_) {
    entry.channel.SetQueueTime(queue_time());
    entry.probe.SetQueueTime(queue_time());
  }
}

void Metaservers::Confirmed() {
  if (IsCrowd(jitter_)) confirmed_ = Now();
}

Duration Metaservers::RetryPause() const { return jitter_ / 2 + Jitter(jitter_ / 2); }

std::vector<Address> Metaservers::addresses() const {
  std::vector<Address> all;
  all.reserve(entries_.size());
  for (const Entry& entry : entries_) all.push_back(entry.channel.address());
  return all;
}

void Metaservers::Close() {
  RememberIncarnation();
  closed_ = true;
  timer_.reset();
  for (Entry& entry : entries_) {
    entry.channel.Close();
    entry.probe.Close();
  }
}

Task<void> Metaservers::Stop() {
  Close();
  for (Entry& entry : entries_) {
    co_await entry.channel.Stop();
    co_await entry.probe.Stop();
  }
  co_await tasks_.Join();
}

// ---- connecting ----

Task<Result<std::shared_ptr<Connection>>> Metaservers::Get(Duration timeout) {
  const SteadyTime deadline = Now() + timeout;
  for (;;) {
    const size_t index = turn_;
    if (IsKnownStandby(index)) {
      const Error standby = NotPrimary(*entries_[index].probe.current());
      Next();
      co_return Fail(standby);
    }
    ++getting_;
    if (!timer_) Arm();
    Result<std::shared_ptr<Connection>> made = co_await entries_[index].channel.Get(deadline - Now());
    --getting_;
    if (made || closed_) co_return made;
    if (turn_ != index && entries_[turn_].leads && Now() < deadline) continue;
    // Timed out, but this metaserver is the primary and merely slow. Stay with it; the connection attempt continues.
    if (entries_[index].leads && Now() >= deadline) co_return made;
    // Timed out in a cluster with many clients. Abandoning the connection attempt would mean queueing for a handshake
    // again, so stay with this address. The background queries (Probe) notice if another metaserver is the primary.
    if (IsCrowd(jitter_) && Now() >= deadline) co_return made;
    entries_[index].leads = false;
    if (turn_ == index) Next();
    made = Fail(JudgeKey(index, std::move(made).error()));
    // A foreign server may answer at a metaserver's address, such as a replacement machine that has not joined yet.
    // Turn the resulting errors into kUnavailable, so that the caller keeps trying.
    ErrorCode& code = made.error().code;
    if (has_standbys() && code == ErrorCode::kBadMessage) code = ErrorCode::kUnavailable;
    if (code == ErrorCode::kWrongCluster && !context_.cluster().empty() &&
        (has_standbys() || context_.role == pb::ROLE_CLIENT)) {
      code = ErrorCode::kUnavailable;
      if (std::exchange(stranger_, made.error().message) != stranger_)
        LogWarning("{} is not used: {}", entries_[index].channel.address().ToString(), stranger_);
    }
    co_return made;
  }
}

// Returns the error to report for a failed connection attempt. If a metaserver rejects our key, the error is retryable
// while another address may still accept the key: the rejecting one may be a replacement machine that has started its
// own cluster by mistake. A client gives up if the other addresses are silent; a server keeps trying, since those
// metaservers may be booting.
Error Metaservers::JudgeKey(size_t index, Error failure) {
  using enum Entry::Key;
  const bool rejected = failure.code == ErrorCode::kAuthFailed;
  Entry::Key& said = entries_[index].key;
  if (rejected) rejection_ = failure;
  if (rejected || said != kAccepted) said = rejected ? kRejected : kSilent;
  const auto count = [this](Entry::Key key) { return std::ranges::count(entries_, key, &Entry::key); };
  const bool hope = count(kUntried) + count(kAccepted) > 0 || (count(kSilent) > 0 && context_.role != pb::ROLE_CLIENT);
  if (!hope && count(kRejected) > 0) return rejection_;
  if (!rejected) return failure;
  return {ErrorCode::kUnavailable, entries_[index].channel.address().ToString() + " is skipped: it has another key"};
}

Task<Status> Metaservers::CheckIncarnation(std::shared_ptr<Connection> connection) {
  const uint32_t newest = incarnations_ ? incarnations_->Of(connection->peer_cluster()) : 0;
  // No ping is needed if this process already knows of the newest restore from a backup (`incarnation` counts them):
  // the connection then rejects frames from a metaserver with older metadata.
  if (context_.incarnation >= newest) co_return Status();
  const pb::PingRequest ping;
  const Duration answer_timeout = kAnswerTime + queue_time();
  CO_TRY(co_await CallTyped<pb::PingResponse>(connection, pb::PING, ping, Payload(), answer_timeout));
  if (context_.incarnation >= newest) co_return Status();
  co_return Fail(
      ErrorCode::kOldIncarnation,
      fmt::format("the metaserver at {} has incarnation {} of the metadata, but this machine has met the "
                  "restored incarnation {}. Name that one's metaserver; only if the restore was a drill: rm {}",
                  connection->peer(), context_.incarnation.load(), newest, Quoted(incarnations_->path())));
}

void Metaservers::RememberIncarnation() {
  if (incarnations_) incarnations_->Learn(context_.cluster(), context_.incarnation);
}

// Returns whether the metaserver at `index` has said that it is a standby, on the separate connection that polls its
// role (`probe`). Get then skips it: the polling notices if it becomes the primary, and another connection would only
// cost the standby a handshake.
bool Metaservers::IsKnownStandby(size_t index) const {
  const Entry& entry = entries_[index];
  const std::shared_ptr<Connection> probe = entry.probe.current();
  return timer_ && has_standbys() && entry.stands_by && probe && !entry.leads && !entry.channel.current();
}

void Metaservers::Next() {
  if (size() > 1) Turn((turn_ + 1) % size(), {ErrorCode::kUnavailable, "another metaserver is tried"});
}

void Metaservers::Turn(size_t to, const Error& why) {
  Entry& before = entries_[std::exchange(turn_, to)];
  before.leads = false;
  before.channel.Disconnect(why);
}

Task<Status> Metaservers::Greet(size_t index, std::shared_ptr<Connection> connection) {
  entries_[index].key = Entry::Key::kAccepted;
  CO_TRY(ExpectMetaserver(*connection));
  if (context_.cluster().empty() || !connection->peer_has_standbys()) {
    CO_TRY(co_await ChooseCluster(index, connection->peer_cluster()));
  }
  CO_TRY(co_await CheckIncarnation(connection));
  if (connection->peer_has_standbys()) {
    CO_TRY_ASSIGN(const bool serves, co_await AskWhoLeads(index, connection));
    if (!serves) co_return Fail(NotPrimary(*connection));
  }
  entries_[index].leads = index == turn_;
  if (on_connect_) {
    CO_TRY(co_await on_connect_(connection));
  }
  if (!connection->peer_has_standbys()) {
    term_ = seen_txn_ = seen_term_ = 0;
    memory_.Learn(*context_.current_key(), {entries_[index].channel.address()});
  }
  RememberIncarnation();
  if (has_standbys()) Arm();
  co_return Status();
}

// Binds this process to `cluster`, after checking that no other address answers for a different cluster. Otherwise the
// order of the addresses would decide which file system the files end up in.
Task<Status> Metaservers::ChooseCluster(size_t index, std::string cluster) {
  if (cluster.empty()) co_return Status();
  std::vector<std::string> others(size());
  TaskGroup asking(loop_);
  for (size_t other = 0; other < others.size(); ++other) {
    if (other != index) asking.Spawn(AskCluster(entries_[other].probe, &others[other]));
  }
  co_await asking.Join();
  for (size_t other = 0; other < others.size(); ++other) {
    if (others[other].empty() || others[other] == cluster) continue;
    co_return Fail(
        TwoClusters(cluster, entries_[index].channel.address(), others[other], entries_[other].channel.address()));
  }
  // If the metaserver at `index` has no standbys, but another address has a primary with standbys, refuse the former:
  // it runs on an old copy of the metadata, from before standbys were enabled. This does not refuse a metaserver that
  // was restored from a backup, because after its answer to IsAlone this process rejects the other primary's answers as
  // outdated.
  for (size_t other = 0; other < others.size(); ++other) {
    const std::shared_ptr<Connection> member = others[other].empty() ? nullptr : entries_[other].probe.current();
    if (!member || !member->peer_has_standbys()) continue;
    const bool alone = co_await IsAlone(entries_[index].probe);
    if (!alone) break;
    const Result<bool> serves = co_await AskWhoLeads(other, member);
    if (serves && *serves) {
      co_return Fail(ErrorCode::kNotReady, "it is not the primary: that is " + member->peer(),
                     ErrorReason::kNotPrimary);
    }
  }
  context_.BelongTo(cluster);
  for (Entry& entry : entries_) {
    if (!entry.asking) entry.probe.Disconnect({ErrorCode::kCancelled, "the cluster is known"});
  }
  co_return Status();
}

// ---- finding the primary ----

// Sends WHO_LEADS to the metaserver at `index`, and returns whether that metaserver is the current primary.
Task<Result<bool>> Metaservers::AskWhoLeads(size_t index, std::shared_ptr<Connection> connection) {
  pb::WhoLeadsRequest request;
  request.set_seen_txn(seen_txn_);
  request.set_seen_term(seen_term_);
  const Duration answer_timeout = kAnswerTime + queue_time();
  auto answer = co_await CallTyped<pb::WhoLeadsResponse>(connection, pb::WHO_LEADS, request, Payload(), answer_timeout);
  if (!answer) co_return Fail(std::move(answer).error());
  co_return !closed_ && Hear(index, answer->message);
}

bool Metaservers::Hear(size_t index, const pb::WhoLeadsResponse& answer) {
  std::vector<Address> members;
  for (const std::string& text : answer.addresses()) {
    const Result<Address> address = Address::Parse(text, kMetaPort);
    if (address && size() < kMaxAddresses) Add(members.emplace_back(*address));
  }
  if (!answer.serves() || answer.term() < term_) return false;
  memory_.Learn(*context_.current_key(), members);
  const bool newer = std::exchange(term_, answer.term()) < answer.term();
  for (Entry& entry : entries_) entry.stands_by = false;
  seen_txn_ = answer.txn();
  seen_term_ = answer.log_term();
  // Switch to this metaserver if it has taken over, or if no primary is in use. Each takeover starts a new term, and a
  // connection is valid only in the term in which it was made, so reconnect even if the metaserver is the same.
  if (index == turn_ ? newer && current() : newer || !(current() || entries_[turn_].leads))
    Turn(index, {ErrorCode::kUnavailable, "another metaserver has taken over"});
  if (index != turn_) return true;  // this is just another address of the primary already in use
  entries_[index].leads = true;
  entries_[index].channel.EndBackoff();
  told_ = confirmed_ = Now();
  return true;
}

Duration Metaservers::ConfirmEvery() const { return kConfirmEvery + jitter_; }
SteadyTime Metaservers::NextQuestion() const {
  return std::min<SteadyTime>(confirmed_ + ConfirmEvery(), told_ + kConfirmEvery + queue_time());
}
Duration Metaservers::Silence() const { return kSilence + jitter_ * 3 / 2; }

void Metaservers::Arm() {
  timer_.reset();
  if (closed_ || !(has_standbys() || (getting_ > 0 && size() > 1))) return;
  const Duration silent = Now() - confirmed_;
  Duration pause = (silent < kLongSilence ? kProbeEvery : kSlowProbeEvery) + RetryPause();
  if (const Duration left = NextQuestion() - Now(); current() && left > Duration{0}) pause = left;
  timer_ = loop_.RunAfter(pause, [this] {
    Look();
    Arm();
  });
}

void Metaservers::Look() {
  const std::shared_ptr<Connection> connection = current();
  if (connection && !has_standbys()) return;
  const Duration silent = Now() - confirmed_;
  if (connection && Now() >= NextQuestion() && !entries_[turn_].asking) tasks_.Spawn(Confirm(turn_, connection));
  // In a cluster with many clients, a client that has lost its connection first tries the metaserver addresses one at a
  // time, instead of asking all at once. That takes fewer handshakes.
  const bool walks = IsCrowd(jitter_) && silent < Silence() + queue_time();
  const bool found = connection ? silent < Silence() : walks || (entries_[turn_].leads && silent < ConfirmEvery());
  for (size_t index = 0; index < size(); ++index) {
    if (entries_[index].asking) continue;
    const bool awaited = index == turn_ && !connection && (entries_[index].leads || IsCrowd(jitter_)) && getting_ > 0;
    if (!found && !awaited) {
      tasks_.Spawn(Probe(index));
    } else if (entries_[index].probe.current()) {
      entries_[index].probe.Disconnect({ErrorCode::kCancelled, "the primary is known"});
    }
  }
}

Task<void> Metaservers::Confirm(size_t index, std::shared_ptr<Connection> connection) {
  entries_[index].asking = true;
  (void)co_await AskWhoLeads(index, connection);
  entries_[index].asking = false;
}

Task<void> Metaservers::Probe(size_t index) {
  Entry& entry = entries_[index];
  entry.asking = true;
  if (!entry.probe.current()) entry.stands_by = false;
  Result<std::shared_ptr<Connection>> connection = co_await entry.probe.Get(kAnswerTime);
  if (connection && (*connection)->peer_has_standbys()) {
    const Result<bool> serves = co_await AskWhoLeads(index, *connection);
    entry.stands_by = serves && !*serves;
    if (!serves) entry.probe.Disconnect(serves.error());
    // If this metaserver is the primary, close the extra connection that asked for its role. The primary's limit on
    // file descriptors allows for only one connection per client.
    if (serves && *serves && index == turn_) entry.probe.Disconnect({ErrorCode::kCancelled, "the primary is known"});
  }
  entry.asking = false;
}

}  // namespace shoal
