// shoal mirror SOURCE TARGET: replicates a directory to another cluster, one snapshot at a time.
#include "client/mirror/mirror.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <thread>

#include "common/base/clock.h"
#include "common/daemon/http.h"
#include "common/daemon/server_main.h"
#include "common/report/json.h"
#include "common/report/numbers.h"
#include "common/report/values.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/location.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/files/interrupt.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

using api_internal::MirrorPlace;
using api_internal::MirrorWork;

constexpr Duration kMirrorFirstRetry = 2s;
// How long to wait for the lock on the target directory. If an earlier `shoal mirror` was killed, its lock is released
// only when its session times out, so wait longer than that.
constexpr Duration kMirrorLockTimeout = kSessionTimeout + 10s;

// The source or the target of a mirror. Each round (the copying of one snapshot) reconnects, so mirroring continues
// even after a cluster's metadata was restored.
struct MirrorSite {
  std::optional<Failure> Resolve(const Options& options);
  std::expected<MirrorPlace, Failure> Connect() const;
  Failure Named(Failure failure) const;

  std::string text;
  ClientSettings settings;
  Location location;
  bool is_target = false;
  std::string key;  // key file from --target-key; if set, it overrides any other
};

Failure MirrorSite::Named(Failure failure) const {
  failure.message = Printable(text) + ": " + failure.message;
  if (is_target && failure.code == ErrorName(ErrorCode::kAuthFailed))
    failure.next = "name that cluster's key file: --target-key FILE";
  return failure;
}

std::optional<Failure> MirrorSite::Resolve(const Options& options) {
  settings.known = std::make_shared<KnownCluster>();
  auto located = Locate(text, {.destroys = is_target}, options, settings);
  if (!located) return located.error();
  location = std::move(*located);
  if (!key.empty()) settings.key = key;
  auto loaded = settings.LoadClusterKey();
  if (!loaded && !key.empty()) loaded.error().next = "name a file with the target cluster's own key: --target-key FILE";
  if (!loaded) return Named(loaded.error());
  const auto addresses = settings.Addresses();
  if (!addresses) return Failure::Usage(addresses.error().message);
  // A shoal://HOST path names only one metaserver, which may go down. If the key file lists that address, add the
  // file's other addresses, which are its standbys, so that the mirror can fail over.
  const auto is_named = [&](const Address& address) { return std::ranges::count(*addresses, address) > 0; };
  if (std::ranges::none_of(loaded->meta, is_named)) return std::nullopt;
  for (const Address& address : loaded->meta) {
    if (!is_named(address)) settings.meta.push_back(address.ToString());
  }
  return std::nullopt;
}

std::expected<MirrorPlace, Failure> MirrorSite::Connect() const {
  // Connect with read-ahead off (`false`): a mirror reads only changed blocks, and read-ahead would fetch unchanged
  // ones too.
  const auto connected = ConnectLibrary(settings, "mirror", false);
  if (!connected) return std::unexpected(Named(connected.error()));
  if (const auto own = settings.LoadClusterKey(); !own) return std::unexpected(Named(own.error()));
  const auto& shared = *connected;
  // The path was given under a local mount. Check that it still leads to the same inode in the cluster, since the
  // directory may have been renamed.
  if (location.witness_inode) {
    const Result<client::Attr> found = shared->Run(shared->Walk(location.witness, true));
    if (!found) return std::unexpected(Named(Failure::Of(found.error())));
    if (found->inode.value != location.witness_inode)
      return std::unexpected(Named(Failure::Of({ErrorCode::kStale, "it was moved: name it as shoal:/path"})));
  }
  return MirrorPlace{shared, location.path, text};
}

std::string MirrorProgress(const MirrorWork& work) {
  switch (work.step.load()) {
    case MirrorWork::Step::kStarting: return "starting";
    case MirrorWork::Step::kWaiting: return "waiting for another mirror to leave the target";
    case MirrorWork::Step::kComparing: return "comparing: " + Count(work.compared, "name");
    case MirrorWork::Step::kVerifying: return "verifying: " + Count(work.compared, "name");
    case MirrorWork::Step::kSending: break;
  }
  return fmt::format("sending: {} of {}, {}", work.files.load(), Count(work.planned, "file"), FormatSize(work.bytes));
}

// Runs the rounds of one `shoal mirror` command; each copies one snapshot. Runs on the main thread, except for the HTTP
// handlers.
class MirrorRounds {
 public:
  MirrorRounds(const Command& command, const MirrorSite& source, const MirrorSite& target, Duration keep)
      : command_(command), source_(source), target_(target), keep_(keep) {}
  Status Listen(const Address& address, const std::vector<std::string>& names);
  int Once(bool overwrite);
  int Every(Duration interval);

