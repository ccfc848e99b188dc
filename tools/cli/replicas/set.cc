// shoal replicas set N PATH: how many copies files want.
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/report/numbers.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/progress.h"
#include "tools/cli/replicas/run.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

constexpr Duration kProgressPoll = 250ms;
constexpr Duration kStuck = 30s;  // without a chunk being done, while some wait for something

// Waits for the end of one change. On the stack of the command.
class Waiting {
 public:
  Waiting(ClusterCommand& command, pb::CopiesRun run)
      : command_(command), run_(std::move(run)), progress_(!command.json()) {}

  // An error: it can't go on at present (it does in the background, as soon as it can).
  Status Wait() {
    pb::SetCopiesRequest request;
    request.set_run(run_.id());
    uint64_t left = UINT64_MAX;
    for (auto moved = begun_; !run_.marked() || run_.chunks_left() > 0; std::this_thread::sleep_for(kProgressPoll)) {
      auto answer = command_.metaserver().Call<pb::SetCopiesResponse>(pb::SET_COPIES, request);
      auto now = std::chrono::steady_clock::now();
      if (!answer) {  // it goes on when the metaserver is back
        if (now - moved > kStuck) return ::shoal::Fail(answer.error());
        (void)command_.Reconnect();
        continue;
      }
      if (answer->runs().empty()) break;  // ended long ago
      run_ = answer->runs(0);
      if (run_.chunks_left() != left || !run_.marked() || answer->waits_for().empty()) moved = now;
      left = run_.chunks_left();
      if (now - moved > kStuck) {
        return ::shoal::Fail(ErrorCode::kNotReady,
                             fmt::format("{} can't be changed yet: {}", Count(left, "chunk"), answer->waits_for()));
      }
      Show(answer->waits_for());
    }
    progress_.Clear();
    return {};
  }
  const pb::CopiesRun& run() const { return run_; }
  double Seconds() const { return std::chrono::duration<double>(std::chrono::steady_clock::now() - begun_).count(); }

 private:
  // What is left takes as long for each chunk, or each byte to copy, as what was done.
  uint64_t SecondsLeft() const {
    double all = static_cast<double>(run_.bytes()), left = static_cast<double>(run_.bytes_left());
    if (run_.bytes() == 0) {
      all = static_cast<double>(run_.chunks());
      left = static_cast<double>(run_.chunks_left());
    }
    return all > left ? WholePart(Seconds() * left / (all - left)) : 0;
  }
  void Show(const std::string& waits_for) {
    auto rate = WholePart(static_cast<double>(run_.bytes() - run_.bytes_left()) / std::max(Seconds(), 0.001));
    std::string text = RunText(run_);
    if (run_.bytes()) text += fmt::format(", {}/s", FormatSize(rate));
    if (SecondsLeft()) text += fmt::format(", about {} left", FormatDuration(FromSeconds(SecondsLeft())));
    progress_.Show(text + (waits_for.empty() ? "" : " (some are waiting: " + waits_for + ")"));
    if (!command_.json()) return;
    nlohmann::ordered_json object = RunJson(run_);
    object.update({{"bytes_per_second", rate}, {"left_seconds", SecondsLeft()}, {"waits_for", waits_for}});
    command_.PrintEvent("progress", object);
  }

  ClusterCommand& command_;
  pb::CopiesRun run_;
  ProgressLine progress_;
  SteadyTime begun_ = std::chrono::steady_clock::now();
};

std::string ToText(const Target& target, const pb::SetCopiesResponse& set, bool recursive) {
  std::string text =
      fmt::format("{}: {} wanted{}", Printable(target.shown), Copies(set.copies()),
                  set.copies() == set.copies_before() ? "" : fmt::format(" (before: {})", set.copies_before()));
  if (set.directory() && !recursive) {
    text += " for new files in it.\nExisting files keep theirs; to change them too, use --recursive.\n";
  } else {
    text += ".\n";
  }
  if (!set.code().empty()) text += fmt::format("Cold chunks are coded {} instead, by its policy.\n", set.code());
  if (set.servers() < set.copies()) {
    text += fmt::format("Only {} registered; the other copies are made when more join.\n",
                        Count(set.servers(), "chunkserver"));
  }
  return text;
}

}  // namespace

int RunReplicasSet(const Arguments& arguments) {
  ClusterCommand command("replicas set", "Sets the number of copies of a file, or of new files in a directory.");
  std::string number, path;
  bool recursive = false, wait = false;
  command.options().Argument("N", &number, "Number of copies, 1 to 16", true);
  command.options().Argument("PATH", &path, "shoal:/a/b, or a local path under a mount", true);
  command.options().Flag("recursive", &recursive, "Also change all files and directories below PATH");
  command.options().Flag("wait", &wait,
                         "Wait until copies are made or deleted as needed (with --json: one object per line)");
  command.options().Epilogue(
      "Copies are made and deleted in the background; to follow it, run 'shoal replicas show'.\nNew directories inherit the number from their parent. What is moved takes the new directory's, unless it has one of its own.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const uint32_t copies = WholeNumber<uint32_t>(number).value_or(0);
  if (copies < 1 || copies > 16) {
    return command.Fail(Failure::Usage(
        fmt::format("'{}' is not a number from 1 to 16: give the number of copies, then the path", number)));
  }
  if (auto exit = command.Resolve(path)) return *exit;
  if (auto exit = command.Connect()) return *exit;
  FlushMounts(command, command.settings(), path);
  pb::SetCopiesRequest request = CopiesRequestOf(command.target());
  request.set_copies(copies);
  request.set_recursive(recursive);
  auto set = command.metaserver().Call<pb::SetCopiesResponse>(pb::SET_COPIES, request);
  if (!set) return command.FailAtTarget(set.error());

  std::string text = ToText(command.target(), *set, recursive);
  nlohmann::ordered_json object;
  PutName(object, "path", command.target().shown);
  object.update({{"copies", set->copies()}, {"copies_before", set->copies_before()}, {"directory", set->directory()}});
  if (set->runs().empty()) return command.Answer(std::move(object), text);
  if (!wait) {
    object["change"] = RunJson(set->runs(0));
    return command.Answer(std::move(object),
                          text + "Copies change in the background. To follow it, run: shoal replicas show\n");
  }
  Waiting waiting(command, set->runs(0));
  Status done = waiting.Wait();
  if (!done)
    return command.FailAtTarget(done.error(), "it continues in the background; look at the servers: shoal servers");
  object.update({{"change", RunJson(waiting.run())}, {"took_seconds", waiting.Seconds()}});
  if (command.json()) {
    command.PrintEvent("done", object);
    return kExitDone;
  }
  if (const uint64_t shared = waiting.run().shared_chunks())
    text += fmt::format("{} will have more copies until older snapshots and clones are gone.\n",
                        Count(shared, "shared chunk"));
  if (const uint64_t coded = waiting.run().coded_chunks())
    text += fmt::format("{} had parts instead of copies: see 'shoal policy show'.\n", Count(coded, "coded chunk"));
  return command.Answer(
      std::move(object),
      text + fmt::format("{}; {} changed in {}.\n", Count(waiting.run().files(), "file"),
                         Count(waiting.run().chunks(), "chunk"),
                         FormatDuration(std::chrono::milliseconds(static_cast<int64_t>(waiting.Seconds() * 1000)))));
}

}  // namespace shoal::cli
