#include "metaserver/survey/walk_runs.h"

#include "common/base/test_cap.h"
#include "metaserver/namespace/path.h"

namespace shoal::meta {
namespace {

constexpr size_t kMaxRuns = 8;
constexpr Duration kForgetAfter = 60s;
// Records visited in one step of a walk. Other scans share the thread, and wait until the step ends.
const size_t kStepRecords = TestCap<size_t>(2000);

bool IsRepeated(const WalkRun& run, const pb::WalkRequest& request) {
  return run.page > 0 && request.page() == run.page - 1;
}

}  // namespace

Task<Result<std::shared_ptr<WalkRun>>> WalkRuns::Take(const pb::WalkRequest* request) {
  if (request->run() == 0) {
    co_return co_await Begin(request);
  }
  for (;;) {
    auto found = runs_.find(request->run());
    if (found == runs_.end()) {
      if (request->end()) co_return nullptr;
      co_return Fail(ErrorCode::kNotFound, "the metaserver was restarted, or the run expired: start it again");
    }
    std::shared_ptr<WalkRun> run = found->second;
    if (run->busy) {
      co_await run->idle.Wait();
      continue;
    }
    if (request->end()) {
      runs_.erase(found);
      co_return nullptr;
    }
    if (request->page() != run->page && !IsRepeated(*run, *request)) {
      co_return Fail(ErrorCode::kInvalidArgument, fmt::format("expected page {}, not {}", run->page, request->page()));
    }
    run->busy = true;
    co_return run;
  }
}

Task<Result<std::shared_ptr<WalkRun>>> WalkRuns::Begin(const pb::WalkRequest* request) {
  if (runs_.size() >= kMaxRuns) co_return Fail(ErrorCode::kBusy, "too many checks are running: try again later");
  std::shared_ptr<WalkRun> run = make_();
  do run->id = rng_();
  while (run->id == 0 || runs_.contains(run->id));
  run->busy = true;
  run->used = std::chrono::steady_clock::now();
  runs_.emplace(run->id, run);
  InodeId start;
  auto op = [&](View& view) -> Status {
    TRY_ASSIGN(start, ResolveTarget(view, request->inode(), request->path()));
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(start));
    if (!inode) return Fail(ErrorCode::kNotFound, fmt::format("no inode {}", start.value));
    return {};
  };
  Status ready = co_await driver_.Inspect(op);
  // Wait until all changes so far are in LevelDB, so that the walk's snapshot includes them. Skip that if commits have
  // failed, since they would never arrive.
  if (ready && commit_.health()) {
    ready = co_await commit_.Wait(commit_.submitted(), CommitLevel::kLogged);
  }
  if (!ready) {
    runs_.erase(run->id);
    co_return Fail(ready.error());
  }
  const auto threads = static_cast<size_t>(options_.reader_threads);
  auto open = [&](leveldb::DB* db) { run->walk = std::make_unique<FileWalk>(db, start, threads); };
  co_await thread_.Run(open);
  co_return run;
}

Task<Status> WalkRuns::Answer(WalkRun* run, const pb::WalkRequest* request, Message* response,
                              FunctionRef<Task<Status>()> make) {
  if (IsRepeated(*run, *request)) {
    (void)response->ParseFromString(run->answer);
  } else {
    CO_TRY(co_await make());
    CHECK(response->SerializeToString(&run->answer));
    run->page++;
  }
  co_return Status();
}

void WalkRuns::Leave(WalkRun& run) {
  run.busy = false;
  run.used = std::chrono::steady_clock::now();
  run.idle.WakeAll();
}

Task<Status> WalkRuns::Step(WalkRun* run, WalkVisitor* visitor) {
  Status stepped;
  auto step = [&](leveldb::DB*) { stepped = run->walk->Step(*visitor, kStepRecords); };
  co_await thread_.Run(step);
  co_return stepped;
}

void WalkRuns::Tick() {
  auto now = std::chrono::steady_clock::now();
  std::erase_if(runs_, [now](const auto& r) { return !r.second->busy && now - r.second->used > kForgetAfter; });
}

}  // namespace shoal::meta
