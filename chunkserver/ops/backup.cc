// The methods of common/proto/backup.proto.
#include "chunkserver/ops/service.h"
#include "chunkserver/store/backup_store.h"

namespace shoal {
namespace {

template <typename Message, typename Response>
Task<void> AnswerFromBackups(EventLoop& loop, Node& node, Request request,
                             Result<Response> (BackupStore::*work)(const Message&)) {
  BackupStore& store = *node.backups;
  Message message;
  Status ok = request.Parse(message);
  if (ok && store.queue().overloaded()) ok = Fail(ErrorCode::kOverloaded, "a disk does not answer");
  if (!ok) co_return request.AnswerError(ok.error());
  OnQueue call(loop, store.queue(), [&] { return (store.*work)(message); });
  Result<Response> response = co_await call;
  if (!response) co_return request.AnswerError(response.error());
  if constexpr (std::is_same_v<Response, pb::ListBackupsResponse>) {
    response->set_name(node.network.name);
    response->set_cluster_uuid(node.network.cluster());
    response->set_incarnation(node.control.incarnation);
    response->set_has_lease(node.lease.valid());
  }
  request.Answer(*response);
}

}  // namespace

Task<void> Service::Backup(Request request) {
  const auto by = [&](auto work) { return AnswerFromBackups(loop_, node_, std::move(request), work); };
  switch (request.method()) {
    case pb::OFFER_BACKUP: return by(&BackupStore::Offer);
    case pb::WRITE_BACKUP: return by(&BackupStore::Write);
    case pb::DROP_BACKUP: return by(&BackupStore::Drop);
    case pb::LIST_BACKUPS: return by(&BackupStore::List);
    default: return by(&BackupStore::Read);
  }
}

}  // namespace shoal