 private:
  std::expected<MirrorResult, Failure> Round(bool overwrite);
  Result<MirrorResult> Watched(const MirrorPlace& source, const MirrorPlace& target, bool overwrite);
  void Report(const MirrorResult& result, bool as_event) const;

  const Command& command_;
  const MirrorSite &source_, &target_;
  const Duration keep_;
  std::vector<std::string> kept_;            // snapshots in which the last round saved the target's previous contents
  std::atomic<int64_t> copied_until_ns_{0};  // creation time of the newest mirrored snapshot; 0 if none is known
  std::atomic<bool> failing_{false};
  Metrics metrics_;
  // Anybody may read the metrics, so these name only the clusters.
  const std::string labels_ = Label("source", source_.location.prefix) + "," + Label("target", target_.location.prefix);
  Counter& rounds_ = metrics_.counter("shoal_mirror_rounds_total", "Rounds that ended with a verified copy", labels_);
  Counter& failures_ = metrics_.counter("shoal_mirror_failures_total", "Rounds that failed or were refused", labels_);
  Counter& sent_ = metrics_.counter("shoal_mirror_sent_bytes_total", "Bytes of files sent to the target", labels_);
  Gauge& pending_ = metrics_.gauge("shoal_mirror_pending_files", "Files that the round has yet to change", labels_);
  HttpServer http_;
};

Status MirrorRounds::Listen(const Address& address, const std::vector<std::string>& names) {
  const auto lag = [this] {
    const int64_t until = copied_until_ns_;
    return until ? std::chrono::duration<double>(TimeBetween(until, WallClock())).count()
                 : std::numeric_limits<double>::infinity();
  };
  metrics_.gauge_function("shoal_mirror_lag_seconds", "Age of the newest verified copy; infinite while none is known",
                          lag, labels_);
  http_.Standard(
      metrics_, [this] { return failing_ ? Fail(ErrorCode::kUnavailable, "the last round failed") : Status(); },
      [this, lag] {
        return JsonText({{"source", source_.text}, {"target", target_.text}, {"lag_seconds", lag()}});
      });
  http_.AllowNames(names);
  return http_.Start(address, "--http");
}

Result<MirrorResult> MirrorRounds::Watched(const MirrorPlace& source, const MirrorPlace& target, bool overwrite) {
  const auto work = std::make_shared<MirrorWork>();
  const uint64_t before = sent_.value();
  ProgressLine progress(!command_.json());
  const auto watch = [&](const Progress&) {
    const uint64_t done = work->files;
    pending_.Set(static_cast<int64_t>(work->planned - done));
    sent_.Add(before + work->bytes - sent_.value());
    progress.Show(MirrorProgress(*work));
    if (Interrupted()) work->given_up = true;  // ask the round to stop, but keep waiting, so that it unlocks the target
    return true;
  };
  WatchCalls(watch);
  Result<MirrorResult> result = api_internal::MirrorOnce(source, target, {overwrite, kMirrorLockTimeout, keep_}, work);
  WatchCalls(nullptr);
  watch({});
  kept_ = work->kept;
  return result;
}

std::expected<MirrorResult, Failure> MirrorRounds::Round(bool overwrite) {
  // Connect to the target first. It records the time of the last mirrored snapshot, so the lag metric gets a value even
  // while the source is down.
  TRY_ASSIGN(const MirrorPlace target, target_.Connect());
  if (source_.settings.known->uuid().empty()) copied_until_ns_ = MirroredUntil(nullptr, target).value_or(0);
  TRY_ASSIGN(const MirrorPlace source, source_.Connect());
  if (const Result<int64_t> until = MirroredUntil(&source, target)) copied_until_ns_ = *until;

  const Result<MirrorResult> result = Watched(source, target, overwrite);
  if (result) {
    copied_until_ns_ = Duration(result->created.time_since_epoch()).count();
    return *result;
  }
  Error error = result.error();
  if (Interrupted()) error = {ErrorCode::kInterrupted, "interrupted"};
  for (const std::string& name : kept_) error.message += "; the target was kept in its snapshot " + name;
  const std::string again = "run the same command again: it resumes";
  if (error.code == ErrorCode::kTimeout || error.code == ErrorCode::kUnavailable)
    return std::unexpected(Failure::Unreachable(error, again));
  if (error.code == ErrorCode::kInvalidArgument) return std::unexpected(Failure::Usage(error.message));
  return std::unexpected(Failure::Of(error, Interrupted() ? again : ""));
}

void MirrorRounds::Report(const MirrorResult& result, bool as_event) const {
  const nlohmann::ordered_json answer{{"source", source_.text},
                                      {"target", target_.text},
                                      {"snapshot", result.snapshot},
                                      {"created", FormatTime(Duration(result.created.time_since_epoch()).count())},
                                      {"files", result.files},
                                      {"sent_bytes", result.bytes},
                                      {"kept", kept_}};
  if (as_event && command_.json()) return command_.PrintEvent("round", answer);
  std::string text = fmt::format("Mirrored and verified {}: {} changed, {} sent.\n", result.snapshot,
                                 Count(result.files, "file"), FormatSize(result.bytes));
  for (const std::string& name : kept_)
    text += fmt::format("What the target had before is in its snapshot {}.\n", name);
  command_.Answer(answer, text);
}

