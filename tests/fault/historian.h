// Historian: uses trash, quotas, clones and snapshots while a test's other workloads write.
#pragma once

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/load.h"
#include "tests/support/paths.h"

namespace shoal::test {

// Runs tests/support/historian.py, each round of which makes snapshots and clones, and checks that earlier ones are
// unchanged. The constructor turns on trash and a quota for the whole cluster. progress() counts rounds. Methods return
// an error text, or "" for success. Owned by the test.
class Historian : public Background {
 public:
  Historian(const Cluster& cluster, std::string mount, uint64_t seed)
      : config_(cluster.config()), mount_(std::move(mount)), seed_(seed) {
    if (const std::string error = Step("begin"); !error.empty()) Fail(error);
  }
  ~Historian() override { Stop(); }

  // Runs one round in the calling thread; use it instead of Start. Pass `may_lose` if all chunkservers may lose power
  // meanwhile, so that fsync may fail with EIO.
  std::string OneRound(bool may_lose = false) { return failed() ? Stop() : Step("round", may_lose); }
  // Stops the rounds, and checks that no snapshot or clone has changed, and that `shoal meta check` passes. Remount
  // first for a stricter check, in which nothing comes from the client's cache.
  std::string Verify() {
    const std::string error = Stop();
    return error.empty() ? Step("check") : error;
  }

 protected:
  void Round() override {
    if (const std::string error = Step("round"); !error.empty()) return Fail(error);
    ++progress_;
  }

 private:
  std::string Step(const std::string& step, bool may_lose = false) {
    const std::string modules = "PYTHONPATH=" + SourceDir() + "/tests";
    std::vector<std::string> command{"env", modules, "python3", "-m", "support.historian"};
    command.insert(command.end(),
                   {step, Program("shoal"), config_, mount_, own_.path() + "/state", std::to_string(++seed_)});
    if (may_lose) command.emplace_back("--may-lose");
    const Outcome outcome = RunProgram(command, Milliseconds(400000) * kSlowness);
    return outcome.exit == 0 ? "" : "historian: " + outcome.Text();
  }

  const TempDir own_;
  const std::string config_, mount_;
  uint64_t seed_;
};

}  // namespace shoal::test
