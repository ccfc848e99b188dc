// WalkRuns: walks over files that a client asks for part by part (FSCK, SCRUB).
#pragma once

#include <map>
#include <memory>
#include <random>
#include <string>

#include "common/proto/check.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/survey/file_walk.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A walk between two calls. Namespace thread but for the steps of `walk`; owner: WalkRuns and the call at work on it.
struct WalkRun {
  explicit WalkRun(EventLoop& loop) : idle(loop) {}
  virtual ~WalkRun() = default;

  uint64_t id = 0;
  std::unique_ptr<FileWalk> walk;
  bool busy = false;
  WaitList idle;
  uint64_t page = 0;   // the next one
  std::string answer;  // of the one before
  SteadyTime used{};
};

// Begins and finds them; a few at a time, each forgotten when nobody has asked for a minute. In memory only: after a
// restart the client is told to begin again. Namespace thread; owner: the methods that walk.
class WalkRuns : ChunkContext {
 public:
  using Make = std::function<std::shared_ptr<WalkRun>()>;
  WalkRuns(const ChunkContext& context, WalkThread& thread, Make make)
      : ChunkContext(context), thread_(thread), make_(std::move(make)) {}

  // The run that is asked for, for one call, which ends with Leave; null: it was given up, as asked. kNotFound: it is
  // forgotten, or there is no such path. kBusy: too many run.
  Task<Result<std::shared_ptr<WalkRun>>> Take(const pb::WalkRequest* request);
  void Leave(WalkRun& run);
  void Forget(const WalkRun& run) { runs_.erase(run.id); }
  // Has `make` fill `response` with the next page, or gives the last one again if that is asked for.
  static Task<Status> Answer(WalkRun* run, const pb::WalkRequest* request, Message* response,
                             FunctionRef<Task<Status>()> make);
  // One step of the walk, on another thread.
  Task<Status> Step(WalkRun* run, WalkVisitor* visitor);
  void Tick();  // forgets

 private:
  Task<Result<std::shared_ptr<WalkRun>>> Begin(const pb::WalkRequest* request);

  WalkThread& thread_;
  Make make_;
  std::mt19937_64 rng_{std::random_device()()};  // ids of runs differ from those before a restart
  std::map<uint64_t, std::shared_ptr<WalkRun>> runs_;
};

}  // namespace shoal::meta
