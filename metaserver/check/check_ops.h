// META_CHECK_START, META_CHECK_POLL, META_CHECK_STOP: the invariants of the state that is being served.
#pragma once

#include <memory>
#include <string>

#include "common/base/work_queue.h"
#include "common/proto/admin.pb.h"
#include "metaserver/check/check.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// One check at a time, of a snapshot, on threads of its own with low priority. It ends when nobody has asked for a
// minute. Namespace thread; owner: Core.
class CheckOps final : public Component, CoreContext {
 public:
  CheckOps(const CoreContext& context, leveldb::DB* db);
  ~CheckOps() override;
  void Register() override;
  // Tells the check under way to end. Its task is the driver's.
  void Interrupt() override;

 private:
  // One check: shared by its thread and who asks for it.
  struct Check {
    uint64_t id = 0;
    CheckProgress progress;
    bool done = false;
    std::optional<Result<CheckResult>> result;
    SteadyTime asked;
  };
  Task<Result<TxnId>> Begin(CallInfo info, const pb::MetaCheckStartRequest& request,
                            pb::MetaCheckStartResponse& response);
  Task<Result<TxnId>> Poll(CallInfo info, const pb::MetaCheckPollRequest& request, pb::MetaCheckPollResponse& response);
  Task<Result<TxnId>> End(CallInfo info, const pb::MetaCheckStopRequest& request, pb::MetaCheckStopResponse& response);
  Task<void> Run(std::shared_ptr<Check> check);
  void Arm();

  leveldb::DB* db_;
  WorkQueue pool_{"check"};
  std::shared_ptr<Check> check_;  // the last one
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
