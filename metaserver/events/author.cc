#include "metaserver/events/author.h"

#include <fmt/format.h>

#include "common/base/printable.h"

namespace shoal::meta {

std::string Author::Text() const {
  return Printable(fmt::format("{} on {}, with {}", user.empty() ? "an unknown user" : user, host,
                               key.empty() ? "the cluster key" : "the key '" + key + "'"));
}

Author AuthorOf(const CallInfo& info) {
  if (!info.connection) return {};
  const pb::HelloRequest& hello = info.connection->hello();
  const pb::ClientRights* rights = info.connection->rights();
  Author author{rights ? rights->name() : "", info.connection->peer_host(), hello.user()};
  if (!hello.host().empty()) author.host = fmt::format("{} ({})", hello.host(), author.host);
  if (rights && rights->squash()) author.user += fmt::format(" as user {}", rights->uid());
  if (rights && rights->lender()) author.user += " through a mount";
  return author;
}

}  // namespace shoal::meta
