// Mirror: a standby's copy of the primary's events and charts.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "metaserver/db/options.h"
#include "metaserver/events/history.h"
#include "metaserver/events/journal.h"

namespace shoal::meta {

// Asks the primary as `shoal events --follow` and the page do, and keeps the answers in the files from which a Core
// takes them when this metaserver takes over. The primary waits for none of it, so the events of its last moment may be
// lost with it. Owner: Roles, while there is no Core. Made and destroyed on a plain thread; works on the loop.
class Mirror {
 public:
  // `primary` is called on the loop: where it is, if there is one. The others outlive the mirror.
  Mirror(EventLoop& loop, RpcContext& context, const MetaServerOptions& options,
         std::function<std::optional<Address>()> primary);
  ~Mirror();  // all is in the files then

 private:
  void Look();
  Task<void> Follow(Address address);
  Task<Status> CopyEvents(std::shared_ptr<Connection> connection);
  Task<Status> CatchUp(std::shared_ptr<Connection> connection);
  Task<void> CopyHistory(std::shared_ptr<Connection> connection);
  void KeepHistory();
  Task<void> Stop();

  EventLoop& loop_;
  RpcContext& context_;
  const MetaServerOptions& options_;
  const std::function<std::optional<Address>()> primary_;
  Journal journal_;
  History history_;
  bool history_changed_ = false;
  SteadyTime keep_history_at_{};
  std::unique_ptr<Channel> channel_;  // while it follows
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal::meta
