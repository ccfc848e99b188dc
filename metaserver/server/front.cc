#include "metaserver/server/front.h"

#include <fmt/format.h>

namespace shoal::meta {

Front::Front() {
  for (int number = pb::PING + 1; number <= pb::Method_MAX; ++number) {
    if (pb::Method_IsValid(number))
      dispatcher_.On(static_cast<pb::Method>(number), [this](Request request) { Take(std::move(request)); });
  }
}

void Front::Connected(const std::shared_ptr<Connection>& connection) {
  if (connection->peer_role() == pb::ROLE_METASERVER) return;
  if (connections_.size() >= prune_at_) {
    std::erase_if(connections_, [](const std::weak_ptr<Connection>& one) { return one.expired(); });
    prune_at_ = 2 * connections_.size() + 16;
  }
  connections_.push_back(connection);
}

void Front::Open(const Dispatcher& core, std::function<bool()> may_answer) {
  core_ = &core;
  may_answer_ = std::move(may_answer);
}

void Front::Close(const Error& why, const Connection* spared) {
  core_ = nullptr;
  may_answer_ = nullptr;
  for (const std::weak_ptr<Connection>& one : std::exchange(connections_, {})) {
    const std::shared_ptr<Connection> connection = one.lock();
    if (!connection) continue;
    connection->Flush();  // send the answers already given, which are valid, to spare the peer a retry
    if (connection.get() == spared) {
      connections_.push_back(one);
    } else {
      connection->CloseSoon(why);
    }
  }
  Release();
}

void Front::Take(Request request) {
  if (held_.empty() && (!may_answer_ || may_answer_())) return Pass(std::move(request));
  held_.push_back(std::move(request));
}

void Front::Release() {
  while (!held_.empty() && (!may_answer_ || may_answer_())) {
    Request request = std::move(held_.front());
    held_.pop_front();
    if (!request.connection()->closed()) Pass(std::move(request));
  }
}

void Front::Pass(Request request) {
  if (!core_) {
    return request.AnswerError({ErrorCode::kNotReady,
                                "this metaserver is not the primary; to see which one is: shoal meta standby status",
                                ErrorReason::kNotPrimary});
  }
  if (const Dispatcher::Handler* handler = core_->Find(request.method())) return (*handler)(std::move(request));
  request.AnswerError(
      {ErrorCode::kUnknownMethod, fmt::format("method {} is not supported here", static_cast<int>(request.method()))});
}

}  // namespace shoal::meta
