// WalkMethod: an RPC method that walks over files, and returns one page of results for each call.
#pragma once

#include <memory>
#include <utility>

#include "metaserver/survey/walk_runs.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

enum class Shortcut { kWalk, kGoesOn, kDone };

// Serves an RPC method that walks over files page by page. `Request` must have the field `walk`. `Response` must have
// `run`, `done` and `inodes` (the file system's total). `Visitor` is a WalkVisitor that also has:
// - Status BeginPage(const Request&, Response*). Runs on the namespace thread before each page, so it can capture the
//   cluster's state at that moment. An error fails the call.
// - void EndPage(const FileWalk&, Response*). Runs when the page is full, the walk is done, or the page's time is up.
// - Optionally Task<void> Prepare(), which is awaited before the first page.
// - Optionally Task<Result<Shortcut>> TryShortcut(SteadyTime until), which is awaited for each page after BeginPage.
//   The walk advances only if it returns kWalk.
// Namespace thread; owner: ChunkService.
template <typename Request, typename Response, typename Visitor>
class WalkMethod : ChunkContext {
 public:
  // Each walk gets its own Visitor, constructed from `args`, which must outlive this object.
  template <typename... Args>
  WalkMethod(const ChunkContext& context, WalkThread& thread, Args&... args)
      : ChunkContext(context),
        runs_(context, thread, [this, &args...] { return std::make_shared<Run>(background_.loop(), args...); }) {}
  void Register(pb::Method method) { driver_.OnTask(method, this, &WalkMethod::Answer); }
  void Tick() { runs_.Tick(); }

 private:
  static constexpr Duration kPageTime = 500ms;
  struct Run : WalkRun {
    template <typename... Args>
    explicit Run(EventLoop& loop, Args&... args) : WalkRun(loop), visitor(args...) {}
    Visitor visitor;
  };

  Task<Result<TxnId>> Answer(CallInfo, const Request& request, Response& response) {
    CO_TRY_ASSIGN(std::shared_ptr<WalkRun> taken, co_await runs_.Take(&request.walk()));
    if (!taken) co_return TxnId();
    auto run = std::static_pointer_cast<Run>(taken);
    auto make = [&] { return Page(run.get(), &request, &response); };
    const Status done = co_await WalkRuns::Answer(run.get(), &request.walk(), &response, make);
    runs_.Leave(*run);
    // If the first page fails, the client never learns the walk's id, so discard the walk.
    if (!done && run->page == 0) runs_.Forget(*run);
    if (!done) co_return Fail(done.error());
    co_return TxnId();
  }

  Task<Status> Page(Run* run, const Request* request, Response* response) {
    if constexpr (requires { &Visitor::Prepare; }) {
      if (run->page == 0) co_await run->visitor.Prepare();
    }
    auto until = std::chrono::steady_clock::now() + kPageTime;
    CO_TRY(run->visitor.BeginPage(*request, response));
    Shortcut shortcut = Shortcut::kWalk;
    if constexpr (requires { &Visitor::TryShortcut; }) {
      CO_TRY_ASSIGN(shortcut, co_await run->visitor.TryShortcut(until));
    }
    for (bool more = shortcut == Shortcut::kWalk; more;) {
      if (background_.stopping()) co_return Fail(ErrorCode::kUnavailable, "the metaserver is stopping");
      CO_TRY(co_await runs_.Step(run, &run->visitor));
      more = !run->walk->done() && !run->visitor.Full() && std::chrono::steady_clock::now() < until;
    }
    run->visitor.EndPage(*run->walk, response);
    response->set_run(run->id);
    response->set_done(shortcut == Shortcut::kDone || run->walk->done());
    response->set_inodes(static_cast<uint64_t>(std::max<int64_t>(0, totals_.inodes)));
    co_return Status();
  }

  WalkRuns runs_;
};

}  // namespace shoal::meta