int MirrorRounds::Once(bool overwrite) {
  const auto result = Round(overwrite);
  if (!result) return command_.Fail(result.error());
  Report(*result, false);
  return kExitDone;
}

int MirrorRounds::Every(Duration interval) {
  const auto is_mistake = [](const Failure& failure) {
    const auto codes = {ErrorCode::kInvalidArgument, ErrorCode::kNotEmpty, ErrorCode::kNotFound,
                        ErrorCode::kNotDirectory, ErrorCode::kAuthFailed};
    return std::ranges::count(codes, failure.code, ErrorName) > 0;
  };
  for (Duration retry = std::min(kMirrorFirstRetry, interval); !Interrupted();) {
    SteadyTime next = Now() + interval;
    const auto result = Round(false);
    failing_ = !result;
    if (result) {
      rounds_.Add();
      Report(*result, true);
      retry = std::min(kMirrorFirstRetry, interval);
    } else if (!Interrupted()) {
      const Failure& failure = result.error();
      if (rounds_.value() + failures_.value() == 0 && is_mistake(failure)) return command_.Fail(failure);
      failures_.Add();
      if (command_.json()) command_.PrintEvent("failure", {{"code", failure.code}, {"message", failure.message}});
      else fmt::print(stderr, "shoal mirror: {} (next try in {})\n", Printable(failure.message), FormatDuration(retry));
      next = Now() + retry;
      retry = std::min(retry * 2, interval);
    }
    while (Now() < next && !Interrupted()) std::this_thread::sleep_for(100ms);
  }
  return kExitDone;
}

}  // namespace

int RunMirror(const Arguments& arguments) {
  Command command("mirror", "Makes a directory of another cluster equal to a new snapshot of a directory.");
  Options& options = command.options();
  MirrorSite source, target;
  std::string period, keep_text = "7d";
  bool overwrite = false;
  std::string http = "none";
  std::vector<std::string> http_names;
  source.settings.Declare(options);
  options.Text("target-key", &target.key, "File with the target cluster's secret key (default: as --key)", "FILE");
  options.Text("every", &period, "Keep running, and begin a round this often, such as 15m", "TIME");
  options.Text("keep", &keep_text, "The target keeps a round's snapshot this long after the next round; 0: not at all",
               "TIME");
  options.Flag("overwrite", &overwrite, "Replace a target that would be refused, after keeping it in a snapshot");
  options.Text("http", &http, "Address that serves /metrics, /healthz and /status over HTTP", "HOST:PORT");
  options.List("http-name", &http_names, "Names with a dot by which HTTP may ask this machine", "NAME");
  options.Argument("SOURCE", &source.text, "The directory: shoal:/DIR, shoal://HOST[:PORT]/DIR, or one in a mount",
                   true);
  options.Argument("TARGET", &target.text, "Its copy, usually shoal://HOST[:PORT]/DIR; at first empty or missing",
                   true);
  options.Epilogue(
      "It sends only what has changed, and resumes where it was interrupted. The target's newest snapshot named\n"
      "mirror-... is a whole copy, unless the name ends with -unverified or -incomplete.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const bool repeats = options.Given("every");
  const Result<std::chrono::seconds> every = ParsePeriod(period);
  if (repeats && !every) return command.Fail(Failure::Usage("--every: " + every.error().message));
  const Result<std::chrono::seconds> keep = keep_text == "0" || keep_text == "0s" ? 0s : ParsePeriod(keep_text);
  if (!keep) return command.Fail(Failure::Usage("--keep: " + keep.error().message));
  if (repeats && overwrite)
    return command.Fail(Failure::Usage("--overwrite is for one round: run it without --every first"));
  target.is_target = true;
  target.settings = source.settings;
  for (MirrorSite* site : {&source, &target}) {
    if (const auto failure = site->Resolve(options)) return command.Fail(*failure);
  }
  MirrorRounds rounds(command, source, target, *keep);
  if (http != "none") {
    const Result<Address> address = ParseAddressOption("--http", http, 0);
    if (!address) return command.Fail(Failure::Usage(address.error().message));
    if (address->port == 0) return command.Fail(Failure::Usage("--http needs a port, as in 127.0.0.1:7620"));
    if (Status started = rounds.Listen(*address, http_names); !started) return command.Fail(started.error());
  }
  WatchInterrupts();
  return repeats ? rounds.Every(*every) : rounds.Once(overwrite);
}

}  // namespace shoal::cli
