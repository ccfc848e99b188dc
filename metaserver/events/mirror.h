// Mirror: a standby's copy of the primary's events and charts.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "metaserver/db/options.h"
#include "metaserver/events/history.h"
#include "metaserver/events/journal.h"

namespace shoal::meta {

// Copies the primary's event log and activity history to a standby, with the same requests that `shoal events --follow`
// and the web page use. Stores them in the files that this metaserver loads when it takes over. The primary does not
// wait for the copy, so its last events may be lost with it. Owner: Roles, while this metaserver is not primary. Create
// and destroy it off the event loop; it works on `loop`.
class Mirror {
 public:
  // `primary` is called on the loop, and returns the primary's address, if there is one. The other arguments must
  // outlive the mirror.
  Mirror(EventLoop& loop, RpcContext& context, const MetaServerOptions& options,
         std::function<std::optional<Address>()> primary);
  ~Mirror();  // writes all copied data to the files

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
  std::unique_ptr<Channel> channel_;  // the connection to the primary; null while there is none
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal::meta
