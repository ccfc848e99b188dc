#include "client/session/meta_link.h"

#include <algorithm>
#include <random>

#include "common/base/jitter.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/cluster/contact.h"

namespace shoal::client {
namespace {

constexpr Duration kBetweenRounds = 50ms;  // pause after trying all metaserver addresses, in addition to the jitter

std::string RandomHex() {
  std::random_device random;
  std::string text;
  for (int i = 0; i < 4; ++i) text += fmt::format("{:08x}", random());
  return text;
}

// Returns whether a connection error is permanent, so that retrying is useless. `first` means that the client has never
// had a session. Once it has had one, protocol errors are retried, on the assumption that another program is briefly
// using the metaserver's port.
bool Final(ErrorCode code, bool first) {
  return (first && code == ErrorCode::kBadMessage) || code == ErrorCode::kAuthFailed ||
         code == ErrorCode::kWrongCluster || code == ErrorCode::kCancelled || code == ErrorCode::kRestored ||
         code == ErrorCode::kAccessDenied || (first && code == ErrorCode::kNotSupported);
}

}  // namespace

MetaLink::MetaLink(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses,
                   SessionListener& listener, std::function<Task<Status>(std::shared_ptr<Connection>)> open)
    : loop_(loop),
      listener_(listener),
      metaservers_(loop, context, addresses, &dispatcher_),
      client_uuid_(RandomHex()) {
  metaservers_.OnConnect(std::move(open));
  dispatcher_.On(pb::RECALL_LEASES, [this](Request request) { listener_.HearRecall(std::move(request)); });
  dispatcher_.On(pb::SET_MODE, [this](Request request) { listener_.HearMode(std::move(request)); });
  dispatcher_.On(pb::PAUSE_WRITES, [this](Request request) { listener_.HearPause(std::move(request)); });
  dispatcher_.On(pb::RECALL_CREDIT, [this](Request request) { listener_.HearCreditRecall(std::move(request)); });
}

// ---- connecting ----

Task<Result<std::shared_ptr<Connection>>> MetaLink::Connect(SteadyTime deadline) {
  Error last{ErrorCode::kUnavailable, "the connection was lost"};
  for (;;) {
    // All clients lose a metaserver at the same instant, so wait a random time before reconnecting. All callers within
    // this client share one such wait.
    if (!next_try_ && !current()) next_try_ = Now() + Jitter(metaservers_.jitter());
    while (next_try_ && Now() < *next_try_ && !current() && !closed()) {
      if (Now() >= deadline) co_return Fail(NobodyAnswers(last));
      const Duration step = kBetweenRounds + metaservers_.jitter() / 4;
      co_await loop_.Sleep(std::min<Duration>(std::min(*next_try_, deadline) - Now(), step));
    }
    bool hopeless = state_ == SessionState::kStarting, outdated = hopeless;
    for (size_t i = 0; i < metaservers_.size(); ++i) {
      if (closed()) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
      Duration timeout = std::min<Duration>(5s, std::max<Duration>(deadline - Now(), 1ms));
      Result<std::shared_ptr<Connection>> made = co_await metaservers_.Get(timeout);
      if (made) {
        next_try_.reset();
        co_return made;
      }
      last = made.error();
      if (Final(last.code, state_ == SessionState::kStarting)) co_return Fail(last);
      hopeless = hopeless && IsUnknownHost(last);
      outdated = outdated && last.code == ErrorCode::kOldIncarnation;
    }
    if (outdated) co_return Fail(last);
    if (hopeless) co_return Fail(UnknownHosts());
    auto now = Now();
    // Schedule a pause before the next connection attempt, unless the deadline has passed. In that case the last
    // attempt may still be running, and the next caller should wait for it without a pause.
    if (next_try_ <= now && now < deadline) next_try_ = now + metaservers_.RetryPause();
    if (now >= deadline) co_return Fail(NobodyAnswers(last));
    co_await loop_.Sleep(std::min<Duration>(deadline - now, kBetweenRounds));
  }
}

void MetaLink::SetJitter(Duration jitter) {
  metaservers_.SetJitter(jitter);
  liveness_.SetJitter(jitter);
  next_try_.reset();
}

Error MetaLink::UnknownHosts() const {
  std::string names;
  for (const Address& one : metaservers_.addresses()) names += (names.empty() ? "'" : " or '") + one.host + "'";
  return {ErrorCode::kInvalidArgument, "no machine is known as " + names + ": check the name of the metaserver",
          ErrorReason::kUnknownHost};
}

Error MetaLink::NobodyAnswers(const Error& last) const {
  std::string all;
  for (const Address& one : metaservers_.addresses()) all += (all.empty() ? "" : ", ") + one.ToString();
  return {ErrorCode::kTimeout,
          "no metaserver answers at " + all + " (" + last.message +
              "); check that shoal-metaserver is running there, and that meta= has its address",
          last.reason};
}

// ---- changes of the state ----

void MetaLink::Opened(uint64_t session) {
  session_ = session;
  refusal_.clear();
  if (state_ != SessionState::kRestored && !closed()) state_ = SessionState::kOpen;
}

void MetaLink::Ended() {
  session_ = 0;
  if (state_ == SessionState::kOpen) state_ = SessionState::kEnded;
}

void MetaLink::EndedOn(Connection& connection, const Error& why) {
  if (connection.closed()) return;  // another caller has already handled the session's end
  Ended();
  connection.Close(why);
  LoseLeases();  // Give up the leases now, not when the next session opens, which may take a long time.
}

void MetaLink::Abandon() {
  client_uuid_ = client_uuid_.substr(0, kAuthorBytes) + RandomHex().substr(kAuthorBytes);
  Ended();
}

// Handles the metaserver's refusal of this client's access key: gives up all leases, so that nothing cached is used any
// more. The client can recover if a new key is put into its key file.
void MetaLink::Refused(const Error& why) {
  if (std::exchange(refusal_, why.message) != why.message)
    LogError("the metaserver refuses this client: {}", why.message);
  if (state_ != SessionState::kOpen && state_ != SessionState::kEnded) return;
  state_ = SessionState::kRefused;
  LoseLeases();
}

// Handles the news that the metaserver's data was restored from a backup. Nothing cached or buffered before may be used
// or flushed, so the client gives up its leases, and with them its chunk locations and permissions to write.
void MetaLink::Restored(const std::string& what) {
  if (!closed()) state_ = SessionState::kRestored;
  LogError("{}", what);
  LoseLeases();
}

void MetaLink::Close() {
  state_ = SessionState::kClosed;
  metaservers_.Close();
}

void MetaLink::LoseLeases(bool certain) {
  ++losses_;
  listener_.LeasesLost(certain);
}

}  // namespace shoal::client
