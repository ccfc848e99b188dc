#include "metaserver/sessions/absent_clients.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"

namespace shoal::meta {
namespace {

// A client loses its locks on a file for which others have made more distinct requests than this.
constexpr size_t kMostAsked = 64;
// Beyond this many absent clients, the oldest is dropped. Most have died, and never come back.
constexpr size_t kMostAbsent = 100'000;

}  // namespace

void AbsentClients::Add(SessionId session, Client client) {
  Drop(client.identity);
  if (clients_.size() >= kMostAbsent) Drop(by_age_.begin()->second);
  by_identity_.emplace(client.identity, session);
  by_age_.emplace(client.last_seen, session);
  clients_.emplace(session, std::move(client));
}

void AbsentClients::KeepLocks(SessionId session, const std::vector<InodeId>& delegated) {
  const auto found = clients_.find(session);
  if (found == clients_.end()) return table_.ReleaseSession(session);
  Client& client = found->second;
  table_.DropWaits(session);
  std::vector<InodeId> files = table_.FilesOf(session);
  files.append_range(delegated);
  for (const InodeId file : files) {
    if (table_.IsAwaited(file)) {
      table_.Release(file, session);
    } else if (client.locked_files.insert(file).second) {
      asked_.try_emplace({file, session});
    }
  }
  if (!client.holds) Release(session, client);
  if (client.locked_files.empty() && client.open_files.empty()) Drop(session);
}

void AbsentClients::Yield(InodeId file, bool flock, const LockRange& span) {
  const auto is_known = [&](const Asked& other) {
    return other.flock == flock && other.span.start <= span.start && other.span.end >= span.end &&
           (other.span.exclusive || !span.exclusive);
  };
  for (auto it = asked_.lower_bound({file, SessionId()}); it != asked_.end() && it->first.first == file;) {
    auto& [key, asked] = *it++;
    if (std::ranges::any_of(asked, is_known)) continue;
    if (asked.size() == kMostAsked || table_.Blocks(key.second, file, flock, span)) Forfeit(key.second, file);
    else asked.push_back({flock, span});
  }
}

void AbsentClients::YieldAll(InodeId file) {
  for (auto it = asked_.lower_bound({file, SessionId()}); it != asked_.end() && it->first.first == file;)
    Forfeit((it++)->first.second, file);
}

void AbsentClients::Forfeit(SessionId session, InodeId file) {
  asked_.erase({file, session});
  clients_.at(session).locked_files.erase(file);
  table_.Release(file, session);
}

void AbsentClients::Returned(const Identity& identity) {
  // A mount's next process, or a client that has abandoned its session, has another identity with the same beginning.
  const std::string author = std::get<0>(identity).substr(0, kAuthorBytes);
  for (auto it = by_identity_.lower_bound({author, 0, 0}); it != by_identity_.end(); ++it) {
    const auto& [uuid, generation, key] = it->first;
    if (!uuid.starts_with(author)) break;
    // The record of others' requests stays, because the client repeats its request if the answer is lost.
    if (key == std::get<2>(identity)) Release(it->second, clients_.at(it->second));
  }
}

void AbsentClients::Release(SessionId session, Client& client) {
  client.holds = false;
  table_.ReleaseSession(session);
  for (const InodeId file : std::exchange(client.open_files, {})) close_(session, file);
}

bool AbsentClients::MayRetake(const Identity& identity, const Claim& claim) const {
  const auto session = by_identity_.find(identity);
  const auto asked = session == by_identity_.end() ? asked_.end() : asked_.find({claim.file, session->second});
  if (asked == asked_.end()) return false;
  // Buffered writes may date from a lock that the client has released since, and whose next holder has missed them.
  if (claim.buffering) return asked->second.empty();
  return std::ranges::none_of(asked->second, [&](const Asked& other) {
    return other.flock == claim.flock && other.span.ConflictsWith(claim.span);
  });
}

void AbsentClients::Drop(SessionId session) {
  auto entry = clients_.extract(session);
  if (!entry) return;
  Client& client = entry.mapped();
  by_identity_.erase(client.identity);
  by_age_.erase({client.last_seen, session});
  for (const InodeId file : client.locked_files) asked_.erase({file, session});
  Release(session, client);
}

void AbsentClients::Drop(const Identity& identity) {
  if (const auto found = by_identity_.find(identity); found != by_identity_.end()) Drop(found->second);
}

void AbsentClients::Expire(SteadyTime now) {
  while (!by_age_.empty() && now - by_age_.begin()->first > kLongestAbsence) Drop(by_age_.begin()->second);
}

const AbsentClients::Client* AbsentClients::Find(SessionId session) const {
  const auto found = clients_.find(session);
  if (found == clients_.end()) return nullptr;
  const Client& client = found->second;
  return client.holds && !(client.open_files.empty() && client.locked_files.empty()) ? &client : nullptr;
}

}  // namespace shoal::meta
