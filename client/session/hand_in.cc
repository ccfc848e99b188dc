#include "client/session/hand_in.h"

#include <ranges>
#include <vector>

#include "client/session/meta_link.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {
constexpr size_t kHandInBytes = 1 << 20;  // approximate size limit of one HAND_IN message
}  // namespace

Task<Status> HandIn(std::shared_ptr<Connection> connection, const pb::OpenSessionResponse* opened, Unsynced* unsynced) {
  uint64_t above = opened->hand_in_above();
  size_t count = 0;
  struct Executed {
    uint64_t first, last;
    TxnId txn;
  };
  std::vector<Executed> executed;
  for (bool more = true; more;) {
    pb::HandInRequest request;
    request.set_session(opened->session());
    more = unsynced->Fill(&above, opened->hand_in_below(), kHandInBytes, &request);
    request.set_end(!more);
    count += static_cast<size_t>(request.done_size());
    PendingReply pending = connection->Call(pb::HAND_IN, request, Payload(), MetaLink::kTryTime);
    Result<Reply> reply = co_await pending;
    if (!reply) co_return Fail(std::move(reply).error());
    if (reply->txn && request.done_size() > 0) executed.push_back({request.done(0).txn(), above, reply->txn});
  }
  // A reply with a transaction number means that the metaserver has executed that message's changes again, in that
  // transaction. Give the changes this new number, so that they are kept until it is durable. Do so only after the last
  // reply, because a retry after a broken connection needs the old numbers. Go backwards, so that a raised number can't
  // fall into a range that is still to be renumbered.
  for (const Executed& part : executed | std::views::reverse)
    unsynced->Renumber(part.first - 1, part.last + 1, part.txn);
  LogWarning("the metaserver lost the latest changes, as after a power failure: repeated {} of them", count);
  co_return Status{};
}

}  // namespace shoal::client
