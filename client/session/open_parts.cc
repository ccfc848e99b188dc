#include "client/session/open_parts.h"

#include <algorithm>

namespace shoal::client {
namespace {

constexpr int kOfEachList = 16384;  // entries of each list in one message
constexpr Duration kPartTry = 10s;

// Copies up to kOfEachList entries of `all`, from index `first`, into `part`. Returns false if there are none.
template <typename List>
bool CopyPart(const List& all, int first, List* part) {
  if (first >= all.size()) return false;
  part->Add(all.begin() + first, all.begin() + std::min(all.size(), first + kOfEachList));
  return true;
}

Task<Status> SendParts(std::shared_ptr<Connection> connection, const pb::OpenSessionRequest* request) {
  for (int first = 0;; first += kOfEachList) {
    pb::OpenSessionRequest part;
    part.set_part(true);
    bool any = CopyPart(request->open_inodes(), first, part.mutable_open_inodes());
    any |= CopyPart(request->writing(), first, part.mutable_writing());
    any |= CopyPart(request->locks(), first, part.mutable_locks());
    any |= CopyPart(request->known(), first, part.mutable_known());
    any |= CopyPart(request->shared(), first, part.mutable_shared());
    any |= CopyPart(request->exclusive(), first, part.mutable_exclusive());
    any |= CopyPart(request->ranged(), first, part.mutable_ranged());
    if (!any) co_return Status{};
    PendingReply pending = connection->Call(pb::OPEN_SESSION, part, Payload(), kPartTry);
    Result<Reply> reply = co_await pending;
    if (!reply) co_return Fail(std::move(reply).error());
  }
}

}  // namespace

Task<Status> SendListsAhead(std::shared_ptr<Connection> connection, pb::OpenSessionRequest* request) {
  if (request->ByteSizeLong() <= kMaxMessage) co_return Status{};
  CO_TRY(co_await SendParts(std::move(connection), request));
  request->clear_open_inodes();
  request->clear_writing();
  request->clear_locks();
  request->clear_known();
  request->clear_shared();
  request->clear_exclusive();
  request->clear_ranged();
  co_return Status{};
}

}  // namespace shoal::client
