// WalkMethod: a method that walks over files and answers a page with each call.
#pragma once

#include <memory>
#include <utility>

#include "metaserver/survey/walk_runs.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

enum class Shortcut { kWalk, kGoesOn, kDone };

// Request has `walk`, Response has `run`, `done` and `inodes` (of the file system). Visitor is a WalkVisitor with
//   Status BeginPage(const Request& request, Response* response), on the namespace thread: what it says of the cluster
//   is of that moment. An error ends the call.
//   void EndPage(const FileWalk& walk, Response* response), when the page is full, the walk is done, or it took long
//   enough.
//   Optionally Task<void> Prepare(), which is awaited before the first page.
//   Optionally Task<Result<Shortcut>> TryShortcut(SteadyTime until), for each page before the walk goes on.
// Namespace thread; owner: ChunkService.
template <typename Request, typename Response, typename Visitor>
class WalkMethod : ChunkContext {
 public:
  // The visitor of each run is constructed from `args`, which outlive this.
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
    if (!done && run->page == 0) runs_.Forget(*run);  // it was never heard of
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
